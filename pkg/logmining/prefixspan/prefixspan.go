// Package prefixspan mines frequent sequential patterns with PrefixSpan (Pei et al. 2004), and
// closed patterns with the extension checks of BIDE (Wang and Han 2004).
//
// A pattern is a subsequence, with gaps allowed. Its support is the number of sequences that
// contain it at least once.
package prefixspan

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
)

// Options selects the patterns to mine. A zero maximum means no limit.
type Options struct {
	// MinSupport is a number of sequences, at least 1.
	MinSupport int
	// MaxLength limits the items of a pattern.
	MaxLength int
	// Closed omits a pattern if a longer one within MaxLength contains it and has equal support.
	Closed bool
	// MaxPatterns limits the result to the first patterns in result order.
	MaxPatterns int
	// MaxWork approximately limits the items visited, which can be exponential in MaxLength.
	MaxWork int
	// Examples is the number of supporting sequences to return per pattern.
	Examples int
}

// Pattern is a frequent subsequence.
type Pattern[T any] struct {
	Items   []T
	Support int
	// Examples holds the indexes of the first sequences that contain the pattern.
	Examples []int
}

// Result holds patterns ordered by descending support, descending length and then items.
type Result[T any] struct {
	Patterns []Pattern[T]
	// Truncated reports that MaxPatterns or MaxWork was exceeded. Supports are exact regardless.
	Truncated bool
}

// Mine returns the frequent patterns of sequences, which it neither modifies nor retains. It
// returns an error if an option is out of range or ctx is canceled.
func Mine[T cmp.Ordered](ctx context.Context, sequences [][]T, o Options) (Result[T], error) {
	if o.MinSupport < 1 {
		return Result[T]{}, fmt.Errorf("MinSupport must be at least 1, got %d", o.MinSupport)
	}
	if n := min(o.MaxLength, o.MaxPatterns, o.MaxWork, o.Examples); n < 0 {
		return Result[T]{}, fmt.Errorf("MaxLength, MaxPatterns, MaxWork and Examples must be at least 0, got %d", n)
	}

	o.MaxLength = cmp.Or(o.MaxLength, math.MaxInt)
	o.MaxPatterns = cmp.Or(o.MaxPatterns, math.MaxInt)
	o.MaxWork = cmp.Or(o.MaxWork, math.MaxInt)
	alphabet, db := encode(sequences, o.MinSupport)
	m := miner[T]{Options: o, alphabet: alphabet, counts: make([]count, len(alphabet))}
	if err := m.grow(ctx, nil, db, 0); err != nil {
		return Result[T]{}, err
	}
	m.trim()
	return m.result, nil
}

type miner[T cmp.Ordered] struct {
	Options
	alphabet []T
	counts   []count // by item; zero between calls to extensions
	work     int
	result   Result[T]
}

// count is the support of an item in a projection.
type count struct {
	item, support int
	last          *sequence // the last sequence counted
}

// grow emits prefix and all patterns that start with it. db is the projection of prefix.
func (m *miner[T]) grow(ctx context.Context, prefix []int, db projection, support int) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	if len(prefix) == m.MaxLength {
		m.emit(prefix, db, support)
		return nil
	}

	// BackScan pruning applies only if no pattern reaches MaxLength, where all count as closed.
	if m.Closed && db.supportOfLength(m.MaxLength-len(prefix)) < m.MinSupport && m.canInsert(prefix, db, endOfFirstMatch) {
		return nil
	}

	next := m.extensions(db)
	canAppend := len(next) > 0 && next[0].support == support
	if len(prefix) > 0 {
		isSubsumed := m.Closed && (canAppend || m.canInsert(prefix, db, endOfSequence))
		if !isSubsumed {
			m.emit(prefix, db, support)
		}
	}

	size := db.size()
	for _, c := range next {
		if c.support < m.MinSupport { // raised by trim
			break
		}

		if m.work += size; m.work > m.MaxWork {
			m.result.Truncated = true
			break
		}

		if err := m.grow(ctx, append(prefix, c.item), db.project(c.item), c.support); err != nil {
			return err
		}
	}

	return nil
}

// extensions returns the frequent items of db by descending support.
func (m *miner[T]) extensions(db projection) (frequent []count) {
	var seen []int
	for _, s := range db {
		for _, item := range s.items[s.offset:] {
			c := &m.counts[item]
			if c.last == nil {
				seen = append(seen, item)
			}
			if c.last != s.sequence {
				*c = count{item, c.support + len(s.indexes), s.sequence}
			}
		}
	}

	for _, item := range seen {
		if c := m.counts[item]; c.support >= m.MinSupport {
			frequent = append(frequent, c)
		}

		m.counts[item] = count{}
	}
	slices.SortStableFunc(frequent, func(a, b count) int { return b.support - a.support })
	return frequent
}

// emit copies prefix, because sibling patterns share its backing array.
func (m *miner[T]) emit(prefix []int, db projection, support int) {
	const overhead = 200 // cost of allocating and sorting a pattern, in items visited
	m.work += overhead + len(prefix)
	p := Pattern[T]{Items: make([]T, len(prefix)), Support: support, Examples: db.firstIndexes(m.Examples)}

	for i, item := range prefix {
		p.Items[i] = m.alphabet[item]
	}

	m.result.Patterns = append(m.result.Patterns, p)
	if len(m.result.Patterns)/2 >= m.MaxPatterns {
		m.trim()
	}
}

// trim sorts the result, applies MaxPatterns and raises MinSupport to the lowest support kept.
func (m *miner[T]) trim() {
	all := m.result.Patterns
	slices.SortFunc(all, m.comparePatterns)
	if len(all) > m.MaxPatterns {
		m.result = Result[T]{Patterns: all[:m.MaxPatterns], Truncated: true}
		m.MinSupport = all[m.MaxPatterns-1].Support
	}
}

// comparePatterns orders patterns by descending support, then by descending length, then by items.
func (*miner[T]) comparePatterns(a, b Pattern[T]) int {
	if a.Support != b.Support {
		return b.Support - a.Support
	}
	if len(a.Items) != len(b.Items) {
		return len(b.Items) - len(a.Items)
	}
	return slices.Compare(a.Items, b.Items)
}
