package pointdb

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
)

// kind determines how the points of a series combine.
type kind byte

const (
	kindSample kind = iota
	kindDelta
	kindIncrement
)

// Series refers to a series of a table.
type Series struct {
	Labels labels.Labels
	entry  *entry
}

// ID returns a hash of the labels and the kind of the series.
func (s Series) ID() uint64 { return s.entry.id }

// IsDelta reports whether the series was written by PutDelta.
func (s Series) IsDelta() bool { return s.entry.kind == kindDelta }

// entry is a series in the index.
type entry struct {
	labels labels.Labels
	writes Writes
	extent extent // unlike the other fields, it is also set by readers
	state
}

// The values of state.newest for a series without rows, and before it is loaded.
const noRows, notLoaded = -1, math.MaxInt64

// state locates the points of a series. Its id and kind never change.
type state struct {
	id         uint64
	kind       kind
	partitions []partition // sorted; replaced instead of modified
	newest     int64       // time of the newest point in a row
	pending    chunkWriter // the increments in the head
}

// postings lists the series of one metric by label. The zero Label lists all of them.
type postings map[labels.Label][]*entry

// Table is a set of series under one key prefix. Readers may run concurrently with one writer,
// which is a Txn, Checkpoint or Trim.
type Table struct {
	db     *pebble.DB
	prefix []byte
	head   head

	mu       sync.RWMutex // guards the fields below and the entries; the writer reads both without it
	byID     map[uint64]*entry
	byName   map[string]postings
	modified map[partition]int64 // wall time of the last write
	view     pebble.Reader       // the rows that match the head
	readers  []*Reader           // the open ones; the writer needs mu to read it
}

// Open loads the index and the head of the table with the given prefix, which no other key may start with.
func Open(db *pebble.DB, prefix []byte) (*Table, error) {
	t := &Table{
		db: db, view: db, prefix: prefix, byID: map[uint64]*entry{},
		byName: map[string]postings{}, modified: map[partition]int64{},
	}
	it, err := db.NewIter(t.bounds())
	if err != nil {
		return nil, err
	}

	for it.First(); it.Valid() && err == nil; {
		err = t.loadPartition(it, partition(binary.BigEndian.Uint32(it.Key()[len(prefix):])))
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return t, t.replayLog()
}

func (t *Table) bounds() *pebble.IterOptions {
	return &pebble.IterOptions{LowerBound: t.prefix, UpperBound: t.partitionKey(logPartition)}
}

// loadPartition indexes p and leaves it at the next partition.
func (t *Table) loadPartition(it *pebble.Iterator, p partition) error {
	prefix := t.partitionKey(p)
	for it.SeekGE(append(prefix, sectionModified)); it.Valid() && bytes.HasPrefix(it.Key(), prefix); it.Next() {
		r, suffix := codec.Reader{Buf: it.Value()}, it.Key()[len(prefix):]
		if suffix[0] == sectionModified {
			t.modified[p] = r.Varint()
			continue
		}

		id := binary.BigEndian.Uint64(suffix[1:])
		if t.byID[id] == nil {
			s := state{id: id, kind: kind(r.Byte()), newest: notLoaded}
			t.index(&entry{labels: labelcodec.Read(&r), state: s})
		}
		if r.Failed {
			return ErrCorrupt
		}

		t.byID[id].partitions = append(t.byID[id].partitions, p)
	}
	return nil
}

func (t *Table) index(e *entry) {
	t.byID[e.id] = e

	name := e.labels.Get(prommodel.MetricNameLabel)
	p := t.byName[name]
	if p == nil {
		p = postings{}
		t.byName[name] = p
	}

	p[labels.Label{}] = append(p[labels.Label{}], e)
	e.labels.Range(func(l labels.Label) {
		if l.Name != prommodel.MetricNameLabel {
			p[l] = append(p[l], e)
		}
	})
}

// Labels returns the labels of the series with an ID. They are empty if the table has no such series.
func (t *Table) Labels(id uint64) labels.Labels {
	t.mu.RLock()
	defer t.mu.RUnlock()

	if e := t.byID[id]; e != nil {
		return e.labels
	}
	return labels.EmptyLabels()
}

// Select returns the series that match any of the matcher sets, sorted by labels. It includes
// series whose increments have all been retracted.
func (t *Table) Select(sets ...[]*labels.Matcher) []Series {
	return t.selectSeries(context.Background(), sets...)
}

// SelectInStorageOrder is like Select, but sorts the series by their position on disk. Consecutive series then share
// their blocks, so that reading many of them does not depend on the block cache.
func (t *Table) SelectInStorageOrder(sets ...[]*labels.Matcher) []Series {
	return t.selectSorted(context.Background(), sets, func(a, b Series) int { return cmp.Compare(a.ID(), b.ID()) })
}

// selectSeries is like Select, but its result is incomplete if ctx is done.
func (t *Table) selectSeries(ctx context.Context, sets ...[]*labels.Matcher) []Series {
	return t.selectSorted(ctx, sets, func(a, b Series) int { return labels.Compare(a.Labels, b.Labels) })
}

// selectSorted evaluates no matcher while it holds t.mu, because a slow regular expression would delay writes.
func (t *Table) selectSorted(ctx context.Context, sets [][]*labels.Matcher, compare func(a, b Series) int) []Series {
	var found []Series

	for _, matchers := range sets {
		for _, name := range t.candidateNames(matchers) {
			if ctx.Err() != nil || !matchesName(matchers, name) {
				continue
			}

			candidates := t.candidates(name, matchers)
			found = slices.Grow(found, len(candidates))

			for _, e := range candidates {
				if ctx.Err() == nil && labels.Selector(matchers).Matches(e.labels) {
					found = append(found, Series{Labels: e.labels, entry: e})
				}
			}
		}
	}

	slices.SortFunc(found, compare)
	return slices.CompactFunc(found, func(a, b Series) bool { return a.entry == b.entry })
}

func isNameEquality(m *labels.Matcher) bool {
	return m.Type == labels.MatchEqual && m.Name == prommodel.MetricNameLabel
}

func matchesName(matchers []*labels.Matcher, name string) bool {
	for _, m := range matchers {
		if m.Name == prommodel.MetricNameLabel && !m.Matches(name) {
			return false
		}
	}
	return true
}

// candidateNames returns a list of metric names that contains all matching ones.
func (t *Table) candidateNames(matchers []*labels.Matcher) []string {
	if i := slices.IndexFunc(matchers, isNameEquality); i >= 0 {
		return []string{matchers[i].Value}
	}

	t.mu.RLock()
	defer t.mu.RUnlock()

	return slices.Collect(maps.Keys(t.byName))
}

// candidates returns a new list that contains all matching series of a metric.
func (t *Table) candidates(name string, matchers []*labels.Matcher) []*entry {
	t.mu.RLock()
	defer t.mu.RUnlock()

	return slices.Clone(t.byName[name].candidates(matchers))
}

// candidates returns the shortest list that contains all matching series.
func (p postings) candidates(matchers []*labels.Matcher) []*entry {
	shortest := p[labels.Label{}]
	for _, m := range matchers {
		if m.Type != labels.MatchEqual || m.Value == "" || m.Name == prommodel.MetricNameLabel {
			continue
		}
		if list := p[labels.Label{Name: m.Name, Value: m.Value}]; len(list) < len(shortest) {
			shortest = list
		}
	}
	return shortest
}

// Writes returns when s was written.
func (r *Reader) Writes(s Series) Writes {
	r.table.mu.RLock()
	defer r.table.mu.RUnlock()
	return s.entry.writes
}

// unindex removes a deleted partition, and the series that have no other, from the index.
func (t *Table) unindex(p partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.modified, p)

	for id, e := range t.byID {
		if i, found := slices.BinarySearch(e.partitions, p); found {
			e.partitions = slices.Concat(e.partitions[:i], e.partitions[i+1:])
			e.newest = notLoaded
			e.extent = extent{}
		}
		if len(e.partitions) == 0 {
			delete(t.byID, id)
		}
	}

	for name, lists := range t.byName {
		lists.removeEmptySeries()
		if len(lists) == 0 {
			delete(t.byName, name)
		}
	}
}

func (p postings) removeEmptySeries() {
	for l, list := range p {
		p[l] = slices.DeleteFunc(list, func(e *entry) bool { return len(e.partitions) == 0 })
		if len(p[l]) == 0 {
			delete(p, l)
		}
	}
}

// Scan visits the keys of db within bounds in order, until visit fails.
func Scan(db *pebble.DB, bounds *pebble.IterOptions, visit func(key, value []byte) error) error {
	it, err := db.NewIter(bounds)
	if err != nil {
		return err
	}

	for it.First(); it.Valid() && err == nil; it.Next() {
		err = visit(it.Key(), it.Value())
	}
	return errors.Join(err, it.Close())
}
