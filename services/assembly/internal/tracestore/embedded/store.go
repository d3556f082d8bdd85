package embedded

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

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/pebblelog"
	"github.com/triflow/triflow/services/assembly/internal/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// cacheBytes is the size of Pebble's block cache.
	cacheBytes = 64 << 20
	// pebbleBlockBytes is large because searches and aggregations read adjacent summaries.
	pebbleBlockBytes = 32 << 10
)

// Store implements tracestore.Store. Spans are in an append-only block store; summaries and the
// ledger are in Pebble (see keys.go). A commit syncs the spans first and then the Pebble batch that
// records the end of the block store, so the two agree after a crash. Chunks stay in Pebble until
// they fill a block, which saves a sync and avoids small blocks.
type Store struct {
	closeMu sync.RWMutex // read-locked by every operation so that Close waits
	db      *pebble.DB   // nil once closed
	spans   *blockstore.Store

	// publishMu is held from a summary update until the block store has indexed its chunk.
	publishMu sync.RWMutex

	drops dropSet

	// aggregating is a semaphore that serializes Aggregate.
	aggregating chan struct{}

	writeMu      sync.Mutex // serializes writes and guards the fields below
	totals       tracestore.Totals
	swept        sweep
	chunks       chunkBuilder
	hasUnflushed bool // Pebble holds chunks of a partial block
}

// Options configures a Store. Zero sizes select the block store's defaults.
type Options struct {
	// SegmentBytes is the unit of retention, and BlockBytes the unit of compression.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
}

// Open opens or creates a store in dir.
func Open(fs vfs.FS, dir string, o Options) (*Store, error) {
	cache := pebble.NewCache(cacheBytes)
	defer cache.Unref()
	db, err := pebble.Open(dir, &pebble.Options{
		FS: fs, Logger: pebblelog.Silent{}, Cache: cache, MemTableSize: 32 << 20, MemTableStopWritesThreshold: 4,
		Levels: [7]pebble.LevelOptions{{FilterPolicy: bloom.FilterPolicy(10), BlockSize: pebbleBlockBytes}},
	})
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", dir, err)
	}
	s := &Store{db: db, aggregating: make(chan struct{}, 1)}
	end, err := s.readTotals()
	var unflushed []blockstore.Chunk
	if err == nil {
		unflushed, err = s.readUnflushed()
	}
	if err == nil {
		err = s.drops.load(db)
	}
	if err == nil {
		s.spans, err = blockstore.Open(blockstore.Options{
			FS: fs, Dir: fs.PathJoin(dir, "spans"), SegmentBytes: o.SegmentBytes, BlockBytes: o.BlockBytes,
			OnCorruption: func(d *blockstore.CorruptionError) { o.Log.Error("stored spans are corrupt", "error", d) },
		}, end, unflushed)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

// Close implements tracestore.Store.
func (s *Store) Close() error {
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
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
func (s *Store) acquire() (db *pebble.DB, done func(), err error) {
	s.closeMu.RLock()
	if s.db == nil {
		s.closeMu.RUnlock()
		return nil, nil, tracestore.ErrClosed
	}
	return s.db, s.closeMu.RUnlock, nil
}

// Commit implements tracestore.Store.
func (s *Store) Commit(c *tracestore.Commit) error {
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.commit(db, c)
}

// commit requires writeMu.
func (s *Store) commit(db *pebble.DB, c *tracestore.Commit) error {
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	draft, err := s.putFragments(db, &w, c)
	if err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}
	for _, a := range c.Annotations {
		err := s.updateSummary(db, &w, a.Trace, func(ts *model.TraceSummary) { ts.Annotate(a.Truncated, a.Conflicting) })
		if err != nil {
			return fmt.Errorf("annotate trace %s: %w", a.Trace, err)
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
		w.set(offsetKey(a.Sender), binary.AppendUvarint(binary.AppendUvarint(nil, a.Position), a.Spans))
		w.deleteRange(markerPrefix(a.Sender, 0), markerPrefix(a.Sender, a.Position+1))
	}
	for _, f := range c.Faults {
		w.set(faultKey(f.Slot), f.Data)
	}
	w.set([]byte{prefixTotals}, appendTotals(nil, c.Totals, draft.End))
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	if err := w.commit(pebble.Sync); err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}
	s.spans.Commit(draft)
	s.hasUnflushed = !draft.Flushed && (s.hasUnflushed || len(c.Fragments) > 0)
	s.totals = c.Totals
	dropped()
	return nil
}

// putFragments writes spans to the block store and their summaries to w.
func (s *Store) putFragments(db *pebble.DB, w *batchWriter, c *tracestore.Commit) (*blockstore.PendingWrite, error) {
	// Sorting by start lets searches read fewer blocks and gives Pebble ordered keys.
	fragments := slices.Clone(c.Fragments)
	slices.SortFunc(fragments, func(a, b tracestore.Fragment) int { return cmp.Compare(b.Start(), a.Start()) })
	before := make([]*traceRecord, len(fragments))
	var err error
	s.chunks.reset()
	for i := range fragments {
		if before[i], err = s.lookup(db, fragments[i].Trace); err != nil && !errors.Is(err, tracestore.ErrNotFound) {
			return nil, err
		}
		var earlier []model.Spans
		if !fragments[i].ReplacesAll && before[i] != nil {
			if earlier, _, err = s.readChunks(before[i].locations); err != nil {
				return nil, err
			}
		}
		if err := s.chunks.add(&fragments[i], earlier); err != nil {
			return nil, err
		}
	}
	draft, err := s.spans.Write(c.Time, s.chunks.all)
	if err != nil {
		return nil, err
	}
	if draft.Flushed && s.hasUnflushed {
		w.deleteRange([]byte{prefixUnflushed}, []byte{prefixUnflushed + 1})
	}
	for i, f := range fragments {
		if !draft.Flushed {
			w.set(unflushedKey(draft.Locations[i].Index), s.chunks.all[i].AppendTo(nil))
		}
		now := traceRecord{summary: f.Summary}
		if prev := before[i]; prev != nil {
			if !f.ReplacesAll {
				now.locations = prev.locations
			}
			if start := prev.summary.Start().UnixNano(); start != f.Start() {
				w.delete(summaryKey(start, f.Trace))
			}
		}
		now.locations = append(now.locations, draft.Locations[i])
		if w.value, err = appendRecord(w.value[:0], &now); err != nil {
			return nil, err
		}
		w.set(summaryKey(f.Start(), f.Trace), w.value)
	}
	return draft, nil
}

// updateSummary modifies the summary of a trace if it still exists.
func (s *Store) updateSummary(db *pebble.DB, w *batchWriter, t id.Trace, update func(*model.TraceSummary)) error {
	found, err := s.lookup(db, t)
	if errors.Is(err, tracestore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	update(found.summary)
	b, err := appendRecord(nil, found)
	w.set(summaryKey(found.summary.Start().UnixNano(), t), b)
	return err
}

// readTotals loads the totals and returns the committed end of the block store.
func (s *Store) readTotals() (end blockstore.End, err error) {
	s.totals.Dropped = make(map[string]uint64)
	err = get(s.db, []byte{prefixTotals}, func(v []byte) error {
		r, t := codec.Reader{Buf: v}, &s.totals
		t.Kept, t.Duplicates, t.TracesKept, t.TracesDropped = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
		end = blockstore.End{Segment: r.Uvarint(), Offset: r.Uvarint()}
		for len(r.Buf) > 0 {
			reason := string(r.Bytes())
			t.Dropped[reason] = r.Uvarint()
		}
		return corruptIf(r.Failed, "total")
	})
	if errors.Is(err, tracestore.ErrNotFound) {
		return end, nil
	}
	return end, err
}

func appendTotals(dst []byte, t tracestore.Totals, end blockstore.End) []byte {
	for _, v := range []uint64{t.Kept, t.Duplicates, t.TracesKept, t.TracesDropped, end.Segment, end.Offset} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, reason := range slices.Sorted(maps.Keys(t.Dropped)) {
		dst = binary.AppendUvarint(codec.AppendBytes(dst, []byte(reason)), t.Dropped[reason])
	}
	return dst
}

// batchWriter wraps a Pebble batch and keeps the first error.
type batchWriter struct {
	batch *pebble.Batch
	err   error
	value []byte // reused buffer
}

func (w *batchWriter) set(key, value []byte) {
	if w.err == nil {
		w.err = w.batch.Set(key, value, nil)
	}
}

// merge appends to the existing value.
func (w *batchWriter) merge(key, value []byte) {
	if w.err == nil {
		w.err = w.batch.Merge(key, value, nil)
	}
}

func (w *batchWriter) delete(key []byte) {
	if w.err == nil {
		w.err = w.batch.Delete(key, nil)
	}
}

func (w *batchWriter) deleteRange(from, to []byte) {
	if w.err == nil {
		w.err = w.batch.DeleteRange(from, to, nil)
	}
}

func (w *batchWriter) commit(o *pebble.WriteOptions) error {
	if w.err == nil {
		w.err = w.batch.Commit(o)
	}
	return w.err
}

// SizeBytes returns the size of the stored spans.
func (s *Store) SizeBytes() uint64 { return s.spans.Size() }
