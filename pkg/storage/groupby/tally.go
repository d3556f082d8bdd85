// Package groupby sums up by groups what stands for many: how many there were, how many of them failed, and how long they took.
package groupby

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// Seen is one thing.
type Seen struct {
	// Weight is how many it stands for.
	Weight float64
	// Duration in ns.
	Duration uint64
	Failed   bool
}

// Group is the sum of some things. The zero value is that of none.
type Group struct {
	// Kept counts the things themselves, Count and Failed what they stand for.
	Kept          uint64
	Count, Failed float64
	// Max is the longest duration, in ns.
	Max       uint64
	durations histogram
}

func (g *Group) add(s *Seen) {
	g.Kept++
	g.Count += s.Weight
	if s.Failed {
		g.Failed += s.Weight
	}
	g.Max = max(g.Max, s.Duration)
	g.durations.add(bucket(s.Duration), s.Weight)
}

func (g *Group) merge(o *Group) {
	g.Kept += o.Kept
	g.Count += o.Count
	g.Failed += o.Failed
	g.Max = max(g.Max, o.Max)
	for i, w := range o.durations.weights {
		g.durations.add(o.durations.first+i, w)
	}
}

// Durations yields how much weight each bucket of durations has, without those that have none.
func (g *Group) Durations() iter.Seq2[int, float64] {
	return func(yield func(int, float64) bool) {
		for i, w := range g.durations.weights {
			if w > 0 && !yield(g.durations.first+i, w) {
				return
			}
		}
	}
}

// Weigh adds weight to a bucket that Durations gave. It is false if there is no such bucket.
func (g *Group) Weigh(at int, weight float64) bool {
	if at < 0 || at > bucket(math.MaxUint64) {
		return false
	}
	g.durations.add(at, weight)
	return true
}

// Quantile gives the duration in ns that a share q of all does not exceed, 0 without any. It is at most 1/65 off, and never longer
// than Max.
func (g *Group) Quantile(q float64) float64 {
	return min(g.durations.quantile(q*g.Count), float64(g.Max))
}

// Table has a group for each key, up to a limit. What has another key then counts as other.
type Table struct {
	limit  int
	groups map[string]*Group
	other  Group
}

// New gives a table for so many groups.
func New(limit int) *Table { return &Table{limit: limit, groups: make(map[string]*Group)} }

// Add counts s in the group of a key, which it does not keep.
func (t *Table) Add(key []byte, s *Seen) {
	g := t.groups[string(key)]
	if g == nil {
		g = t.group(string(key))
	}
	g.add(s)
}

// group gives the group of a new key.
func (t *Table) group(key string) *Group {
	if len(t.groups) == t.limit {
		return &t.other
	}
	g := new(Group)
	t.groups[key] = g
	return g
}

// Merge adds what is in o.
func (t *Table) Merge(o *Table) {
	for _, r := range o.rows() {
		t.Join(r)
	}
	t.JoinOther(&o.other)
}

// Join adds what a group of another table counted.
func (t *Table) Join(r Row) {
	g := t.groups[r.Key]
	if g == nil {
		g = t.group(r.Key)
	}
	g.merge(r.Group)
}

// JoinOther adds what was in no group of another table.
func (t *Table) JoinOther(g *Group) { t.other.merge(g) }

// Row is a group with its key.
type Row struct {
	Key string
	*Group
}

// Top gives the n largest groups, and the sum of all else.
func (t *Table) Top(n int) (rows []Row, other Group) {
	rows = t.rows()
	other.merge(&t.other)
	for _, r := range rows[min(n, len(rows)):] {
		other.merge(r.Group)
	}
	return rows[:min(n, len(rows))], other
}

// rows gives all groups, the largest first.
func (t *Table) rows() []Row {
	rows := make([]Row, 0, len(t.groups))
	for key, g := range t.groups {
		rows = append(rows, Row{key, g})
	}
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Key, b.Key)) })
	return rows
}
