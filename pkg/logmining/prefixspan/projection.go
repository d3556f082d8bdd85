package prefixspan

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// sequence represents all input sequences that have the same frequent items.
type sequence struct {
	items   []int // indexes into the alphabet
	indexes []int // positions in the input, ascending
}

// suffix is the part of a sequence after the first match of a prefix.
type suffix struct {
	*sequence
	offset int
}

// projection is a pseudo-projected database, in input order.
type projection []suffix

// encode drops infrequent items, numbers the others and combines equal sequences.
func encode[T cmp.Ordered](sequences [][]T, minSupport int) (alphabet []T, db projection) {
	type tally struct{ support, next int }
	tallies, codes := map[T]tally{}, map[T]int{}
	for i, s := range sequences {
		for _, item := range s {
			if t := tallies[item]; t.next <= i {
				tallies[item] = tally{t.support + 1, i + 1}
				if t.support+1 == minSupport {
					codes[item] = len(alphabet)
					alphabet = append(alphabet, item)
				}
			}
		}
	}

	distinct := map[string]*sequence{}
	var items []int
	var key []byte
	for i, s := range sequences {
		items, key = items[:0], key[:0]
		for _, item := range s {
			if code, ok := codes[item]; ok {
				items, key = append(items, code), binary.AppendUvarint(key, uint64(code))
			}
		}

		d := distinct[string(key)]
		if d == nil {
			d = &sequence{items: slices.Clone(items)}
			distinct[string(key)], db = d, append(db, suffix{sequence: d})
		}

		d.indexes = append(d.indexes, i)
	}
	return alphabet, db
}

func (db projection) project(item int) (next projection) {
	for _, s := range db {
		if i := slices.Index(s.items[s.offset:], item); i >= 0 {
			next = append(next, suffix{s.sequence, s.offset + i + 1})
		}
	}
	return next
}

// size returns the total length of the suffixes.
func (db projection) size() (items int) {
	for _, s := range db {
		items += len(s.items) - s.offset
	}
	return items
}

// supportOfLength returns the number of input sequences whose suffix has at least n items.
func (db projection) supportOfLength(n int) (support int) {
	for _, s := range db {
		if len(s.items)-s.offset >= n {
			support += len(s.indexes)
		}
	}
	return support
}

// firstIndexes returns the lowest n input positions.
func (db projection) firstIndexes(n int) (indexes []int) {
	for _, s := range db[:min(n, len(db))] {
		indexes = append(indexes, s.indexes[:min(n, len(s.indexes))]...)
	}
	slices.Sort(indexes)
	return indexes[:min(n, len(indexes))]
}
