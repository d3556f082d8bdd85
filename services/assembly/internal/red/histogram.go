package red

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
)

const (
	// histogramScale has 16 buckets per power of two, for a quantile error of at most 2.2%.
	histogramScale = 4
	// maxBuckets limits the size of an exported histogram.
	maxBuckets = 160

	// A Sketch clamps durations to between 0.5 µs and 39 h, which bounds its size.
	sketchMin, sketchMax = 1 << 9, 1 << 47
	sketchBuckets        = (47-9)<<histogramScale + 1
)

// Histogram is a cumulative duration histogram with the metadata needed for OTLP export. It lowers
// its scale to stay within 160 buckets. The zero value is empty.
type Histogram struct {
	exphist.Histogram[uint64]
	StartTime uint64 // start time in Unix ns
	Count     uint64
	Sum       uint64 // ns
	// Exemplar is the slowest kept span since the last collection, or zero.
	Exemplar Exemplar
}

// Exemplar links a histogram to one span.
type Exemplar struct {
	Trace id.Trace
	Span  id.Span
	// Duration is in nanoseconds and End in Unix nanoseconds.
	Duration, End uint64
}

// Add records a duration in nanoseconds.
func (h *Histogram) Add(ns uint64) {
	if h.Count == 0 {
		h.Scale = histogramScale
	}
	h.Count++
	h.Sum += ns
	h.Histogram.Add(ns, 1)
	for len(h.Buckets) > maxBuckets {
		h.Downscale()
	}
}

// CountUpTo returns the number of durations of at most 2^exponent seconds.
func (h *Histogram) CountUpTo(exponent int) uint64 {
	n := h.Zero
	for i, c := range h.Buckets {
		if h.First+i < exponent<<h.Scale {
			n += c
		}
	}
	return n
}

// collect returns a copy of h and clears the exemplar.
func (h *Histogram) collect() Histogram {
	out := *h
	out.Buckets = slices.Clone(h.Buckets)
	h.Exemplar = Exemplar{}
	return out
}

// offerExemplar keeps e if it is the slowest exemplar so far.
func (h *Histogram) offerExemplar(e Exemplar) {
	if h.Exemplar.Trace.IsZero() || e.Duration > h.Exemplar.Duration {
		h.Exemplar = e
	}
}

// Sketch is a fixed-scale duration histogram for windowed quantiles. The zero value is empty.
type Sketch struct{ counts exphist.Histogram[uint32] }

// SketchFromBuckets is the inverse of Buckets. It takes ownership of counts and reports whether the
// buckets are in range.
func SketchFromBuckets(first uint32, counts []uint32) (s Sketch, ok bool) {
	if uint64(first)+uint64(len(counts)) > sketchBuckets {
		return s, false
	}
	return Sketch{exphist.Histogram[uint32]{Scale: histogramScale, First: int(first) + exphist.Index(sketchMin, histogramScale), Buckets: counts}}, true
}

// Buckets returns the form of s that is sent to peers. The counts alias s.
func (s *Sketch) Buckets() (first uint32, counts []uint32) {
	return uint32(s.counts.First - exphist.Index(sketchMin, histogramScale)), s.counts.Buckets
}

// Add records a duration in nanoseconds.
func (s *Sketch) Add(ns uint64) {
	s.counts.Scale = histogramScale
	s.counts.Add(min(max(ns, sketchMin), sketchMax), 1)
}

// Merge adds the counts of t.
func (s *Sketch) Merge(t *Sketch) { s.counts.Merge(&t.counts) }

// Count returns the number of recorded durations.
func (s *Sketch) Count() (total uint64) {
	for _, n := range s.counts.Buckets {
		total += uint64(n)
	}
	return total
}

// Quantile estimates the q-quantile in nanoseconds. It returns false if s is empty.
func (s *Sketch) Quantile(q float64) (float64, bool) {
	n := float64(s.Count())
	return s.counts.AtRank(math.Floor(q*(n-1)) + 1), n > 0
}

func (s *Sketch) reset() { s.counts.Buckets = s.counts.Buckets[:0] }
