package embedded

import (
	"cmp"
	"context"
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

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// pebbleBlockBytes is large because searches and aggregations read adjacent summaries.
const pebbleBlockBytes = 32 << 10

// defaultBlockBytes is twice the default of the block store. The better compression and the fewer
// repeated terms pay for the statistics, but a block takes twice as long to decompress.
const defaultBlockBytes = 512 << 10

// Store implements tracestore.Store. Spans are in an append-only block store; summaries and the
// ledger are in Pebble (see keys.go). Package blockdb keeps the two consistent.
type Store struct {
	fs    vfs.FS
	dir   string
	db    *blockdb.DB
	spans *blockstore.Store // db.Blocks

	// publishMu is held from a summary update until the block store has indexed its chunk.
	publishMu sync.RWMutex

	drops    dropSet
	splitter tableSplitter

	// aggregating is a semaphore that serializes Aggregate.
	aggregating chan struct{}
	// rows must commit every batch that sets or deletes a summary.
	rows *rowCache

	writeMu sync.Mutex // serializes writes and guards the fields below
	swept   sweep
	chunks  chunkBuilder
	indexer *tracestore.Indexer
}

// Options configures a Store. Zero sizes select the defaults.
type Options struct {
	// SegmentBytes is the unit of retention, and BlockBytes the unit of compression.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
	Memory       *membudget.Budget // may be nil
}

// Open opens or creates a store in dir.
func Open(fs vfs.FS, dir string, o Options) (*Store, error) {
	options := pebbledb.SharedOptions(o.Memory)
	options.MemTableStopWritesThreshold = 4
	options.L0CompactionThreshold = 8 // compensates for the small memtables
	options.L0StopWritesThreshold = 24
	options.Levels[0] = pebble.LevelOptions{FilterPolicy: bloom.FilterPolicy(10), BlockSize: pebbleBlockBytes}

	rows := newRowCache(o.Memory.Share(membudget.StorageCache))

	track := func(db *pebble.DB, spans *blockstore.Store) func() {
		untrackDB := pebbledb.TrackShared(o.Memory, db)
		untrackIndex := o.Memory.Track(membudget.TraceIndex, func() int64 { return spans.IndexBytes() + rows.sizeBytes() })
		return func() {
			untrackDB()
			untrackIndex()
		}
	}

	s := &Store{fs: fs, dir: dir, aggregating: make(chan struct{}, 1), rows: rows, indexer: tracestore.NewIndexer()}
	options.Experimental.SpanPolicyFunc = s.splitter.spanPolicy

	db, err := blockdb.Open(dir, blockdb.Options{
		Pebble: options,
		Blocks: blockstore.Options{
			FS: fs, Dir: fs.PathJoin(dir, "spans"), SegmentBytes: o.SegmentBytes, BlockBytes: cmp.Or(o.BlockBytes, defaultBlockBytes),
			Index:        s.indexBlock,
			OnCorruption: func(d *blockstore.CorruptionError) { o.Log.Error("stored spans are corrupt", "error", d) },
		},
		Load: s.load, ErrClosed: tracestore.ErrClosed, Track: track,
	})
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", dir, err)
	}

	s.db, s.spans = db, db.Blocks
	return s, nil
}

// Close implements tracestore.Store.
func (s *Store) Close() error { return s.db.Close() }

// Commit implements tracestore.Store. It is atomic.
func (s *Store) Commit(_ context.Context, c *tracestore.Commit) error {
	db, done, err := s.db.Acquire()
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
	w := blockdb.NewBatch(db)
	defer w.Close()

	draft, err := s.putFragments(db, w, c)
	if err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}

	for _, a := range c.Annotations {
		if a.Truncated == 0 && a.Conflicting == 0 {
			continue
		}

		err := s.updateSummary(db, w, a.Trace, func(ts *model.TraceSummary) { ts.Annotate(a.Truncated, a.Conflicting) })
		if err != nil {
			return fmt.Errorf("annotate trace %s: %w", a.Trace.ID, err)
		}
	}

	dropped := s.drops.put(w, c.Time, c.Dropped)
	for _, p := range c.Provisional {
		w.Set(provisionalKey(model.TraceKey{Tenant: p.Tenant, ID: p.Trace}), p.Proposal)
	}
	putMarkers(w, c.Markers)

	for _, a := range c.Senders {
		w.Set(offsetKey(a.Sender), binary.AppendUvarint(binary.AppendUvarint(nil, a.Position), a.Spans))
		w.DeleteRange(markerPrefix(a.Sender, 0), markerPrefix(a.Sender, a.Position+1))
	}

	for tenant, faults := range c.Faults {
		for _, f := range faults {
			w.Set(faultKey(tenant, f.Slot), f.Data)
		}
	}

	for tenant, totals := range c.Totals {
		w.Set(totalsKey(tenant), appendTotals(nil, totals))
	}
	if c.WriteState != nil {
		w.Set([]byte{prefixWriteState}, c.WriteState)
	}
	putEnd(w, draft.End)
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	if err := s.rows.commit(w, func() error { return s.db.Commit(w, draft) }); err != nil {
		return fmt.Errorf("commit %d traces: %w", len(c.Fragments), err)
	}
	dropped()
	return nil
}

func putEnd(w *blockdb.Batch, end blockstore.End) {
	w.Set([]byte{prefixEnd}, binary.AppendUvarint(binary.AppendUvarint(nil, end.Segment), end.Offset))
}

// putFragments writes spans to the block store and their summaries to w.
func (s *Store) putFragments(db *pebble.DB, w *blockdb.Batch, c *tracestore.Commit) (*blockstore.PendingWrite, error) {
	// Sorting by start lets searches read fewer blocks and gives Pebble ordered keys.
	fragments := slices.Clone(c.Fragments)
	slices.SortFunc(fragments, func(a, b tracestore.Fragment) int { return cmp.Compare(b.Start(), a.Start()) })

	if len(fragments) > 0 {
		s.splitter.start.Store(fragments[len(fragments)/2].Start()) // the median ignores wrong clocks
	}

	before := make([]*traceRecord, len(fragments))
	var err error
	s.chunks.reset()

	for i := range fragments {
		digest := fragments[i].Key().Digest()
		if before[i], err = s.lookup(db, digest); err != nil && !errors.Is(err, tracestore.ErrNotFound) {
			return nil, err
		}
		var earlier []model.Spans
		if !fragments[i].ReplacesAll && before[i] != nil {
			if earlier, _, err = s.readChunks(before[i].locations, nil); err != nil {
				return nil, err
			}
		}
		if err := s.chunks.add(s.indexer, digest, &fragments[i], earlier); err != nil {
			return nil, err
		}
	}

	draft, err := s.db.Stage(w, c.Time, s.chunks.all)
	if err != nil {
		return nil, err
	}
	putExpiry(w, c.Time, s.chunks.all, draft.Locations)

	var encoder recordEncoder
	for i, f := range fragments {
		now, digest := traceRecord{summary: f.Summary}, s.chunks.all[i].ID
		if prev := before[i]; prev != nil {
			if !f.ReplacesAll {
				now.locations = prev.locations
			}
			if start := prev.summary.Start().UnixNano(); start != f.Start() {
				w.Delete(summaryKey(start, digest))
			}
		}

		now.locations = append(now.locations, draft.Locations[i])

		value, err := encoder.encode(&now)
		if err != nil {
			return nil, err
		}
		w.Set(summaryKey(f.Start(), digest), value)
	}
	return draft, nil
}

// updateSummary modifies the summary of a trace if it still exists.
func (s *Store) updateSummary(db *pebble.DB, w *blockdb.Batch, t model.TraceKey, update func(*model.TraceSummary)) error {
	found, err := s.lookup(db, t.Digest())
	if errors.Is(err, tracestore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	update(found.summary)
	b, err := new(recordEncoder).encode(found)
	w.Set(summaryKey(found.summary.Start().UnixNano(), t.Digest()), b)
	return err
}

// load reads the drops and returns the committed end of the block store.
func (s *Store) load(db *pebble.DB) (end blockstore.End, err error) {
	err = get(db, []byte{prefixEnd}, func(v []byte) error {
		r := codec.Reader{Buf: v}
		end = blockstore.End{Segment: r.Uvarint(), Offset: r.Uvarint()}
		return corruptIf(r.Failed, "end of the block store")
	})
	if err != nil && !errors.Is(err, tracestore.ErrNotFound) {
		return end, err
	}
	return end, s.drops.load(db)
}

func appendTotals(dst []byte, t tracestore.Totals) []byte {
	for _, v := range []uint64{t.Kept, t.Duplicates, t.TracesKept, t.TracesDropped, t.Conflicting, t.Forwarded} {
		dst = binary.AppendUvarint(dst, v)
	}

	for _, reason := range slices.Sorted(maps.Keys(t.Dropped)) {
		dst = binary.AppendUvarint(codec.AppendBytes(dst, []byte(reason)), t.Dropped[reason])
	}
	return dst
}

// parseTotals is the inverse of appendTotals.
func parseTotals(b []byte) (tracestore.Totals, error) {
	r, t := codec.Reader{Buf: b}, tracestore.Totals{Dropped: make(map[string]uint64)}
	for _, v := range []*uint64{&t.Kept, &t.Duplicates, &t.TracesKept, &t.TracesDropped, &t.Conflicting, &t.Forwarded} {
		*v = r.Uvarint()
	}

	for len(r.Buf) > 0 {
		reason := string(r.Bytes())
		t.Dropped[reason] = r.Uvarint()
	}
	return t, corruptIf(r.Failed, "totals")
}
