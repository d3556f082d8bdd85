// Package groupby aggregates weighted samples by key into counts, errors and duration quantiles.
package groupby

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/stats/exphist"
)

// MaxEmptyValueBytes limits the text that a request may choose for the group of an attribute with an empty value.
const MaxEmptyValueBytes = 64

// Sample is one observed span or log record.
type Sample struct {
	// Weight is the adjusted count: the number of items that this sample represents.
	Weight float64
	// Duration is in nanoseconds.
	Duration uint64
	Failed   bool
}

// Group is an aggregate of samples. The zero value is empty.
type Group struct {
	// Kept is the number of samples. Count and Failed are weighted.
	Kept          uint64
	Count, Failed float64
	// Max is the longest duration in nanoseconds.
	Max       uint64
	durations exphist.Histogram[float64]
}

func (g *Group) add(s *Sample) {
	g.Kept++
	g.Count += s.Weight
	if s.Failed {
		g.Failed += s.Weight
	}

	g.Max = max(g.Max, s.Duration)
	g.durations.Scale = exphist.MaxScale
	g.durations.Add(s.Duration, s.Weight)
}

func (g *Group) merge(o *Group) {
	g.Kept += o.Kept
	g.Count += o.Count
	g.Failed += o.Failed
	g.Max = max(g.Max, o.Max)
	g.durations.Merge(&o.durations)
}

// bucketOffset makes bucket numbers positive (1 ns > 2^-30 s), leaving 0 for zero durations.
const bucketOffset = 30 << exphist.MaxScale

// AddBucket adds weight to a bucket and reports whether its number is valid. The number is the
// exponential histogram index plus bucketOffset.
func (g *Group) AddBucket(bucket int, weight float64) bool {
	if bucket < 0 || bucket > exphist.Index(math.MaxUint64, exphist.MaxScale)+bucketOffset {
		return false
	}

	g.durations.Scale = exphist.MaxScale
	if bucket == 0 {
		g.durations.Zero += weight
	} else {
		g.durations.AddBucket(bucket-bucketOffset, weight)
	}
	return true
}

// Quantile estimates the q-quantile of durations in nanoseconds, or returns 0 for an empty group.
// The relative error is at most 1.1%, and the result never exceeds Max.
func (g *Group) Quantile(q float64) float64 {
	return min(g.durations.AtRank(q*g.Count), float64(g.Max))
}

// Table maps keys to groups. Keys beyond its limit share an overflow group. It is not safe for
// concurrent use.
type Table struct {
	limit  int
	groups map[string]*Group
	other  Group
	bytes  int64 // estimated size of the groups
}

// groupBytes is the size of a group with its map entry and a histogram of about 100 buckets.
const groupBytes = 1024

// New returns a table of at most limit groups.
func New(limit int) *Table { return &Table{limit: limit, groups: make(map[string]*Group)} }

// Add adds s to the group for key. It does not retain key.
func (t *Table) Add(key []byte, s *Sample) {
	g := t.groups[string(key)]
	if g == nil {
		g = t.group(string(key))
	}
	g.add(s)
}

// group creates the group for a new key, or returns the overflow group if the table is full.
func (t *Table) group(key string) *Group {
	if len(t.groups) == t.limit {
		return &t.other
	}

	g := new(Group)
	t.groups[key] = g
	t.bytes += groupBytes + int64(len(key))
	return g
}

// Merge adds all groups of o.
func (t *Table) Merge(o *Table) {
	for _, r := range o.rows() {
		t.MergeRow(r)
	}
	t.MergeOther(&o.other)
}

// MergeRow adds one group from another table.
func (t *Table) MergeRow(r Row) {
	g := t.groups[r.Key]
	if g == nil {
		g = t.group(r.Key)
	}
	g.merge(r.Group)
}

// MergeOther adds g to the overflow group.
func (t *Table) MergeOther(g *Group) { t.other.merge(g) }

// Row is a group with its key.
type Row struct {
	Key string
	*Group
}

// Top returns the n largest groups and the aggregate of the rest.
func (t *Table) Top(n int) (rows []Row, other Group) {
	rows = t.rows()
	other.merge(&t.other)

	for _, r := range rows[min(n, len(rows)):] {
		other.merge(r.Group)
	}
	return rows[:min(n, len(rows))], other
}

// rows returns all groups by descending count.
func (t *Table) rows() []Row {
	rows := make([]Row, 0, len(t.groups))
	for key, g := range t.groups {
		rows = append(rows, Row{key, g})
	}

	slices.SortFunc(rows, compareRows)
	return rows
}

// compareRows orders rows by descending count, then by key.
func compareRows(a, b Row) int {
	if c := cmp.Compare(b.Count, a.Count); c != 0 {
		return c
	}
	return cmp.Compare(a.Key, b.Key)
}
