package assembly

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/pebblelog"
)

// ErrClosed is returned after Close.
var errClosed = errors.New("store is closed")

const (
	// cacheBytes is the size of Pebble's block cache.
	cacheBytes = 64 << 20
	// pebbleBlockBytes is large because searches and aggregations read adjacent summaries.
	rowBlock = 32 << 10
)

// Store implements tracestore.Store. Spans are in an append-only block store; summaries and the
// ledger are in Pebble (see keys.go). A commit syncs the spans first and then the Pebble batch that
// records the end of the block store, so the two agree after a crash. Chunks stay in Pebble until
// they fill a block, which saves a sync and avoids small blocks.
type diskStore struct {
	closing sync.RWMutex // read-locked by every operation so that Close waits
	db      *pebble.DB   // nil once closed
	spans   *blockstore.Archive

	// publishMu is held from a summary update until the block store has indexed its chunk.
	moving sync.RWMutex

	drops drops

	// aggregating is a semaphore that serializes Aggregate.
	counting chan struct{}

	writing sync.Mutex // serializes writes and guards the fields below
	totals  Totals
	swept   sweep
	pieces  pieces
	loose   bool // Pebble holds chunks of a partial block
}

// Options configures a Store. Zero sizes select the block store's defaults.
type diskOptions struct {
	// SegmentBytes is the unit of retention, and BlockBytes the unit of compression.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
}

// Open opens or creates a store in dir.
func openDisk(fs vfs.FS, dir string, o diskOptions) (*diskStore, error) {
	cache := pebble.NewCache(cacheBytes)
	defer cache.Unref()
	db, err := pebble.Open(dir, &pebble.Options{
		FS: fs, Logger: pebblelog.Silent{}, Cache: cache, MemTableSize: 32 << 20, MemTableStopWritesThreshold: 4,
		Levels: [7]pebble.LevelOptions{{FilterPolicy: bloom.FilterPolicy(10), BlockSize: rowBlock}},
	})
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", dir, err)
	}
	s := &diskStore{db: db, counting: make(chan struct{}, 1)}
	end, err := s.readTotals()
	var loose []blockstore.Piece
	if err == nil {
		loose, err = s.readLoose()
	}
	if err == nil {
		err = s.drops.read(db)
	}
	if err == nil {
		s.spans, err = blockstore.Open(blockstore.Options{
			FS: fs, Dir: fs.PathJoin(dir, "spans"), SegmentBytes: o.SegmentBytes, BlockBytes: o.BlockBytes,
			Damaged: func(d *blockstore.Damage) { o.Log.Error("stored spans are corrupt", "error", d) },
		}, end, loose)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

// Close implements tracestore.Store.
func (s *diskStore) Close() error {
	s.closing.Lock()
	defer s.closing.Unlock()
	if s.db == nil {
		return nil
	}
	err := errors.Join(s.db.Close(), s.spans.Close())
	s.db = nil
	if err != nil {
		return fmt.Errorf("close store: %w", err)
	}
	return nil
}

// acquire keeps the database open until done is called.
func (s *diskStore) use() (db *pebble.DB, done func(), err error) {
	s.closing.RLock()
	if s.db == nil {
		s.closing.RUnlock()
		return nil, nil, errClosed
	}
	return s.db, s.closing.RUnlock, nil
}

// Commit implements tracestore.Store.
func (s *diskStore) Commit(c *Commit) error {
	db, done, err := s.use()
	if err != nil {
		return err
	}
	defer done()
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.commit(db, c)
}

// commit requires writeMu.
func (s *diskStore) commit(db *pebble.DB, c *Commit) error {
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	draft, err := s.putFragments(db, &w, c)
	if err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}
	for i := range c.Remarks {
		if err := s.putRemark(db, &w, &c.Remarks[i]); err != nil {
			return fmt.Errorf("annotate trace %s: %w", c.Remarks[i].Trace, err)
		}
	}
	dropped := s.drops.put(&w, c.Time, c.Dropped)
	for _, p := range c.Provisional {
		w.set(provisionalKey(p.Trace), p.Proposal)
	}
	for _, m := range c.Markers {
		w.set(markerKey(m.Sender, m.Position, m.Trace), binary.AppendUvarint(nil, m.Spans))
	}
	for _, a := range c.Senders {
		w.set(accountKey(a.Sender), binary.AppendUvarint(binary.AppendUvarint(nil, a.Position), a.Spans))
		w.deleteRange(markerPrefix(a.Sender, 0), markerPrefix(a.Sender, a.Position+1))
	}
	for _, f := range c.Faults {
		w.set(faultKey(f.Slot), f.Row)
	}
	w.set([]byte{prefixTotals}, appendTotals(nil, c.Totals, draft.End))
	s.moving.Lock()
	defer s.moving.Unlock()
	if err := w.commit(pebble.Sync); err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}
	s.spans.Keep(draft)
	s.loose = !draft.Filled && (s.loose || len(c.Fragments) > 0)
	s.totals = c.Totals
	dropped()
	return nil
}

// putFragments writes spans to the block store and their summaries to w.
func (s *diskStore) putFragments(db *pebble.DB, w *writer, c *Commit) (*blockstore.Draft, error) {
	// Sorting by start lets searches read fewer blocks and gives Pebble ordered keys.
	fragments := slices.Clone(c.Fragments)
	slices.SortFunc(fragments, func(a, b Fragment) int { return cmp.Compare(b.start(), a.start()) })
	before := make([]*stored, len(fragments))
	var err error
	s.pieces.reset()
	for i := range fragments {
		if before[i], err = s.lookUp(db, fragments[i].Trace); err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		var earlier []Spans
		if !fragments[i].Whole && before[i] != nil {
			if earlier, _, err = s.read(before[i].places); err != nil {
				return nil, err
			}
		}
		if err := s.pieces.add(&fragments[i], earlier); err != nil {
			return nil, err
		}
	}
	draft, err := s.spans.Write(c.Time, s.pieces.all)
	if err != nil {
		return nil, err
	}
	if draft.Filled && s.loose {
		w.deleteRange([]byte{prefixLoose}, []byte{prefixLoose + 1})
	}
	for i, f := range fragments {
		if !draft.Filled {
			w.set(looseKey(draft.Places[i].Index), s.pieces.all[i].AppendTo(nil))
		}
		now := stored{row: f.Row}
		if was := before[i]; was != nil {
			if !f.Whole {
				now.places = was.places
			}
			if start := was.row.start().UnixNano(); start != f.start() {
				w.delete(rowKey(start, f.Trace))
			}
		}
		now.places = append(now.places, draft.Places[i])
		if w.value, err = appendStored(w.value[:0], &now); err != nil {
			return nil, err
		}
		w.set(rowKey(f.start(), f.Trace), w.value)
	}
	return draft, nil
}

// putAnnotation updates the summary of a trace if it still exists.
func (s *diskStore) putRemark(db *pebble.DB, w *writer, r *Remark) error {
	found, err := s.lookUp(db, r.Trace)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	found.row.remark(r.LeftOut, r.Conflicting)
	b, err := appendStored(nil, found)
	w.set(rowKey(found.row.start().UnixNano(), r.Trace), b)
	return err
}

// Start returns the start of the trace in Unix nanoseconds.
func (f *Fragment) start() int64 { return f.Row.start().UnixNano() }

// readTotals loads the totals and returns the committed end of the block store.
func (s *diskStore) readTotals() (end blockstore.End, err error) {
	s.totals.Dropped = make(map[string]uint64)
	err = get(s.db, []byte{prefixTotals}, func(v []byte) error {
		r, t := reader{b: v}, &s.totals
		t.Kept, t.Duplicates, t.TracesKept, t.TracesDropped = r.uvarint(), r.uvarint(), r.uvarint(), r.uvarint()
		end = blockstore.End{Segment: r.uvarint(), Offset: r.uvarint()}
		for len(r.b) > 0 {
			reason := string(r.text())
			t.Dropped[reason] = r.uvarint()
		}
		return damaged(r.bad, "total")
	})
	if errors.Is(err, ErrNotFound) {
		return end, nil
	}
	return end, err
}

func appendTotals(dst []byte, t Totals, end blockstore.End) []byte {
	for _, v := range []uint64{t.Kept, t.Duplicates, t.TracesKept, t.TracesDropped, end.Segment, end.Offset} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, reason := range slices.Sorted(maps.Keys(t.Dropped)) {
		dst = binary.AppendUvarint(appendText(dst, []byte(reason)), t.Dropped[reason])
	}
	return dst
}

// batchWriter wraps a Pebble batch and keeps the first error.
type writer struct {
	batch *pebble.Batch
	err   error
	value []byte // reused buffer
}

func (w *writer) set(key, value []byte) {
	if w.err == nil {
		w.err = w.batch.Set(key, value, nil)
	}
}

// merge appends to the existing value.
func (w *writer) merge(key, value []byte) {
	if w.err == nil {
		w.err = w.batch.Merge(key, value, nil)
	}
}

func (w *writer) delete(key []byte) {
	if w.err == nil {
		w.err = w.batch.Delete(key, nil)
	}
}

func (w *writer) deleteRange(from, to []byte) {
	if w.err == nil {
		w.err = w.batch.DeleteRange(from, to, nil)
	}
}

func (w *writer) commit(o *pebble.WriteOptions) error {
	if w.err == nil {
		w.err = w.batch.Commit(o)
	}
	return w.err
}

// SizeBytes returns the size of the stored spans.
func (s *diskStore) SizeBytes() uint64 { return s.spans.Size() }
