package pipeline

import (
	"math"
	"slices"

	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/stats/exphist"
)

const (
	// maxBuckets is the SDK default limit per range. An input with more buckets raises it.
	maxBuckets = 160
	// maxScale is the largest accepted absolute scale.
	maxScale = 40
)

// histogram is an explicit or exponential histogram point.
type histogram interface {
	Count() uint64
	SetCount(uint64)
	Sum() float64
	Min() float64
	Max() float64
	HasSum() bool
	HasMin() bool
	HasMax() bool
	SetSum(float64)
	SetMin(float64)
	SetMax(float64)
	RemoveSum()
	RemoveMin()
	RemoveMax()
}

// addTotals merges the count, and the sum, minimum and maximum if both points have them. It returns
// false and changes nothing if the count would overflow.
func addTotals(dst, src histogram) bool {
	if dst.Count() > math.MaxUint64-src.Count() {
		return false
	}
	dst.SetCount(dst.Count() + src.Count())

	update := func(known bool, value float64, set func(float64), remove func()) {
		if known {
			set(value)
		} else {
			remove()
		}
	}
	update(dst.HasSum() && src.HasSum(), dst.Sum()+src.Sum(), dst.SetSum, dst.RemoveSum)
	update(dst.HasMin() && src.HasMin(), min(dst.Min(), src.Min()), dst.SetMin, dst.RemoveMin)
	update(dst.HasMax() && src.HasMax(), max(dst.Max(), src.Max()), dst.SetMax, dst.RemoveMax)
	return true
}

// sumsTo reports whether counts add up to total without overflow.
func sumsTo(total uint64, counts []uint64) bool {
	for _, n := range counts {
		if n > total {
			return false
		}

		total -= n
	}
	return total == 0
}

func validHistogram(p pmetric.HistogramDataPoint) bool {
	bounds := p.ExplicitBounds().AsRaw()
	for i, bound := range bounds {
		isOutOfOrder := i > 0 && bounds[i-1] >= bound
		if math.IsNaN(bound) || isOutOfOrder {
			return false
		}
	}

	counts := p.BucketCounts().AsRaw()
	if len(counts) == 0 && len(bounds) == 0 {
		return true
	}
	return len(counts) == len(bounds)+1 && sumsTo(p.Count(), counts)
}

// addHistogram merges consistent points, keeping only their common bounds.
func addHistogram(dst, src pmetric.HistogramDataPoint) bool {
	if !validHistogram(dst) || !validHistogram(src) || !addTotals(dst, src) {
		return false
	}

	srcBounds := src.ExplicitBounds().AsRaw()
	dstBounds := dst.ExplicitBounds().AsRaw()
	bounds := dstBounds[:0]
	for _, bound := range dstBounds {
		if _, common := slices.BinarySearch(srcBounds, bound); common {
			bounds = append(bounds, bound)
		}
	}

	counts := make([]uint64, len(bounds)+1)
	for _, p := range []pmetric.HistogramDataPoint{dst, src} {
		for i, n := range p.BucketCounts().All() {
			bucket := len(bounds)
			if i < p.ExplicitBounds().Len() {
				bucket, _ = slices.BinarySearch(bounds, p.ExplicitBounds().At(i))
			}

			counts[bucket] += n
		}
	}
	if dst.BucketCounts().Len() == 0 || src.BucketCounts().Len() == 0 {
		counts = nil
	}

	dst.ExplicitBounds().FromRaw(bounds)
	dst.BucketCounts().FromRaw(counts)
	return true
}

func validExponential(p pmetric.ExponentialHistogramDataPoint) bool {
	counts := slices.Concat(p.Positive().BucketCounts().AsRaw(), p.Negative().BucketCounts().AsRaw(), []uint64{p.ZeroCount()})
	highest := int(max(p.Positive().Offset(), p.Negative().Offset())) + len(counts)
	validScale := p.Scale() >= -maxScale && p.Scale() <= maxScale
	validIndexes := highest <= math.MaxInt32
	validThreshold := p.ZeroThreshold() >= 0 && !math.IsInf(p.ZeroThreshold(), 0)
	if !validScale || !validIndexes || !validThreshold {
		return false
	}
	return sumsTo(p.Count(), counts)
}

// addExponential merges consistent points at the coarsest scale (OpenTelemetry metrics data model,
// "Exponential Scale"). The wider zero bucket absorbs the buckets that it overlaps.
func addExponential(dst, src pmetric.ExponentialHistogramDataPoint) bool {
	if !validExponential(dst) || !validExponential(src) || !addTotals(dst, src) {
		return false
	}

	scale := int(min(dst.Scale(), src.Scale()))
	positive := mergeRanges(rangeOf(dst.Positive(), dst.Scale(), scale), rangeOf(src.Positive(), src.Scale(), scale))
	negative := mergeRanges(rangeOf(dst.Negative(), dst.Scale(), scale), rangeOf(src.Negative(), src.Scale(), scale))
	scale = min(positive.Scale, negative.Scale)
	widens := dst.ZeroThreshold() != src.ZeroThreshold()
	threshold := max(dst.ZeroThreshold(), src.ZeroThreshold())
	dst.SetScale(int32(scale))
	dst.SetZeroCount(dst.ZeroCount() + src.ZeroCount())
	dst.SetZeroThreshold(threshold)

	store := func(h *bucketRange, to pmetric.ExponentialHistogramDataPointBuckets) {
		for h.Scale > scale {
			h.Downscale()
		}

		bound := func(index int) float64 { return min(math.Exp2(math.Ldexp(float64(index), -scale)), math.MaxFloat64) }

		// Drop the leading buckets that are empty or overlap the widened zero bucket.
		for len(h.Buckets) > 0 {
			overlapsZeroBucket := widens && bound(h.First) < threshold
			if h.Buckets[0] != 0 && !overlapsZeroBucket {
				break
			}
			if h.Buckets[0] > 0 {
				dst.SetZeroCount(dst.ZeroCount() + h.Buckets[0])
				dst.SetZeroThreshold(max(dst.ZeroThreshold(), bound(h.First+1)))
			}

			h.Buckets = h.Buckets[1:]
			h.First++
		}

		if len(h.Buckets) == 0 {
			h.First = 0
		}
		to.SetOffset(int32(h.First))
		to.BucketCounts().FromRaw(h.Buckets)
	}
	store(positive, dst.Positive())
	store(negative, dst.Negative())
	return true
}

// bucketRange is the positive or negative range of an exponential histogram.
type bucketRange = exphist.Histogram[uint64]

// rangeOf converts buckets from one scale to a coarser one, without empty buckets at the ends.
func rangeOf(buckets pmetric.ExponentialHistogramDataPointBuckets, from int32, to int) *bucketRange {
	h := &bucketRange{Scale: to}
	for i, n := range buckets.BucketCounts().All() {
		if n > 0 {
			h.AddBucket((int(buckets.Offset())+i)>>(int(from)-to), n)
		}
	}
	return h
}

// mergeRanges adds b to a, lowering their common scale until the result fits the bucket limit.
func mergeRanges(a, b *bucketRange) *bucketRange {
	limit := max(maxBuckets, len(a.Buckets), len(b.Buckets))
	for len(a.Buckets) > 0 && len(b.Buckets) > 0 && max(a.First+len(a.Buckets), b.First+len(b.Buckets))-min(a.First, b.First) > limit {
		a.Downscale()
		b.Downscale()
	}
	a.Merge(b)
	return a
}
