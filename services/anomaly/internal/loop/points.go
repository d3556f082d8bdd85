package loop

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxStreams limits the streams that one period reads. The metrics of bad states take precedence.
	maxStreams = 100_000
	// streamLifetime is the time for which the last point of a stream is kept. It exceeds eventtime.MaxLateness, and tolerates
	// one missing point at an interval of five minutes.
	streamLifetime = eventtime.MaxLateness + time.Minute
	// serviceLabel holds service.name.
	serviceLabel = "service_name"
)

// pointReader reads each point of the metrics that detection needs once. It is not safe for concurrent use.
type pointReader struct {
	store       *metricstore.Store
	definitions *definitions

	// streams is nil until the last points before the first period have been read. Until then, restored has the result of
	// the method marks of the previous reader.
	streams  map[uint64]*stream
	restored map[uint64]int64
	expired  int64

	needs map[metricKey]metricNeed
	// always and withoutSpans select the metrics with those needs, and states the metrics of bad states. Each may be nil.
	states, always, withoutSpans *labels.Matcher
	// untraced excludes the services in traced, which is sorted. It is nil if there are none.
	untraced *labels.Matcher
	traced   []string
}

// metricKey identifies the metrics with the same need.
type metricKey struct {
	name, unit     string
	isDistribution bool
	labels         int
}

type metricNeed struct {
	need      series.Need
	hasStates bool
}

// stream converts the stored points of one series.
type stream struct {
	// Series is nil if detection does not need the stream.
	*series.Series
	converter metricstore.Converter
	isGauge   bool
	// isTotal is true for a counter that arrives as a gauge.
	isTotal bool
	// last and value belong to the latest point.
	last  int64
	value float64
}

// read returns the unread points that are after a time and not after the end of a period. traced has the sorted names of the
// services with spans. It reports whether some streams were left out.
func (r *pointReader) read(ctx context.Context, after int64, period summary.Range, traced []string) (points []series.Point, isTruncated bool, err error) {
	matchers := r.matchers(ctx, traced)
	if len(matchers) == 0 {
		return nil, false, nil
	}

	q := metricstore.StreamQuery{Start: after, End: period.End, Matchers: matchers, Limit: maxStreams, Keep: r.isNeeded}

	// The points that were judged before a restart give the first increases.
	if r.streams == nil {
		r.streams = map[uint64]*stream{}
		q.Start = period.Start - streamLifetime.Milliseconds()
	}

	isTruncated, err = r.store.ScanPoints(ctx, q, func(scanned metricstore.ScannedStream) {
		s := r.streamOf(scanned)
		judged := max(after, r.restored[scanned.ID])

		for _, stored := range scanned.Points {
			if p, ok := s.convert(stored); ok && p.Time > judged {
				points = append(points, p)
			}
		}
	})
	if err != nil {
		return nil, false, fmt.Errorf("read metric points: %w", err)
	}

	r.restored = nil

	if period.End-r.expired >= streamLifetime.Milliseconds() {
		r.expired = period.End
		maps.DeleteFunc(r.streams, func(_ uint64, s *stream) bool { return period.End-s.last > streamLifetime.Milliseconds() })
	}

	return points, isTruncated, nil
}

// marks returns the time of the latest point that has been read of each stream.
func (r *pointReader) marks() map[uint64]int64 {
	if r.streams == nil {
		return r.restored
	}

	marks := make(map[uint64]int64, len(r.streams))

	for id, s := range r.streams {
		if s.Series != nil {
			marks[id] = s.last
		}
	}

	return marks
}

func (r *pointReader) isNeeded(id uint64) bool {
	return r.streams[id] == nil || r.streams[id].Series != nil
}

// matchers selects the needed series. Buckets are most of the series of many systems, and spans give better durations.
func (r *pointReader) matchers(ctx context.Context, traced []string) (sets [][]*labels.Matcher) {
	r.updateNeeds(ctx)

	if !slices.Equal(r.traced, traced) {
		quoted := make([]string, len(traced))
		for i, name := range traced {
			quoted[i] = regexp.QuoteMeta(name)
		}

		r.traced = traced
		r.untraced, _ = labels.NewMatcher(labels.MatchNotRegexp, serviceLabel, strings.Join(quoted, "|")) // nil for invalid UTF-8
	}

	add := func(names *labels.Matcher, others ...*labels.Matcher) {
		if names != nil {
			sets = append(sets, slices.DeleteFunc(append(others, names), func(m *labels.Matcher) bool { return m == nil }))
		}
	}

	untraced := r.untraced
	if len(traced) == 0 {
		untraced = nil
	}

	add(r.states)
	add(r.always, &labels.Matcher{Type: labels.MatchEqual, Name: model.BucketLabel})
	add(r.always, &labels.Matcher{Type: labels.MatchNotEqual, Name: model.BucketLabel}, untraced)
	add(r.withoutSpans, untraced)

	return sets
}

// updateNeeds follows the metrics of the tenant.
func (r *pointReader) updateNeeds(ctx context.Context) {
	descriptors := r.store.Descriptors(ctx)
	needs := make(map[metricKey]metricNeed, len(descriptors))

	for _, d := range descriptors {
		key := metricKey{name: d.Name, unit: d.Unit, isDistribution: d.IsDistribution(), labels: len(d.Labels)}

		need, isKnown := r.needs[key]
		if !isKnown {
			need = r.needOf(key, d.Labels)
		}

		needs[key] = need
	}

	if maps.Equal(needs, r.needs) {
		return
	}

	selecting := func(isSelected func(metricNeed) bool) *labels.Matcher {
		var names []string

		for key, need := range needs {
			if isSelected(need) {
				names = append(names, key.name)
			}
		}

		if len(names) == 0 {
			return nil
		}

		return r.store.OnlyMetrics(ctx, names)
	}

	r.needs = needs
	r.states = selecting(func(n metricNeed) bool { return n.hasStates })
	r.always = selecting(func(n metricNeed) bool { return !n.hasStates && n.need == series.Always })
	r.withoutSpans = selecting(func(n metricNeed) bool { return !n.hasStates && n.need == series.WithoutSpans })
}

// needOf returns the need for a metric with some keys of attributes.
func (r *pointReader) needOf(key metricKey, attributes map[string]string) metricNeed {
	table := r.definitions.metrics
	m := table.Resolve(semantics.Series{Name: key.name, Unit: key.unit, Distribution: key.isDistribution})

	need := metricNeed{need: series.NeedOf(m, key.isDistribution), hasStates: r.hasStates(key.name)}

	switch {
	case !m.Guessed() && strings.HasSuffix(key.name, "_bucket"):
		// The store joins the counters of a federated histogram.
		need.need = series.NeedOf(table.Resolve(semantics.Series{Name: strings.TrimSuffix(key.name, "_bucket")}), true)
	case m.Guessed() && m.Class == semantics.Unknown && slices.ContainsFunc(slices.Collect(maps.Keys(attributes)), table.IsQualifier):
		need.need = series.WithoutSpans
	case m.Class == semantics.Latency && strings.HasSuffix(key.name, "_sum"):
		need.need = series.NeedOf(m, true)
	}

	return need
}

func (r *pointReader) hasStates(name string) bool {
	return len(r.definitions.metrics.StateMetrics([]string{name})) > 0
}

func (r *pointReader) streamOf(scanned metricstore.ScannedStream) *stream {
	if s := r.streams[scanned.ID]; s != nil {
		return s
	}

	described := scanned.Describe()
	input := semantics.Series{
		Name: described.Name, Unit: described.Unit, Attributes: described.Attributes, Service: described.Resource.Service.Name,
		Distribution: scanned.Points[0].IsDistribution(),
	}

	s := &stream{converter: scanned.Converter(), isGauge: scanned.IsGauge()}
	r.streams[scanned.ID] = s

	m, hasStates := r.definitions.metrics.Resolve(input), r.hasStates(described.Name)
	if m.Class == semantics.Ignored || !hasStates && series.NeedOf(m, input.Distribution) == series.Unneeded {
		return s
	}

	resource := *described.Resource
	if resource.Dependency == entity.Queue {
		resource = resource.WithTopic(described.Attributes["topic"])
	}

	s.isTotal = s.isGauge && m.Counter
	s.Series = &series.Series{
		ID: scanned.ID, Name: described.Name, Attributes: described.Attributes, Resource: resource, Meaning: m, HasStates: hasStates,
		IsBuiltIn: !m.Guessed() && m.Reference == semantics.Default().Resolve(input).Reference,
	}

	return s
}

// convert returns false for a point that has been read or has no value.
func (s *stream) convert(stored metricstore.Point) (p series.Point, ok bool) {
	if stored.Time <= s.last || !stored.IsFinite() {
		return p, false
	}

	start, previous := s.last, s.value
	s.last = stored.Time
	s.value = stored.F

	if s.Series == nil {
		return p, false
	}

	// The reader may have forgotten such a point, and its result must not depend on that.
	if stored.Time-start > streamLifetime.Milliseconds() {
		start = 0
		s.converter = metricstore.Converter{Temporality: s.converter.Temporality}
	}

	p = series.Point{Series: s.Series, Start: start, Time: stored.Time, Value: stored.F}

	if s.isGauge {
		return p, s.setIncrease(&p, previous)
	}

	sample, hasIncrease := s.converter.Next(stored)
	if !hasIncrease && start != 0 {
		return p, false // a reset
	}

	if !hasIncrease {
		sum, _ := stored.Sum()
		sample = metricstore.Sample{Time: stored.Time, Value: stored.Count(), Mean: sum / stored.Count(), P50: math.NaN(), P90: math.NaN()}
	}

	p.Start = sample.Start
	p.Count = sample.Value
	p.Type = series.Counter
	p.Value = finiteOr(sample.Rate(), 0)

	if stored.IsDistribution() {
		p.Type = series.Distribution
		p.Value = finiteOr(sample.Mean, finiteOr(sample.P50, 0))
		p.P50 = finiteOr(sample.P50, p.Value)
		p.P90 = finiteOr(sample.P90, p.Value)
	}

	return p, true
}

// setIncrease converts the point of a counter that arrives as a gauge. It returns false at a reset.
func (s *stream) setIncrease(p *series.Point, previous float64) bool {
	hasFallen := p.Start != 0 && p.Value < previous

	// Some gauges are named like counters.
	if hasFallen && s.Meaning.Guessed() && p.Value >= previous/2 {
		s.isTotal = false
	}

	if !s.isTotal {
		return true
	}

	p.Type = series.Counter
	if p.Count = p.Value; p.Start != 0 {
		p.Count -= previous
	}

	return !hasFallen
}

func finiteOr(value, fallback float64) float64 {
	if math.IsNaN(value) || math.IsInf(value, 0) {
		return fallback
	}

	return value
}
