package remote

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// emptyCount is sent as the count of an empty histogram. Prometheus 2.42 stores one with a count of
// zero as an integer histogram, and range selectors then return another series' sample in its place.
const emptyCount = 1e-300

// readSamples returns the samples of s in (after, until].
func readSamples(s storage.Series, after, until int64) ([]pointdb.Point, error) {
	it := s.Iterator(nil)
	all := slices.Collect(pointdb.Samples(it, after, until))
	return all, it.Err()
}

// continueTotal returns the samples of a running total in (after, until], shifted as if its value
// at after were from. s must have been selected from pointdb.MaxTotalInterval before after.
func continueTotal(s storage.Series, after, until int64, from pointdb.Value) ([]pointdb.Point, error) {
	all, err := readSamples(s, after-pointdb.MaxTotalInterval, until)
	n := countUntil(all, after)
	if err != nil || n == len(all) {
		return nil, err
	}
	var base pointdb.Value
	if n > 0 {
		base = all[n-1].Value
	} else if base, err = idleTotal(s, after); err != nil {
		return nil, err
	}
	shift(all[n:], base, from)
	return all[n:], nil
}

// idleTotal returns the total at a time that has no recent sample.
func idleTotal(s storage.Series, at int64) (pointdb.Value, error) {
	earlier, err := readSamples(s, -1, at)
	if err != nil {
		return pointdb.Value{}, err
	}
	if len(earlier) > 0 {
		return earlier[len(earlier)-1].Value, nil
	}
	return s.(pointdb.Totaler).InitialTotal(), nil
}

// countUntil returns the number of samples at or before a time.
func countUntil(all []pointdb.Point, at int64) int {
	n, _ := slices.BinarySearchFunc(all, at+1, func(p pointdb.Point, t int64) int { return cmp.Compare(p.Time, t) })
	return n
}

// shift replaces each value v with (v - from) + to. In this order, rounding cannot take a value that
// is at least from below to, which PromQL would treat as a counter reset.
func shift(all []pointdb.Point, from, to pointdb.Value) {
	for i := range all {
		p := &all[i]
		if p.H == nil {
			p.F = (p.F - from.F) + to.F
			continue
		}
		if from.H != nil {
			_, _, _, _ = p.H.Sub(from.H) // fails only for custom buckets
		}
		p.Add(pointdb.Value{H: to.H})
		p.H.Compact(0).CounterResetHint = histogram.UnknownCounterReset
	}
}

// parseSamples converts a series of the query API. Of samples with equal times, it keeps one.
func parseSamples(s *model.SampleStream) []pointdb.Point {
	all := make([]pointdb.Point, 0, len(s.Values)+len(s.Histograms))
	for _, p := range s.Values {
		all = append(all, pointdb.Point{Time: int64(p.Timestamp), Value: pointdb.Value{F: float64(p.Value)}})
	}

	for _, p := range s.Histograms {
		all = append(all, pointdb.Point{Time: int64(p.Timestamp), Value: pointdb.Value{H: parseHistogram(p.Histogram)}})
	}
	unifyZeroThreshold(all)
	slices.SortStableFunc(all, func(a, b pointdb.Point) int { return cmp.Compare(a.Time, b.Time) })
	return slices.CompactFunc(all, func(a, b pointdb.Point) bool { return a.Time == b.Time })
}

// unifyZeroThreshold gives all histograms the same zero bucket. The query API omits its width if it is
// empty, and PromQL treats a narrower one as a counter reset.
func unifyZeroThreshold(all []pointdb.Point) {
	var threshold float64
	for _, p := range all {
		if p.H != nil {
			threshold = max(threshold, p.H.ZeroThreshold)
		}
	}

	for _, p := range all {
		if p.H != nil {
			p.H.ZeroThreshold = threshold
		}
	}
}

// parseHistogram restores an exponential histogram from the bounds of its buckets, which the query
// API lists in ascending order.
func parseHistogram(in *model.SampleHistogram) *histogram.FloatHistogram {
	h := &histogram.FloatHistogram{Schema: histogram.ExponentialSchemaMax, Count: float64(in.Count), Sum: float64(in.Sum)}
	if h.Count == emptyCount {
		h.Count = 0
	}

	add := func(spans *[]histogram.Span, counts *[]float64, previous *int32, lower, upper, count model.FloatString) {
		logUpper := math.Log2(float64(upper))
		h.Schema = int32(math.Round(-math.Log2(logUpper - math.Log2(float64(lower)))))
		index := int32(math.Round(math.Ldexp(logUpper, int(h.Schema))))
		*spans, *counts = append(*spans, histogram.Span{Offset: index - *previous - 1, Length: 1}), append(*counts, float64(count))
		*previous = index
	}
	positive, negative := int32(-1), int32(-1)
	for _, b := range in.Buckets {
		if b.Lower > 0 {
			add(&h.PositiveSpans, &h.PositiveBuckets, &positive, b.Lower, b.Upper, b.Count)
		} else if b.Upper >= 0 {
			h.ZeroThreshold, h.ZeroCount = float64(b.Upper), float64(b.Count)
		}
	}

	for _, b := range slices.Backward(in.Buckets) {
		if b.Upper < 0 {
			add(&h.NegativeSpans, &h.NegativeBuckets, &negative, -b.Upper, -b.Lower, b.Count)
		}
	}
	return h.Compact(0)
}
