package meter

import (
	"math"
	"slices"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// Flags of the record of a point.
const (
	flagInt = 1 << iota
	flagGap
	flagNonFinite
	flagDistribution
)

// pointStack holds raw points, without the fields that a converter sets. As with history, popping
// from a copy does not affect the original.
type pointStack struct {
	records       history
	distributions []*histogram.Distribution // of the records with flagDistribution
}

func (s *pointStack) push(p *Point) {
	r := record{at: p.At, value: math.Float64bits(p.Number.Double), extra: uint64(p.Start)}
	switch {
	case p.Gap:
		r.flags = flagGap
	case p.Number.IsInt:
		r.flags, r.value = flagInt, uint64(p.Number.Int)
	case p.Distribution != nil:
		r.flags, s.distributions = flagDistribution, append(s.distributions, p.Distribution)
	}
	if p.NonFinite {
		r.flags |= flagNonFinite
	}
	s.records.push(r)
}

func (s *pointStack) pop() Point {
	r := s.records.pop()
	p := Point{
		At: r.at, Start: int64(r.extra), Number: numberFromBits(r.value, r.flags&flagInt != 0),
		Gap: r.flags&flagGap != 0, NonFinite: r.flags&flagNonFinite != 0,
	}
	if last := len(s.distributions) - 1; r.flags&flagDistribution != 0 {
		p.Distribution, s.distributions = s.distributions[last], s.distributions[:last]
	}
	return p
}

// precedes reports whether all points sort before p.
func (s *pointStack) precedes(p *Point) bool {
	top := s.records.top
	return s.records.len == 0 || top.at < p.At || top.at == p.At && int64(top.extra) < p.Start
}

// appendAll appends the points to dst, oldest first.
func (s *pointStack) appendAll(dst []Point) []Point {
	first := len(dst)
	dst = slices.Grow(dst, s.records.len)
	for rest := *s; rest.records.len > 0; {
		dst = append(dst, rest.pop())
	}
	slices.Reverse(dst[first:])
	return dst
}

// evict removes all but the newest n points and appends them to dst, oldest first.
func (s *pointStack) evict(dst []Point, n int) []Point {
	if s.records.len <= n {
		return dst
	}
	older := *s
	for range n {
		older.pop()
	}
	dst = older.appendAll(dst)
	s.records.keep(n)
	s.distributions = slices.Delete(s.distributions, 0, len(older.distributions))
	return dst
}

func numberFromBits(bits uint64, isInt bool) delta.Number {
	if isInt {
		return delta.Number{Int: int64(bits), IsInt: true}
	}
	return delta.Number{Double: math.Float64frombits(bits)}
}
