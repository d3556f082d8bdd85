package convert

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
)

func histogramData(temporality metricsv1.AggregationTemporality, points ...*metricsv1.HistogramDataPoint) *metricsv1.Metric_Histogram {
	return &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{AggregationTemporality: temporality, DataPoints: points}}
}

func exponentialData(temporality metricsv1.AggregationTemporality, points ...*metricsv1.ExponentialHistogramDataPoint) *metricsv1.Metric_ExponentialHistogram {
	return &metricsv1.Metric_ExponentialHistogram{
		ExponentialHistogram: &metricsv1.ExponentialHistogram{AggregationTemporality: temporality, DataPoints: points},
	}
}

func summaryData(points ...*metricsv1.SummaryDataPoint) *metricsv1.Metric_Summary {
	return &metricsv1.Metric_Summary{Summary: &metricsv1.Summary{DataPoints: points}}
}

func sortedByKey(values []keyedValue) []keyedValue {
	return slices.SortedFunc(slices.Values(values), func(a, b keyedValue) int { return cmp.Compare(a.key, b.key) })
}

// histogram converts a classic histogram. Like histogram_quantile, it repairs counts that decrease
// from one bucket to the next.
func (p *point) histogram() *metricsv1.HistogramDataPoint {
	out := &metricsv1.HistogramDataPoint{Sum: p.sum}

	var bounded uint64
	for _, b := range sortedByKey(p.buckets) {
		out.Count = max(out.Count, uint64(b.value))
		if !math.IsInf(b.key, 1) {
			out.ExplicitBounds = append(out.ExplicitBounds, b.key)
			out.BucketCounts = append(out.BucketCounts, out.Count-bounded)
			bounded = out.Count
		}
	}
	if p.count != nil {
		out.Count = max(out.Count, uint64(*p.count))
	}

	out.BucketCounts = append(out.BucketCounts, out.Count-bounded)
	return out
}

// exponentialHistogram converts a native histogram. It returns false for negative or custom buckets.
func exponentialHistogram(h *model.SampleHistogram) (*metricsv1.ExponentialHistogramDataPoint, bool) {
	const maxScale, maxBuckets = 8, 1 << 14

	positive := new(metricsv1.ExponentialHistogramDataPoint_Buckets)
	out := &metricsv1.ExponentialHistogramDataPoint{Count: uint64(h.Count), Sum: new(float64(h.Sum)), Scale: maxScale, Positive: positive}

	for _, b := range h.Buckets {
		if b == nil {
			return nil, false
		}
		if b.Lower == -b.Upper {
			out.ZeroCount = uint64(b.Count)
			continue
		}

		// Bucket i covers (base^i, base^(i+1)], where base is 2^(2^-scale).
		width := math.Log2(float64(b.Upper / b.Lower))
		scale, hasScale := nearestInteger(-math.Log2(width))
		index, hasIndex := nearestInteger(math.Log2(float64(b.Lower)) / width)
		if positive.BucketCounts == nil {
			out.Scale = scale
			positive.Offset = index
		}

		position := int(index) - int(positive.Offset)
		isExponential := hasScale && hasIndex && scale == out.Scale
		if !isExponential || position < len(positive.BucketCounts) || position >= maxBuckets {
			return nil, false
		}

		gap := make([]uint64, position-len(positive.BucketCounts))
		positive.BucketCounts = append(positive.BucketCounts, gap...)
		positive.BucketCounts = append(positive.BucketCounts, uint64(b.Count))
	}
	return out, true
}

// nearestInteger rounds x and reports whether it was an integer except for rounding errors.
func nearestInteger(x float64) (int32, bool) {
	return int32(math.Round(x)), math.Abs(x-math.Round(x)) < 1e-6
}
