package critical

import (
	"cmp"
	"slices"
)

// Share is the critical path time of one group of spans.
type Share[K comparable] struct {
	Key         K
	Nanoseconds uint64
	// Fraction is relative to the entire path, including gaps.
	Fraction float64
}

// Shares sums the path by group, largest first, with ties in order of appearance. It omits gaps.
func Shares[K comparable](p Path, group func(span int32) K) []Share[K] {
	index := make(map[K]int)
	var shares []Share[K]
	var total uint64
	for _, s := range p.Segments {
		total += s.End - s.Start
		if s.Span < 0 {
			continue
		}

		key := group(s.Span)
		i, ok := index[key]
		if !ok {
			i = len(shares)
			index[key] = i
			shares = append(shares, Share[K]{Key: key})
		}

		shares[i].Nanoseconds += s.End - s.Start
	}

	for i := range shares {
		shares[i].Fraction = float64(shares[i].Nanoseconds) / float64(total)
	}
	slices.SortStableFunc(shares, func(x, y Share[K]) int { return cmp.Compare(y.Nanoseconds, x.Nanoseconds) })
	return shares
}
