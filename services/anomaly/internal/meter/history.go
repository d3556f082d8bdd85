package meter

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
)

// Point is a raw point of a stream. Times are in Unix nanoseconds.
type Point struct {
	Start, At int64
	Number    delta.Number // gauges and sums
	Count     uint64       // distributions
	Sum       float64      // distributions, if HasSum
	// The increase since the previous point, or a delta point's own value. Sums use DeltaSum.
	DeltaCount  uint64
	DeltaSum    float64
	HasSum      bool
	HasDelta    bool
	HasDeltaSum bool
	Gap         bool // no recorded value
	NonFinite   bool // the value or sum is NaN or infinite
	First       bool // first cumulative point, so the delta is unknown
	Reset       bool // the cumulative value was reset
}

// Stats summarizes all points received for a stream.
type Stats struct {
	Finite, NonFinite, Gaps uint64
	Resets                  uint64
	Duplicates              uint64
	Late                    uint64  // too old to deduplicate or to convert to a delta
	Mean                    float64 // mean of the finite gauge or sum values
}

// history holds the latest points, sorted by time and then start time.
type history struct {
	Points   []Point
	Stats    Stats
	capacity int
}

// admit reports whether p is new, based on its timestamps, and counts it otherwise.
func (h *history) admit(p Point) bool {
	_, known := slices.BinarySearchFunc(h.Points, p, byTime)
	switch {
	case known:
		h.Stats.Duplicates++
	case len(h.Points) == h.capacity && byTime(p, h.Points[0]) < 0:
		h.Stats.Late++
	default:
		return true
	}
	return false
}

// insert adds an admitted point, evicting the oldest if full.
func (h *history) insert(p Point) {
	h.count(p)
	at, _ := slices.BinarySearchFunc(h.Points, p, byTime)
	if len(h.Points) == h.capacity {
		copy(h.Points, h.Points[1:at])
		h.Points[at-1] = p
		return
	}
	h.Points = slices.Insert(h.Points, at, p)
}

func (h *history) count(p Point) {
	f := &h.Stats
	if p.Reset {
		f.Resets++
	}
	switch {
	case p.Gap:
		f.Gaps++
	case p.NonFinite:
		f.NonFinite++
	default:
		f.Finite++
		n := float64(f.Finite)
		f.Mean += p.Number.Float()/n - f.Mean/n // divide first to avoid overflow
	}
}

// last returns the time of the latest point, or 0.
func (h *history) last() int64 {
	if len(h.Points) == 0 {
		return 0
	}
	return h.Points[len(h.Points)-1].At
}

// before returns the time of the latest point before at, or 0.
func (h *history) before(at int64) int64 {
	i, _ := slices.BinarySearchFunc(h.Points, at, func(p Point, at int64) int { return cmp.Compare(p.At, at) })
	if i == 0 {
		return 0
	}
	return h.Points[i-1].At
}

func byTime(a, b Point) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Start, b.Start)) }
