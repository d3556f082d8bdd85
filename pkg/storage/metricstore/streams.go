package metricstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/tenant"
)

// minStreamValues is the mean number of points that a read of any number of streams can return. It
// covers the shortest analysis of streams with a point per second.
const minStreamValues = 1000

// StreamQuery selects the points of OTLP streams in (Start, End], in Unix milliseconds.
type StreamQuery struct {
	Start, End int64
	// Matchers, if not nil, selects the series that match any of the sets. Limit prefers earlier sets.
	Matchers [][]*labels.Matcher
	// Keep, if set, filters streams by ID.
	Keep func(id uint64) bool
	// Limit is the maximum number of streams.
	Limit int
	// OmitBuckets reads only the count and the sum of a histogram with explicit buckets. It is then omitted if it has no
	// sum. The buckets are most of the series of many systems.
	OmitBuckets bool
	// OmitConstant omits the gauges that have one value throughout, and the sums that do not increase. They count toward Limit.
	OmitConstant bool
}

// Stream is an OTLP stream with its original name, unit and point attributes.
type Stream struct {
	ID         uint64
	Name, Unit string
	Attributes map[string]string
	Resource   *entity.Resource
	restore.Columns
}

// ResourceMatchers returns StreamQuery.Matchers for the resource with the given hash and attributes.
func ResourceMatchers(id uint64, attributes map[string]string) [][]*labels.Matcher {
	return translate.ResourceMatchers(id, attributes)
}

// ReadStreams returns the streams that have points, and whether q.Limit excluded any. It may fail
// with ErrTooManyValues.
func (s *Store) ReadStreams(ctx context.Context, q StreamQuery) (found []Stream, truncated bool, err error) {
	r := &streamReader{StreamQuery: q, lookback: restore.MaxInterval, federate: true}
	err = s.selectStreams(ctx, r, func(r *streamReader) (err error) {
		found, err = r.readAll(ctx)
		return err
	})
	return found, r.truncated, err
}

// selectStreams selects the streams of r's query and calls read, unless the tenant has no data.
func (s *Store) selectStreams(ctx context.Context, r *streamReader, read func(*streamReader) error) (err error) {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	r.store = s

	r.tenant = s.tenant(tenant.FromContext(ctx))
	if r.tenant == nil {
		return nil
	}

	samples, err := r.tenant.samples.Querier(r.Start-r.lookback, r.End)
	if err != nil {
		return err
	}
	defer samples.Close()
	if r.rows, err = r.tenant.points.NewReader(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.rows.Close()) }()

	r.streams = map[uint64]*storedStream{}
	r.names = map[string]seriesName{}
	r.resources = map[uint64]*entity.Resource{}
	if err := r.selectSeries(ctx, samples); err != nil {
		return err
	}
	return read(r)
}

// streamReader holds the state of one read.
type streamReader struct {
	StreamQuery
	lookback int64 // time before Start that is also selected, in milliseconds
	federate bool  // see federatedDescriptor

	store     *Store
	tenant    *tenantStore
	rows      *pointdb.Reader
	streams   map[uint64]*storedStream
	names     map[string]seriesName
	resources map[uint64]*entity.Resource // by the hash of their labels
	truncated bool

	// Reused between series.
	iterator chunkenc.Iterator
	points   []pointdb.Point
	parts    []restore.Series
	joined   []Point
	buf      []byte
}

// seriesName is the result of tenantStore.descriptor.
type seriesName struct {
	*translate.Descriptor
	suffix string
}

type storedStream struct {
	*translate.Descriptor
	id     uint64
	labels labels.Labels // of any of its series
	series []storedSeries
}

// seriesOf returns the series of a part, or nil. The result is valid until a series is added.
func (s *storedStream) seriesOf(part restore.Part) *storedSeries {
	for i := range s.series {
		if s.series[i].part == part {
			return &s.series[i]
		}
	}

	return nil
}

func (s *storedStream) isDelta() bool {
	for _, series := range s.series {
		if series.rows != nil && series.rows.IsDelta() {
			return true
		}
	}
	return false
}

// storedSeries locates a series in the TSDB, in Pebble or in both.
type storedSeries struct {
	part    restore.Part
	samples storage.Series
	rows    *pointdb.Series
}

func (r *streamReader) selectSeries(ctx context.Context, samples storage.Querier) error {
	sets := r.Matchers
	if sets == nil {
		sets = [][]*labels.Matcher{{{Type: labels.MatchNotEqual, Name: model.MetricNameLabel}}}
	}

	for _, matchers := range sets {
		if r.truncated {
			break
		}

		if r.OmitBuckets {
			matchers = append(slices.Clip(matchers), &labels.Matcher{Name: model.BucketLabel})
		}

		set := samples.Select(ctx, false, nil, matchers...)
		for !r.truncated && set.Next() {
			series := set.At()
			if s := r.admit(series.Labels()); s != nil {
				s.samples = series
			}
		}
		if err := set.Err(); err != nil {
			return err
		}
		r.selectRows(matchers)
	}
	return nil
}

func (r *streamReader) selectRows(matchers []*labels.Matcher) {
	for _, rows := range r.tenant.points.Select(matchers) {
		if !r.rows.HasPoints(rows, r.Start-r.lookback, r.End) {
			continue
		}
		if s := r.admit(rows.Labels); s != nil {
			s.rows = &rows
		}
	}
}

// admit adds a series to its stream. It returns nil if the query excludes the stream.
func (r *streamReader) admit(ls labels.Labels) *storedSeries {
	if !ls.Has(translate.StreamLabel) { // target_info
		return nil
	}

	d, suffix := r.descriptor(ls.Get(model.MetricNameLabel))

	if r.federate && d.Type == model.MetricTypeGauge {
		if federated, federatedSuffix := r.tenant.federatedDescriptor(ls); federated != nil {
			d, suffix = federated, federatedSuffix
			ls = labels.NewBuilder(ls).Set(translate.StreamLabel, d.Name).Labels()
		}
	}

	part, boundLabel := restore.Part{Suffix: suffix}, d.BoundLabel()
	if bound := ls.Get(boundLabel); bound != "" {
		part.Bound, _ = strconv.ParseFloat(bound, 64) // written by FormatFloat
	}

	var id uint64
	id, r.buf = ls.HashWithoutLabels(r.buf, boundLabel) // also omits the name, which StreamLabel covers

	stream := r.streams[id]

	switch {
	case stream != nil:
	case r.Keep != nil && !r.Keep(id):
		return nil
	case len(r.streams) >= r.Limit:
		r.truncated = true
		return nil
	default:
		stream = &storedStream{Descriptor: d, id: id, labels: ls}
		r.streams[id] = stream
	}

	if series := stream.seriesOf(part); series != nil {
		return series
	}

	stream.series = append(stream.series, storedSeries{part: part})

	return &stream.series[len(stream.series)-1]
}

// descriptor is like tenantStore.descriptor, but takes its lock once for each name.
func (r *streamReader) descriptor(name string) (d *translate.Descriptor, suffix string) {
	known, ok := r.names[name]
	if !ok {
		known.Descriptor, known.suffix = r.tenant.descriptor(name)
		r.names[name] = known
	}

	return known.Descriptor, known.suffix
}

func (r *streamReader) readAll(ctx context.Context) (found []Stream, err error) {
	values := 0

	for _, streams := range r.byMetric() {
		all, err := r.readMetric(ctx, streams, &values)
		if err != nil {
			return nil, err
		}

		for i, columns := range all {
			if len(columns.Times) == 0 || r.OmitConstant && columns.IsConstant() {
				continue
			}

			stored := streams[i]
			attributes, rest := stored.Attributes(stored.labels)
			found = append(found, Stream{stored.id, stored.Name, stored.Unit, attributes, r.resource(rest), columns})
		}
	}

	return found, nil
}

// readMetric returns the columns of the streams of one element of byMetric. It adds their points to values.
func (r *streamReader) readMetric(ctx context.Context, streams []*storedStream, values *int) ([]restore.Columns, error) {
	all := make([]restore.Columns, len(streams))
	starts := newStreamStarts(len(streams))

	for i, stored := range streams {
		temporality, from := stored.Temporality(stored.isDelta()), r.Start
		if temporality != translate.Instant {
			from -= r.lookback
		}

		points, err := r.readPoints(stored, from)
		if err != nil {
			return nil, err
		}
		if temporality == translate.Cumulative {
			starts.add(i, points, r.Start)
		}

		all[i] = restore.ToColumns(points, temporality, r.Start)

		if *values += len(all[i].Times); *values > max(maxReadValues, len(r.streams)*minStreamValues) {
			return nil, ErrTooManyValues
		}
		if err := cmp.Or(ctx.Err(), membudget.Hold(ctx, int64(len(all[i].Times)*bytesPerStreamPoint))); err != nil {
			return nil, err
		}
	}

	return all, r.addInitialZeros(ctx, streams, starts.late(), all)
}

func (r *streamReader) resource(ls labels.Labels) *entity.Resource {
	id := ls.Hash()
	if r.resources[id] == nil {
		resource := translate.Entities(ls).Truncated()
		r.resources[id] = &resource
	}
	return r.resources[id]
}

// readPoints returns the points of a stream after a time. They are valid until the next call.
func (r *streamReader) readPoints(stored *storedStream, from int64) ([]Point, error) {
	r.points = r.points[:0]
	r.parts = r.parts[:0]

	for _, series := range stored.series {
		first := len(r.points)
		if series.samples != nil {
			r.iterator = series.samples.Iterator(r.iterator)
			r.points = slices.AppendSeq(r.points, pointdb.Samples(r.iterator, from, r.End))
			if err := r.iterator.Err(); err != nil {
				return nil, err
			}
		}
		if series.rows != nil {
			r.appendRows(*series.rows, from)
			slices.SortStableFunc(r.points[first:], func(a, b pointdb.Point) int { return cmp.Compare(a.Time, b.Time) })
		}

		r.parts = append(r.parts, restore.Series{Part: series.part, Points: r.points[first:]})
	}

	r.joined = restore.Join(r.joined[:0], r.parts, stored.isDelta())
	return r.joined, nil
}

func (r *streamReader) appendRows(s pointdb.Series, from int64) {
	for p := range r.rows.Points(s, from, r.End, 1) {
		if p.H != nil {
			p.H = p.H.Copy()
		}

		r.points = append(r.points, p)
	}
}
