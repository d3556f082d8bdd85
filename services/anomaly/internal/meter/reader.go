package meter

import (
	"cmp"
	"slices"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// reader holds the state for processing one request.
type reader struct {
	Result
	meter    *Meter
	tenant   string
	received int64
	changed  map[*Stream]int64 // time of the earliest new point

	resource *Resource
	sender   *progress.Sender
	scope    uint64 // hash of the resource and scope
}

func (r *reader) readResource(in *metricsv1.ResourceMetrics) {
	r.resource = newResource(in)
	r.sender = r.Progress.Sender(r.resource.Entities.GetServiceId(), r.resource.Entities.GetInstance())
	for _, metrics := range in.GetScopeMetrics() {
		scope := metrics.GetScope()
		r.scope = combineStrings(combine(r.resource.hash, hashAttributes(scope.GetAttributes())), scope.GetName(), scope.GetVersion())
		for _, m := range metrics.GetMetrics() {
			r.readMetric(scope.GetName(), m)
		}
	}
}

func (r *reader) readMetric(scope string, m *metricsv1.Metric) {
	const deltaTemporality = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	id := Identity{Name: m.GetName(), Unit: m.GetUnit(), Scope: scope}
	switch data := m.GetData().(type) {
	case *metricsv1.Metric_Gauge:
		readPoints(r, id, data.Gauge.GetDataPoints())
	case *metricsv1.Metric_Sum:
		id.Type, id.Delta, id.Monotonic = Sum, data.Sum.GetAggregationTemporality() == deltaTemporality, data.Sum.GetIsMonotonic()
		readPoints(r, id, data.Sum.GetDataPoints())
	case *metricsv1.Metric_Histogram:
		id.Type, id.Delta = Histogram, data.Histogram.GetAggregationTemporality() == deltaTemporality
		readPoints(r, id, data.Histogram.GetDataPoints())
	case *metricsv1.Metric_ExponentialHistogram:
		id.Type, id.Delta = ExponentialHistogram, data.ExponentialHistogram.GetAggregationTemporality() == deltaTemporality
		readPoints(r, id, data.ExponentialHistogram.GetDataPoints())
	case *metricsv1.Metric_Summary:
		id.Type = Summary
		readPoints(r, id, data.Summary.GetDataPoints())
	}
}

// dataPoint is any OTLP data point type.
type dataPoint interface {
	GetAttributes() []*commonv1.KeyValue
	GetStartTimeUnixNano() uint64
	GetTimeUnixNano() uint64
	GetFlags() uint32
}

// readPoints adds the points of one metric in time order.
func readPoints[P dataPoint](r *reader, id Identity, all []P) {
	byTime := func(a, b P) int { return cmp.Compare(a.GetTimeUnixNano(), b.GetTimeUnixNano()) }
	if !slices.IsSortedFunc(all, byTime) {
		all = slices.SortedStableFunc(slices.Values(all), byTime)
	}
	hash := id.hash(r.scope)
	for _, p := range all {
		if reason := r.readPoint(id, hash, p); reason != "" {
			r.Skipped[reason]++
		}
	}
}

func (r *reader) readPoint(id Identity, hash uint64, in dataPoint) Reason {
	p, ok := newPoint(in)
	switch {
	case !ok || id.Name == "" || p.At <= 0 || p.At > r.received+int64(eventtime.MaxSkew):
		return Invalid
	case len(id.Name) > maxNameBytes:
		return NameTooLong
	case isReserved(id.Name):
		return ReservedName
	}
	r.sender.Observe(uint64(p.At))
	s := r.stream(id, combine(hash, hashAttributes(in.GetAttributes())), in.GetAttributes())
	if s == nil {
		return SeriesLimit
	}
	if reason := s.insert(p, r.meter.limits.Points); reason != "" {
		return reason
	}
	r.Accepted++
	s.received, r.changed[s] = r.received, min(p.At, cmp.Or(r.changed[s], p.At))
	if p.NonFinite {
		return NotFinite
	}
	return ""
}

// stream returns the stream with the given hash, or nil if it is new and exceeds the limit.
func (r *reader) stream(id Identity, hash uint64, attributes []*commonv1.KeyValue) *Stream {
	if s := r.meter.streams[r.tenant][hash]; s != nil {
		return s
	}
	s := &Stream{Identity: id, ID: hash, Resource: r.resource, Series: id.series()}
	if !r.meter.admit(r.tenant, s) {
		if s.Evaluated() != nil {
			r.Limited[r.resource.Entities.GetServiceId()] = true
		}
		return nil
	}
	s.Labels = r.resource.labelsOf(attributes)
	return s
}

// newPoint converts a point, discarding a start that is after its time. It returns false if the
// point has neither a value nor the flag for a gap.
func newPoint(in dataPoint) (Point, bool) {
	const noValue = uint32(metricsv1.DataPointFlags_DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK)
	p := Point{At: int64(in.GetTimeUnixNano()), Gap: in.GetFlags()&noValue != 0}
	if start := in.GetStartTimeUnixNano(); start <= in.GetTimeUnixNano() {
		p.Start = int64(start)
	}
	if p.Gap {
		return p, true
	}
	var d histogram.Distribution
	switch in := in.(type) {
	case *metricsv1.NumberDataPoint:
		_, isInt := in.GetValue().(*metricsv1.NumberDataPoint_AsInt)
		p.Number, p.NonFinite = delta.Number{Int: in.GetAsInt(), Double: in.GetAsDouble(), IsInt: isInt}, !finite(in.GetAsDouble())
		return p, in.GetValue() != nil
	case *metricsv1.HistogramDataPoint:
		d = explicit(in)
	case *metricsv1.ExponentialHistogramDataPoint:
		d = exponential(in)
	case *metricsv1.SummaryDataPoint:
		d = histogram.Distribution{Count: in.GetCount(), Sum: in.GetSum(), HasSum: true}
	}
	normalized := d.Normalize()
	p.Distribution, p.NonFinite = &normalized, d.HasSum && !finite(d.Sum)
	return p, true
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
