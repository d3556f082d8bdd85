package meter

import "github.com/triflow/triflow/services/anomaly/internal/delta"

// maxExactInt bounds the integers that a float64 represents exactly.
const maxExactInt = 1 << 53

// impliedPoints avoids storing the points of a gauge twice. While it is active, Stream.points is empty
// and each sample stands for a point with the given start time and number type. It requires that
// more samples than points are retained.
type impliedPoints struct {
	start         int64
	active, isInt bool
}

// insertImplied adds p only as a sample. It returns false if the sample would not determine p.
func (s *Stream) insertImplied(p *Point) bool {
	own := impliedPoints{start: p.Start, active: true, isInt: p.Number.IsInt}
	exact := !p.Gap && !p.NonFinite && -maxExactInt <= p.Number.Int && p.Number.Int <= maxExactInt
	if !s.implied.active || !exact || p.At <= s.head.last || s.head.last != 0 && own != s.implied {
		return false
	}
	s.implied, s.head.last = own, p.At
	s.Series[0].add(Sample{At: p.At, Value: p.Number.Float()})
	s.Stats.add(p)
	return true
}

// storeImplied moves the implied points, if any, to s.points, which is used from then on.
func (s *Stream) storeImplied() {
	if !s.implied.active {
		return
	}
	s.implied.active = false
	samples := s.Series[0].Since(0)
	if evicted := len(samples) - s.capacity; evicted > 0 {
		s.checkpoint.last, samples = samples[evicted-1].At, samples[evicted:]
	}
	for _, x := range samples {
		p := Point{Start: s.implied.start, At: x.At, Number: delta.Number{Double: x.Value}}
		if s.implied.isInt {
			p.Number = delta.Number{Int: int64(x.Value), IsInt: true}
		}
		s.points.push(&p)
	}
}
