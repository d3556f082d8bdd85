package translate

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"go.opentelemetry.io/collector/pdata/pcommon"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// zeroThreshold is the width that Prometheus gives the zero bucket of an OTLP histogram.
const zeroThreshold = 1e-128

func (p *Point) addFloat(f float64) { p.Values = append(p.Values, pointdb.Value{F: f}) }

// readHistogram produces the cumulative buckets, the count and, if present, the sum.
func (p *Point) readHistogram(d *metricsv1.HistogramDataPoint) {
	var below uint64
	for i := range min(len(d.GetExplicitBounds()), len(d.GetBucketCounts())) {
		below += d.GetBucketCounts()[i]
		p.addBucket(d.GetExplicitBounds()[i], below)
	}
	p.addBucket(math.Inf(1), d.GetCount())
	p.addFloat(float64(d.GetCount()))
	if d.Sum != nil {
		p.addFloat(d.GetSum())
	}

	p.Invalid = !slices.IsSorted(p.bounds) || math.IsNaN(p.bounds[0])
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
func (p *Point) readSummary(d *metricsv1.SummaryDataPoint) {
	for _, q := range d.GetQuantileValues() {
		p.bounds = append(p.bounds, q.GetQuantile())
		p.addFloat(q.GetValue())
	}
	p.addFloat(float64(d.GetCount()))
	p.addFloat(d.GetSum())
}

func (p *Point) readExponential(d *metricsv1.ExponentialHistogramDataPoint) {
	h := &histogram.FloatHistogram{
		Schema: min(max(d.GetScale(), histogram.ExponentialSchemaMin), histogram.ExponentialSchemaMax),
		Count:  float64(d.GetCount()), Sum: d.GetSum(), ZeroCount: float64(d.GetZeroCount()), ZeroThreshold: zeroThreshold,
	}
	if p.Invalid = d.GetScale() < h.Schema; !p.Invalid {
		h.PositiveSpans, h.PositiveBuckets = p.nativeBuckets(d.GetPositive(), d.GetScale()-h.Schema)
		h.NegativeSpans, h.NegativeBuckets = p.nativeBuckets(d.GetNegative(), d.GetScale()-h.Schema)
	}

	p.Values = append(p.Values, pointdb.Value{H: h.Compact(2)})
}

// nativeBuckets converts buckets and reduces their scale by shift. Prometheus's bucket indexes are
// one higher than OTLP's.
func (p *Point) nativeBuckets(b *metricsv1.ExponentialHistogramDataPoint_Buckets, shift int32) ([]histogram.Span, []float64) {
	const maxIndex = 1075 << histogram.ExponentialSchemaMax // covers the range of float64
	n := len(b.GetBucketCounts())
	if n == 0 {
		return nil, nil
	}

	index := func(i int) int64 { return (int64(b.GetOffset())+int64(i))>>shift + 1 }
	first, last := index(0), index(n-1)
	if first < -maxIndex || last > maxIndex {
		p.Invalid = true
		return nil, nil
	}

	counts := make([]float64, last-first+1)
	for i, c := range b.GetBucketCounts() {
		counts[index(i)-first] += float64(c)
	}
	return []histogram.Span{{Offset: int32(first), Length: uint32(len(counts))}}, counts
}

// Exemplars yields the point's exemplars, each with the index in Values of its series.
func (p *Point) Exemplars(yield func(int, exemplar.Exemplar) bool) {
	for _, e := range p.data.Exemplars {
		out := exemplar.Exemplar{Labels: exemplarLabels(e), Value: e.Number.Float(), Ts: int64(e.Time / 1e6)}
		if out.Ts == 0 {
			out.Ts = int64(p.Time / 1e6)
		}
		if bucket, _ := slices.BinarySearch(p.bounds, out.Value); !yield(bucket, out) {
			return
		}
	}
}

// exemplarLabels returns the trace and span IDs, and the attributes that fit in Prometheus's limit.
func exemplarLabels(e metricdata.Exemplar) labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	size := len("trace_id") + 32 + len("span_id") + 16
	for key, v := range e.Attributes.All {
		value := text(v)
		if size += len(key) + len(value); size <= exemplar.ExemplarMaxLabelSetLength {
			b.Set(string(key), value)
		}
	}
	return b.Set("trace_id", pcommon.TraceID(e.TraceID).String()).Set("span_id", pcommon.SpanID(e.SpanID).String()).Labels()
}
