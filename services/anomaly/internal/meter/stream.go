package meter

import (
	"cmp"
	"math"
	"slices"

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

func (s *Stats) add(p *Point) {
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

// Stream is one metric of one resource with one set of attributes. Callers may modify only State.
// Its methods are not safe for concurrent use.
type Stream struct {
	Identity
	// ID is a hash of everything that identifies the stream within its tenant. It is stable over
	// restarts. PeerID is the same without the resource and scope.
	ID, PeerID uint64
	Resource   *Resource
	// Order is the creation sequence number.
	Order  uint64
	Series []Series
	Stats  Stats
	// State is for the caller's data about the stream.
	State any

	attributes  string // see packAttributes
	received    int64
	changedFrom int64      // time of the earliest point added by the current request, or 0
	points      pointStack // may exceed capacity until evict is called
	implied     impliedPoints
	capacity    int
	checkpoint  converter // before points
	head        converter // after points
}

// Labels returns a new map with the labels of the resource and the point attributes.
func (s *Stream) Labels() map[string]string { return s.Resource.labelsOf(s.attributes) }

// LastAt returns the time of the newest point in Unix nanoseconds.
func (s *Stream) LastAt() int64 { return s.head.last }

// Received returns when the last point was received, in Unix nanoseconds.
func (s *Stream) Received() int64 { return s.received }

// Points returns a copy of the latest points, by time and then start time.
func (s *Stream) Points() []Point {
	s.evict()
	points, c := s.points.appendAll(nil), s.checkpoint.clone()
	for i := range points {
		c.convert(&s.Identity, &points[i], nil)
	}
	return points
}

// LastEvicted returns the time of the newest point that was removed from Points, or 0.
func (s *Stream) LastEvicted() int64 {
	s.evict()
	return s.checkpoint.last
}

// Quantile estimates the q-quantile of all observations so far, including the first cumulative
// point, in the metric's unit. It returns false if there are no buckets or observations.
func (s *Stream) Quantile(q float64) (float64, bool) {
	if s.head.distributions == nil {
		return 0, false
	}
	return s.head.distributions.all.Quantile(q)
}

// insert adds a point, or returns the reason for ignoring it.
func (s *Stream) insert(p *Point) Reason {
	if s.insertImplied(p) {
		return ""
	}
	s.storeImplied()
	if s.points.precedes(p) {
		s.push(p)
	} else if reason := s.insertOutOfOrder(*p); reason != "" {
		return reason
	}
	s.Stats.add(p)
	s.Stats.Resets = s.head.resets
	if s.points.records.overflows(s.capacity) {
		s.evict()
	}
	return ""
}

func (s *Stream) push(p *Point) {
	s.points.push(p)
	s.head.convert(&s.Identity, p, s.Series)
}

// insertOutOfOrder converts the retained points again, unless p is ignored.
func (s *Stream) insertOutOfOrder(p Point) Reason {
	s.evict()
	older := s.points
	for !older.precedes(&p) {
		if byTime(older.pop(), p) == 0 {
			s.Stats.Duplicates++
			return Duplicate
		}
	}
	if older.records.len == 0 && p.At <= s.checkpoint.last {
		s.Stats.Late++
		return Late
	}
	points := slices.Insert(s.points.appendAll(nil), older.records.len, p)
	s.points, s.head = pointStack{}, s.checkpoint.clone()
	for i := range s.Series {
		s.Series[i].removeAfter(s.checkpoint.last)
	}
	for i := range points {
		s.push(&points[i])
	}
	return ""
}

// evict advances the checkpoint past the points that exceed the capacity.
func (s *Stream) evict() {
	s.storeImplied()
	for _, p := range s.points.evict(make([]Point, 0, 32), s.capacity) {
		s.checkpoint.convert(&s.Identity, &p, nil)
	}
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
