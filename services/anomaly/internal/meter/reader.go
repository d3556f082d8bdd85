package meter

import (
	"cmp"
	"slices"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/detect"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// reader holds the state for processing one request.
type reader struct {
	meter    *Meter
	latest   int64
	resource []*commonv1.KeyValue
	identity Identity
	key      string // identity.key()
	samples  []Sample
	recorded int
	ignored  int
}

// read processes one metric.
func (r *reader) read(scope string, m *metricsv1.Metric) {
	const deltaTemporality = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	r.identity = Identity{Name: m.GetName(), Unit: m.GetUnit(), Scope: scope}
	switch data := m.GetData().(type) {
	case *metricsv1.Metric_Gauge:
		readPoints(r, data.Gauge.GetDataPoints(), r.number)
	case *metricsv1.Metric_Sum:
		r.identity.Type, r.identity.Delta, r.identity.Monotonic = Sum, data.Sum.GetAggregationTemporality() == deltaTemporality, data.Sum.GetIsMonotonic()
		readPoints(r, data.Sum.GetDataPoints(), r.number)
	case *metricsv1.Metric_Histogram:
		r.identity.Type, r.identity.Delta = Histogram, data.Histogram.GetAggregationTemporality() == deltaTemporality
		readPoints(r, data.Histogram.GetDataPoints(), func(s *Stream, at Point, p *metricsv1.HistogramDataPoint) {
			r.distribution(s, at, explicit(p))
		})
	case *metricsv1.Metric_ExponentialHistogram:
		r.identity.Type, r.identity.Delta = ExponentialHistogram, data.ExponentialHistogram.GetAggregationTemporality() == deltaTemporality
		readPoints(r, data.ExponentialHistogram.GetDataPoints(), func(s *Stream, at Point, p *metricsv1.ExponentialHistogramDataPoint) {
			r.distribution(s, at, exponential(p))
		})
	case *metricsv1.Metric_Summary:
		r.identity.Type = Summary
		readPoints(r, data.Summary.GetDataPoints(), func(s *Stream, at Point, p *metricsv1.SummaryDataPoint) {
			r.distribution(s, at, histogram.Distribution{Count: p.GetCount(), Sum: p.GetSum(), HasSum: true})
		})
	}
}

// dataPoint is any OTLP data point type.
type dataPoint interface {
	comparable
	point
	GetAttributes() []*commonv1.KeyValue
}

// readPoints sorts points by time, filters them, records gaps and passes the rest to handle.
func readPoints[P dataPoint](r *reader, all []P, handle func(*Stream, Point, P)) {
	byTime := func(a, b P) int { return cmp.Compare(a.GetTimeUnixNano(), b.GetTimeUnixNano()) }
	if !slices.IsSortedFunc(all, byTime) {
		all = slices.Clone(all) // do not reorder the caller's slice
		slices.SortStableFunc(all, byTime)
	}
	if !validName(r.identity.Name) {
		r.ignored += len(all)
		return
	}
	r.key = r.identity.key()
	for _, p := range all {
		at := newPoint(p)
		var s *Stream
		if at.At > 0 && at.At <= r.latest {
			s = r.stream(p.GetAttributes())
		}
		if s == nil || !s.admit(at) {
			r.ignored++
			continue
		}
		if at.Gap {
			s.insert(at)
			r.recorded++
			continue
		}
		handle(s, at, p)
	}
}

// stream returns the stream for a point, or nil if its labels are invalid or the limit is reached.
func (r *reader) stream(attributes []*commonv1.KeyValue) *Stream {
	labels, key, ok := identify(r.resource, attributes)
	if !ok {
		return nil
	}
	return r.meter.stream(r.key+key, r.identity, labels)
}

func (r *reader) number(s *Stream, at Point, p *metricsv1.NumberDataPoint) {
	at.Number = delta.Number{Double: p.GetAsDouble()}
	switch v := p.GetValue().(type) {
	case nil:
		r.ignored++
		return
	case *metricsv1.NumberDataPoint_AsInt:
		at.Number = delta.Number{Int: v.AsInt, IsInt: true}
	}
	switch value := at.Number.Float(); {
	case !finite(value):
		at.NonFinite = true
		s.insert(at)
		r.recorded++
	case r.identity.isGaugeLike():
		late := at.At <= s.last()
		s.insert(at)
		r.emit(s, !late, Sample{Name: r.identity.Name, Kind: gaugeKind(r.identity.Name), At: at.At, Value: value})
	default:
		g, accepted := s.number(at, at.Number)
		if !accepted {
			r.ignored++
			return
		}
		r.emit(s, g.seconds > 0, Sample{Name: r.identity.Name, Kind: detect.DisplayOnly, At: at.At, Value: g.added.Float() / g.seconds})
	}
}

func (r *reader) distribution(s *Stream, at Point, d histogram.Distribution) {
	g, accepted := s.distribution(at, d.Normalize())
	if !accepted {
		r.ignored++
		return
	}
	unit, kind := 1.0, detect.DisplayOnly
	if seconds, ok := secondsOf(r.identity.Unit); ok {
		unit, kind = seconds, detect.Duration
	}
	name, count := r.identity.Name, float64(g.added.Count)
	r.emit(s, g.seconds > 0, Sample{Name: name + ".rate", Kind: detect.DisplayOnly, At: at.At, Value: count / g.seconds, Weight: count})
	if g.seconds <= 0 || count == 0 {
		return
	}
	if mean := g.added.Sum / count * unit; g.added.HasSum && finite(mean) {
		r.emit(s, true, Sample{Name: name + ".mean", Kind: detect.DisplayOnly, At: at.At, Value: mean, Weight: count})
	}
	if q, ok := g.added.Quantile(0.9); ok {
		r.emit(s, true, Sample{Name: name + ".p90", Kind: kind, At: at.At, Value: q * unit, Weight: count})
	}
}

// emit appends x if it is valid and finite, and otherwise counts the point as only recorded.
func (r *reader) emit(s *Stream, valid bool, x Sample) {
	if !valid || !finite(x.Value) {
		r.recorded++
		return
	}
	x.Labels = s.Labels
	r.samples = append(r.samples, x)
}

func explicit(p *metricsv1.HistogramDataPoint) histogram.Distribution {
	return histogram.Distribution{
		Count: p.GetCount(), Sum: p.GetSum(), HasSum: p.Sum != nil,
		Explicit: histogram.Explicit{Bounds: p.GetExplicitBounds(), Counts: p.GetBucketCounts()},
	}
}

func exponential(p *metricsv1.ExponentialHistogramDataPoint) histogram.Distribution {
	side := func(b *metricsv1.ExponentialHistogramDataPoint_Buckets) histogram.Side {
		return histogram.Side{Offset: int(b.GetOffset()), Counts: b.GetBucketCounts()}
	}
	return histogram.Distribution{
		Count: p.GetCount(), Sum: p.GetSum(), HasSum: p.Sum != nil,
		Exponential: histogram.Exponential{
			Scale: int(p.GetScale()), Zero: p.GetZeroCount(), ZeroThreshold: p.GetZeroThreshold(),
			Positive: side(p.GetPositive()), Negative: side(p.GetNegative()),
		},
	}
}
