package pointdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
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

// Series is a snapshot of one series' index entry.
type Series struct {
	Labels     labels.Labels
	Writes     Writes
	id         uint64
	kind       kind
	partitions []partition // sorted; replaced instead of modified
	recent     recentRows
}

// IsDelta reports whether the series was written by PutDelta.
func (s Series) IsDelta() bool { return s.kind == kindDelta }

// entry is a series in the index.
type entry struct {
	Series
	newest int64 // time of the newest point, or 0 if not loaded; used only by the writer
}

// Table is a set of series under one key prefix. Readers may run concurrently with one writer,
// which is either a Txn or Trim.
type Table struct {
	db     *pebble.DB
	prefix []byte
	// The numbers of the last commit that has begun, and of the last one that the index reflects.
	begun, published atomic.Uint64

	mu       sync.RWMutex // guards the fields below; the writer reads them without it
	byID     map[uint64]*entry
	postings map[labels.Label][]*entry // the zero Label lists every series
	modified map[partition]int64       // wall time of the last write
}

// Open loads the index of the table with the given prefix, which no other key may start with.
func Open(db *pebble.DB, prefix []byte) (*Table, error) {
	t := &Table{
		db: db, prefix: prefix, byID: map[uint64]*entry{},
		postings: map[labels.Label][]*entry{}, modified: map[partition]int64{},
	}
	it, err := db.NewIter(t.bounds())
	if err != nil {
		return nil, err
	}

	for it.First(); it.Valid() && err == nil; {
		err = t.loadPartition(it, partition(binary.BigEndian.Uint32(it.Key()[len(prefix):])))
	}
	return t, errors.Join(err, it.Close())
}

func (t *Table) bounds() *pebble.IterOptions {
	return &pebble.IterOptions{LowerBound: t.prefix, UpperBound: t.partitionKey(math.MaxUint32)}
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
			t.index(&entry{Series: Series{id: id, kind: kind(r.Byte()), Labels: labelcodec.Read(&r)}})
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
	post := func(l labels.Label) { t.postings[l] = append(t.postings[l], e) }
	post(labels.Label{})
	e.Labels.Range(post)
}

// Select returns the series that match any of the matcher sets, sorted by labels. It includes
// series whose increments have all been retracted.
func (t *Table) Select(sets ...[]*labels.Matcher) []Series {
	var found []Series
	t.mu.RLock()

	for _, matchers := range sets {
		for _, e := range t.candidates(matchers) {
			if labels.Selector(matchers).Matches(e.Labels) {
				found = append(found, e.Series)
			}
		}
	}
	t.mu.RUnlock()
	slices.SortFunc(found, func(a, b Series) int { return labels.Compare(a.Labels, b.Labels) })
	return slices.CompactFunc(found, func(a, b Series) bool { return a.id == b.id })
}

// candidates returns the shortest postings list that contains all matching series.
func (t *Table) candidates(matchers []*labels.Matcher) []*entry {
	shortest := t.postings[labels.Label{}]
	for _, m := range matchers {
		if m.Type != labels.MatchEqual || m.Value == "" {
			continue
		}
		if list := t.postings[labels.Label{Name: m.Name, Value: m.Value}]; len(list) < len(shortest) {
			shortest = list
		}
	}
	return shortest
}

// Size measures a table on disk and its index in memory.
type Size struct {
	Bytes, Series int64
}

// Size returns the estimated size of the table, excluding deleted partitions.
func (t *Table) Size() (Size, error) {
	t.mu.RLock()
	size, partitions := Size{Series: int64(len(t.byID))}, slices.Collect(maps.Keys(t.modified))
	t.mu.RUnlock()

	for _, p := range partitions {
		n, err := t.db.EstimateDiskUsage(t.partitionKey(p), t.partitionKey(p+1))
		if err != nil {
			return Size{}, err
		}

		size.Bytes += int64(n)
	}
	return size, nil
}

// Trim deletes the partitions last written before the wall time cutoff. It then deletes the least
// recently written ones until the table fits in limit or only one remains.
func (t *Table) Trim(cutoff int64, limit Size) error {
	oldestFirst := slices.SortedFunc(maps.Keys(t.modified), t.compareModified)
	for _, p := range oldestFirst {
		if t.modified[p] >= cutoff {
			size, err := t.Size()
			if err != nil {
				return err
			}

			fits := size.Bytes <= limit.Bytes && size.Series <= limit.Series
			if fits || len(t.modified) == 1 {
				return nil
			}
		}

		if err := t.db.DeleteRange(t.partitionKey(p), t.partitionKey(p+1), pebble.NoSync); err != nil {
			return err
		}

		t.unindex(p)
	}

	return nil
}

// compareModified orders partitions by the time of their last write, then by number.
func (t *Table) compareModified(a, b partition) int {
	if c := cmp.Compare(t.modified[a], t.modified[b]); c != 0 {
		return c
	}
	return cmp.Compare(a, b)
}

// unindex removes a deleted partition, and the series that have no other, from the index.
func (t *Table) unindex(p partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.modified, p)

	for id, e := range t.byID {
		if i, found := slices.BinarySearch(e.partitions, p); found {
			e.partitions, e.newest = slices.Concat(e.partitions[:i], e.partitions[i+1:]), 0
			e.recent = recentRows{}
		}
		if len(e.partitions) == 0 {
			delete(t.byID, id)
		}
	}

	for l, list := range t.postings {
		t.postings[l] = slices.DeleteFunc(list, func(e *entry) bool { return len(e.partitions) == 0 })
		if len(t.postings[l]) == 0 {
			delete(t.postings, l)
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
