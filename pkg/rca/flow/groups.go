package flow

import "iter"

// groups is a multimap that iterates in insertion order, which keeps results deterministic. The zero
// value is empty.
type groups[K comparable, V any] struct {
	positions map[K]int
	keys      []K
	values    [][]V
}

// at returns the values of a key for modification. The pointer is valid until a key is added.
func (g *groups[K, V]) at(key K) *[]V {
	i, ok := g.positions[key]
	if !ok {
		if g.positions == nil {
			g.positions = map[K]int{}
		}

		i = len(g.keys)
		g.positions[key] = i
		g.keys = append(g.keys, key)
		g.values = append(g.values, nil)
	}
	return &g.values[i]
}

func (g *groups[K, V]) add(key K, value V) {
	values := g.at(key)
	*values = append(*values, value)
}

func (g *groups[K, V]) get(key K) []V {
	if i, ok := g.positions[key]; ok {
		return g.values[i]
	}
	return nil
}

func (g *groups[K, V]) all() iter.Seq2[K, []V] {
	return func(yield func(K, []V) bool) {
		for i, key := range g.keys {
			if !yield(key, g.values[i]) {
				return
			}
		}
	}
}

func filter[S ~[]T, T any](items S, keep func(T) bool) (kept S) {
	for _, item := range items {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

func sum[T any](items []T, value func(T) float64) (total float64) {
	for _, item := range items {
		total += value(item)
	}
	return total
}

// mostCommon returns the text that most items have, or "" without items.
func mostCommon[T any](items []T, text func(T) string) (common string) {
	counts := map[string]int{}
	for _, item := range items {
		counts[text(item)]++
		if counts[text(item)] > counts[common] {
			common = text(item)
		}
	}
	return common
}
