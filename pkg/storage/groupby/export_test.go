package groupby

import "iter"

// Durations yields the number and weight of each non-empty duration bucket in ascending order.
func (g *Group) Durations() iter.Seq2[int, float64] {
	return func(yield func(int, float64) bool) {
		if g.durations.Zero > 0 && !yield(0, g.durations.Zero) {
			return
		}

		for i, w := range g.durations.Buckets {
			if w > 0 && !yield(g.durations.First+i+bucketOffset, w) {
				return
			}
		}
	}
}
