package meter

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/fairshare"
	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// Point is a raw point of a stream. Times are in Unix nanoseconds.
type Point struct {
	Start, At               int64
	Number                  delta.Number // gauges and sums
	*histogram.Distribution              // other types, unless Gap is set
	// The increase since the previous point, or a delta point's own value. Sums use DeltaSum.
	DeltaCount  uint64
	DeltaSum    float64
	HasDelta    bool
	HasDeltaSum bool
	Gap         bool // no recorded value
	NonFinite   bool // the value or sum is NaN or infinite
	First       bool // first cumulative point, so the delta is unknown
	Reset       bool // the cumulative value was reset
}

func byTime(a, b Point) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Start, b.Start)) }

// Stats summarizes all points received for a stream.
type Stats struct {
	Finite, NonFinite, Gaps uint64
	Resets                  uint64
	Duplicates              uint64
	Late                    uint64  // older than all retained points
	Mean                    float64 // mean of the finite gauge or sum values
}

func (s *Stats) add(p Point) {
	switch {
	case p.Gap:
		s.Gaps++
	case p.NonFinite:
		s.NonFinite++
	default:
		s.Finite++
		n := float64(s.Finite)
		s.Mean += p.Number.Float()/n - s.Mean/n // divide first to avoid overflow
	}
}

// Sample is a finite value of a Series.
type Sample struct {
	At     int64 // Unix ns
	Value  float64
	Weight float64 // number of observations, or 0 if unknown
}

// Series is a time series computed from a stream.
type Series struct {
	Name    string
	Kind    detect.Kind
	Samples []Sample // oldest first
}

// Since returns the samples from the given time on.
func (s *Series) Since(at int64) []Sample {
	i, _ := slices.BinarySearchFunc(s.Samples, at, func(x Sample, at int64) int { return cmp.Compare(x.At, at) })
	return s.Samples[i:]
}

// Stream is one metric of one resource with one set of attributes. Callers must not modify it.
type Stream struct {
	Identity
	// ID is a hash of everything that identifies the stream within its tenant.
	ID       uint64
	Resource *Resource
	Labels   map[string]string
	// Order is the creation sequence number.
	Order  uint64
	Points []Point // the latest ones, by time and then start time
	Series []Series
	Stats  Stats

	pool       *fairshare.Pool
	received   int64     // receive time of the last point
	checkpoint converter // before Points[0]
	head       converter // after all Points
}

// Evaluated returns the series that is checked for anomalies, or nil.
func (s *Stream) Evaluated() *Series {
	if last := &s.Series[len(s.Series)-1]; last.Kind != detect.DisplayOnly {
		return last
	}
	return nil
}

// LastEvicted returns the time of the newest point that was removed from Points, or 0.
func (s *Stream) LastEvicted() int64 { return s.checkpoint.last }

// Quantile estimates the q-quantile of all observations so far, including the first cumulative
// point, in the metric's unit. It returns false if there are no buckets or observations.
func (s *Stream) Quantile(q float64) (float64, bool) { return s.head.all.Quantile(q) }

// insert adds a point, or returns the reason for ignoring it. After an out-of-order point, the
// retained points are converted again.
func (s *Stream) insert(p Point, capacity int) Reason {
	i, known := slices.BinarySearchFunc(s.Points, p, byTime)
	switch {
	case known:
		s.Stats.Duplicates++
		return Duplicate
	case i == 0 && p.At <= s.checkpoint.last:
		s.Stats.Late++
		return Late
	}
	s.Stats.add(p)
	if s.Points = slices.Insert(s.Points, i, p); i < len(s.Points)-1 {
		s.rewind()
		i = 0
	}
	for ; i < len(s.Points); i++ {
		s.head.convert(s.Identity, &s.Points[i], s.Series)
	}
	s.Stats.Resets = s.head.resets
	if len(s.Points) > capacity {
		s.checkpoint.convert(s.Identity, &s.Points[0], nil)
		s.Points = slices.Delete(s.Points, 0, 1)
	}
	return ""
}

func (s *Stream) rewind() {
	s.head = s.checkpoint.clone()
	for i := range s.Series {
		series := &s.Series[i]
		series.Samples = series.Samples[:len(series.Samples)-len(series.Since(s.checkpoint.last+1))]
	}
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
