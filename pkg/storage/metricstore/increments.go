package metricstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// These prefixes name the series derived from logs and resources. All others derive from spans.
	logPrefix, resourcePrefix = "triflow_log_", "triflow_resource_"
	chargePrefix              = "triflow_charged_"
	// maxReadValues limits the increments and buckets that ReadIncrements returns.
	maxReadValues = 4_000_000
	// The memory of a value that has been read, including the points that callers derive from it.
	bytesPerIncrement, bytesPerBucket, bytesPerStreamPoint = 256, 16, 64
	// maxBucketIndex covers the range of float64.
	maxBucketIndex = 1075 << spanseries.Schema
)

// ErrTooManyValues is returned if the result of ReadIncrements would be too large.
var ErrTooManyValues = fmt.Errorf("result exceeds the limit of %d values", maxReadValues)

// AddIncrements applies a request durably, unless its sequence has been applied. Any window may be
// revised at any time. Increments that cannot be stored are counted in the ledger, so the caller
// should retry after every error.
func (s *Store) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()
	if err := s.WriteIncrements(ctx, in); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return fmt.Errorf("sync increments: %w", err)
	}
	return nil
}

// WriteIncrements is like AddIncrements, but does not wait until the request is durable.
func (s *Store) WriteIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) error {
	d := delivery{keySequence, in.GetSource(), in.GetSequence()}
	if in.GetDeleteSeries() {
		return s.deleteSeries(ctx, d)
	}

	err := s.update(ctx, d, func(x *transaction) {
		if x.tenant != nil {
			x.rows = x.tenant.derived.Begin(x.batch)
			x.relabel(in.GetRelabels())
			x.addSummaries(in)
		}

		w := incrementWriter{transaction: x, spans: updates.Windows{}, logs: updates.Windows{}, ignored: Counts{}}
		if s.decoder.Each(in, w.addSeries) != nil {
			x.ledger.SpanIncrements[Invalid]++ // their number and their signal are unknown
		}
		x.recordUpdate(evidencev1.Source_SOURCE_SPANS, w.spans.Ranges())
		x.recordUpdate(evidencev1.Source_SOURCE_LOGS, w.logs.Ranges())
	})
	if err != nil {
		return fmt.Errorf("add increments: %w", err)
	}

	if in.GetDeleteSummaries() {
		return s.purge(ctx, summaryRanges(tenant.FromContext(ctx)))
	}
	return nil
}

// incrementWriter writes the series of one request.
type incrementWriter struct {
	*transaction
	spans, logs updates.Windows // those that were written
	ignored     Counts
	histogram   histogram.FloatHistogram
}

func (w *incrementWriter) addSeries(in *anomalyv1.SeriesUpdate) {
	if w.tenant == nil {
		c := classOf(labelcodec.Get(in.GetLabels(), model.MetricNameLabel))
		w.counts(c).add(TenantLimit, len(in.GetIncrements()))
		return
	}

	series := w.rows.Lookup(in.GetLabels())
	c := classOf(series.Labels.Get(model.MetricNameLabel))
	if outcome := w.admitDerived(c, in, series); outcome != Stored {
		w.counts(c).add(outcome, len(in.GetIncrements()))
		return
	}

	written := w.spans
	if c == classLogs || series.Labels.Get(entity.SignalLabel) == string(entity.Logs) {
		written = w.logs
	}

	stored := 0
	for _, increment := range in.GetIncrements() {
		at := increment.GetTime()
		v, ok := incrementValue(increment, &w.histogram)
		validTime := at >= 0 && at <= pointdb.MaxTime && at%eventtime.Step.Milliseconds() == 0
		if !ok || !validTime {
			continue
		}

		w.rows.AddTo(series, at, v)
		w.countLate(at)
		written[at] = true
		stored++
	}

	counts := w.counts(c)
	counts.add(Stored, stored)
	counts.add(Invalid, len(in.GetIncrements())-stored)

	for _, e := range in.GetExemplars() {
		w.addDerivedExemplar(series, e)
	}
}

func classOf(name string) class {
	switch {
	case strings.HasPrefix(name, logPrefix):
		return classLogs
	case strings.HasPrefix(name, resourcePrefix):
		return classResources
	case strings.HasPrefix(name, chargePrefix):
		return classCharges
	}
	return classSpans
}

// counts returns the part of the ledger for a class.
func (w *incrementWriter) counts(c class) Counts {
	switch c {
	case classLogs:
		return w.ledger.LogIncrements
	case classResources:
		return w.ignored // they describe entities, not items in the ledger
	default:
		return w.ledger.SpanIncrements
	}
}

// admitDerived returns Stored if the series may be written, and otherwise the reason.
func (x *transaction) admitDerived(c class, in *anomalyv1.SeriesUpdate, series pointdb.Series) Outcome {
	ls := series.Labels
	name := ls.Get(model.MetricNameLabel)
	switch {
	case name == "":
		return Invalid
	case len(in.GetIncrements()) == 0 || x.renewDerived(series.ID()):
		return Stored
	}

	service := cmp.Or(ls.Get(spanseries.Service), ls.Get(spanseries.Client))
	if !x.activateDerived(series.ID(), c, service, name) {
		return SeriesLimit
	}

	m := metadata.Metadata{Type: model.MetricTypeCounter}
	if in.GetIncrements()[0].GetDistribution() != nil {
		m.Type = model.MetricTypeHistogram
	}

	x.tenant.setFamily(name, m)
	return Stored
}

// incrementValue converts an increment and reports whether it is valid. The result aliases it and h.
func incrementValue(in *anomalyv1.Increment, h *histogram.FloatHistogram) (pointdb.Value, bool) {
	d := in.GetDistribution()
	if d == nil {
		return pointdb.Value{F: in.GetCount()}, translate.Finite(in.GetCount())
	}

	*h = histogram.FloatHistogram{
		Schema: spanseries.Schema, Count: in.GetCount(), Sum: d.GetSum(), ZeroCount: d.GetZeroCount(),
		PositiveSpans: h.PositiveSpans[:0], PositiveBuckets: d.GetBucketCounts(),
	}

	if len(d.GetBucketIndexes()) != len(h.PositiveBuckets) {
		return pointdb.Value{}, false
	}

	var next int32 // the index after the last span
	for i, index := range d.GetBucketIndexes() {
		ascending := i == 0 || index >= next
		inRange := -maxBucketIndex <= index && index <= maxBucketIndex
		if !ascending || !inRange || !translate.Finite(h.PositiveBuckets[i]) {
			return pointdb.Value{}, false
		}

		if i == 0 || index > next {
			h.PositiveSpans = append(h.PositiveSpans, histogram.Span{Offset: index - next})
		}

		h.PositiveSpans[len(h.PositiveSpans)-1].Length++
		next = index + 1
	}

	return pointdb.Value{H: h}, translate.Finite(h.Count + h.Sum + h.ZeroCount)
}

// IncrementQuery selects the windows that end in (Start, End] of the series that match any of the
// matcher sets. Equality matchers use an index.
type IncrementQuery struct {
	Matchers   [][]*labels.Matcher
	Start, End time.Time
	// Step is the length of the returned intervals, which are aligned to the Unix epoch. If it is
	// zero, each series has one increment, at the time of its last increase. Zero and multiples of
	// 5 minutes, 1 hour or 6 hours are served from rollups.
	Step time.Duration
	// OmitValues applies if Step is zero, and leaves only the time of each increment. It is much cheaper.
	OmitValues bool
	// OmitFirstTime leaves IncrementSeries.FirstTime unset.
	OmitFirstTime bool
}

// NewIncrementQuery returns the query of a request whose selectors have been parsed.
func NewIncrementQuery(in *anomalyv1.ReadIncrementsRequest, matchers [][]*labels.Matcher) IncrementQuery {
	return IncrementQuery{
		Matchers: matchers, Start: in.GetStartTime().AsTime(), End: in.GetEndTime().AsTime(), Step: in.GetStep().AsDuration(),
		OmitValues: in.GetOmitValues(), OmitFirstTime: in.GetOmitFirstTime(),
	}
}

// ReadIncrements returns the exact increases of the series written by AddIncrements, sorted by
// labels. It omits series and intervals without an increase, and may fail with ErrTooManyValues.
func (s *Store) ReadIncrements(ctx context.Context, q IncrementQuery) (found []*anomalyv1.IncrementSeries, err error) {
	type result struct {
		labels labels.Labels
		series *anomalyv1.IncrementSeries
	}

	var read []result
	err = s.ViewDerived(ctx, q.Matchers, func(all []DerivedSeries) error {
		// The series are sorted afterward. Reading them out of storage order would load a block for each.
		values := 0
		for _, series := range all {
			increments := series.sumIntervals(q)

			buckets := 0
			for _, increment := range increments {
				buckets += len(increment.GetDistribution().GetBucketCounts())
			}

			values += len(increments) + buckets
			if err := membudget.Hold(ctx, int64(len(increments)*bytesPerIncrement+buckets*bytesPerBucket)); err != nil {
				return err
			}

			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case values > maxReadValues:
				return ErrTooManyValues
			case len(increments) > 0:
				read = append(read, result{series.Labels, series.describe(q, increments)})
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	slices.SortFunc(read, func(a, b result) int { return labels.Compare(a.labels, b.labels) })

	for _, r := range read {
		found = append(found, r.series)
	}
	return found, nil
}

func (s DerivedSeries) describe(q IncrementQuery, increments []*anomalyv1.Increment) *anomalyv1.IncrementSeries {
	out := &anomalyv1.IncrementSeries{Name: s.Labels.Get(model.MetricNameLabel), Labels: s.Labels.Map(), Increments: increments}
	delete(out.Labels, model.MetricNameLabel)
	if q.Step == 0 {
		writes := s.reader.Writes(s.Series)
		out.UpdateTime, out.UpdateInterval = writes.Last, writes.Interval()
	}

	if q.Step == 0 && !q.OmitFirstTime {
		out.FirstTime, _ = s.reader.First(s.Series, q.Start.UnixMilli(), q.End.UnixMilli())
	}
	return out
}

func (s DerivedSeries) sumIntervals(q IncrementQuery) (sums []*anomalyv1.Increment) {
	if q.Step == 0 && q.OmitValues {
		if last, ok := s.Last(q.Start.UnixMilli(), q.End.UnixMilli()); ok {
			return []*anomalyv1.Increment{{Time: last}}
		}
		return nil
	}

	var sum pointdb.Point
	step := q.Step.Milliseconds()
	for p := range s.reader.Points(s.Series, q.Start.UnixMilli(), q.End.UnixMilli(), step) {
		if step > 0 {
			if p.Time = pointdb.IntervalEnd(p.Time, step); p.Time != sum.Time && sum.Count() > 0 {
				sums, sum = append(sums, toIncrement(sum)), pointdb.Point{}
			}
		}

		sum.Time = p.Time
		sum.Add(p.Value)
	}
	if sum.Count() > 0 {
		sums = append(sums, toIncrement(sum))
	}
	return sums
}

func toIncrement(p pointdb.Point) *anomalyv1.Increment {
	out := &anomalyv1.Increment{Time: p.Time, Count: p.Count()}
	if p.H == nil {
		return out
	}

	h := p.H.Compact(0)
	indexes, next := make([]int32, 0, len(h.PositiveBuckets)), int32(0)
	for _, span := range h.PositiveSpans {
		next += span.Offset
		for range span.Length {
			indexes = append(indexes, next)
			next++
		}
	}

	out.Distribution = &anomalyv1.Distribution{Sum: h.Sum, ZeroCount: h.ZeroCount, BucketIndexes: indexes, BucketCounts: h.PositiveBuckets}
	return out
}
