package translate

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// zeroThreshold is the width that Prometheus gives the zero bucket of an OTLP histogram.
const zeroThreshold = 1e-128

func (p *Point) addFloat(f float64) { p.Values = append(p.Values, pointdb.Value{F: f}) }

func (p *Point) readNumber(d pmetric.NumberDataPoint) {
	if d.ValueType() == pmetric.NumberDataPointValueTypeInt {
		p.addFloat(float64(d.IntValue()))
	} else {
		p.addFloat(d.DoubleValue())
	}
	p.Invalid, p.exemplars = d.ValueType() == pmetric.NumberDataPointValueTypeEmpty, d.Exemplars()
	p.finish(d.Attributes(), d.StartTimestamp(), d.Timestamp(), d.Flags())
}

// readHistogram produces the cumulative buckets, the count and, if present, the sum.
func (p *Point) readHistogram(d pmetric.HistogramDataPoint) {
	var below uint64
	for i := range min(d.ExplicitBounds().Len(), d.BucketCounts().Len()) {
		below += d.BucketCounts().At(i)
		p.addBucket(d.ExplicitBounds().At(i), below)
	}
	p.addBucket(math.Inf(1), d.Count())
	p.addFloat(float64(d.Count()))
	if d.HasSum() {
		p.addFloat(d.Sum())
	}
	p.Invalid, p.exemplars = !slices.IsSorted(p.bounds) || math.IsNaN(p.bounds[0]), d.Exemplars()
	p.finish(d.Attributes(), d.StartTimestamp(), d.Timestamp(), d.Flags())
}

// addBucket appends a cumulative bucket, replacing a preceding one with the same bound.
func (p *Point) addBucket(bound float64, count uint64) {
	if last := len(p.bounds) - 1; last >= 0 && p.bounds[last] == bound {
		p.bounds, p.Values = p.bounds[:last], p.Values[:last]
	}
	p.bounds = append(p.bounds, bound)
	p.addFloat(float64(count))
}

// readSummary produces the quantiles, the count and the sum.
func (p *Point) readSummary(d pmetric.SummaryDataPoint) {
	for _, q := range d.QuantileValues().All() {
		p.bounds = append(p.bounds, q.Quantile())
		p.addFloat(q.Value())
	}
	p.addFloat(float64(d.Count()))
	p.addFloat(d.Sum())
	p.finish(d.Attributes(), d.StartTimestamp(), d.Timestamp(), d.Flags())
}

func (p *Point) readExponential(d pmetric.ExponentialHistogramDataPoint) {
	h := &histogram.FloatHistogram{
		Schema: min(max(d.Scale(), histogram.ExponentialSchemaMin), histogram.ExponentialSchemaMax),
		Count:  float64(d.Count()), Sum: d.Sum(), ZeroCount: float64(d.ZeroCount()), ZeroThreshold: zeroThreshold,
	}
	if p.Invalid = d.Scale() < h.Schema; !p.Invalid {
		h.PositiveSpans, h.PositiveBuckets = p.nativeBuckets(d.Positive(), d.Scale()-h.Schema)
		h.NegativeSpans, h.NegativeBuckets = p.nativeBuckets(d.Negative(), d.Scale()-h.Schema)
	}
	p.Values, p.exemplars = append(p.Values, pointdb.Value{H: h.Compact(2)}), d.Exemplars()
	p.finish(d.Attributes(), d.StartTimestamp(), d.Timestamp(), d.Flags())
}

// nativeBuckets converts buckets and reduces their scale by shift. Prometheus's bucket indexes are
// one higher than OTLP's.
func (p *Point) nativeBuckets(b pmetric.ExponentialHistogramDataPointBuckets, shift int32) ([]histogram.Span, []float64) {
	const maxIndex = 1075 << histogram.ExponentialSchemaMax // covers the range of float64
	n := b.BucketCounts().Len()
	if n == 0 {
		return nil, nil
	}
	index := func(i int) int64 { return (int64(b.Offset())+int64(i))>>shift + 1 }
	first, last := index(0), index(n-1)
	if first < -maxIndex || last > maxIndex {
		p.Invalid = true
		return nil, nil
	}
	counts := make([]float64, last-first+1)
	for i, c := range b.BucketCounts().All() {
		counts[index(i)-first] += float64(c)
	}
	return []histogram.Span{{Offset: int32(first), Length: uint32(len(counts))}}, counts
}

// Exemplars yields the point's exemplars, each with the index in Values of its series.
func (p *Point) Exemplars(yield func(int, exemplar.Exemplar) bool) {
	if p.metric.Type() == pmetric.MetricTypeSummary {
		return
	}
	for _, e := range p.exemplars.All() {
		out := exemplar.Exemplar{Labels: exemplarLabels(e), Value: e.DoubleValue(), Ts: int64(e.Timestamp() / 1e6)}
		if e.ValueType() == pmetric.ExemplarValueTypeInt {
			out.Value = float64(e.IntValue())
		}
		if out.Ts == 0 {
			out.Ts = int64(p.Time / 1e6)
		}
		if bucket, _ := slices.BinarySearch(p.bounds, out.Value); !yield(bucket, out) {
			return
		}
	}
}

// exemplarLabels returns the trace and span IDs, and the attributes that fit in Prometheus's limit.
func exemplarLabels(e pmetric.Exemplar) labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	size := len("trace_id") + 32 + len("span_id") + 16
	for key, v := range e.FilteredAttributes().All() {
		text := v.AsString()
		if size += len(key) + len(text); size <= exemplar.ExemplarMaxLabelSetLength {
			b.Set(key, text)
		}
	}
	return b.Set("trace_id", e.TraceID().String()).Set("span_id", e.SpanID().String()).Labels()
}
