// Package embedded implements logstore.Store on local disk, with one directory per tenant.
//
// Records are stored as their original OTLP bytes in an append-only block store. Pebble holds
// templates, the outbox, the checkpoint and chunks that do not yet fill a block. A commit syncs
// the block store first and then records its end offset in Pebble, so the two agree after a crash.
package embedded

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const recordsDir = "records"

// Store is the log store of one tenant. It is safe for concurrent use.
type Store struct {
	provider    *Provider
	tenant, dir string

	openMu  sync.RWMutex // guards db and records; read-locked for the duration of each operation
	db      *blockdb.DB
	records *blockstore.Store // db.Blocks

	// cutoff hides the records received earlier, in Unix nanoseconds, until their segment is dropped.
	cutoff atomic.Int64
	// first is the sequence number of the oldest record on disk; stored is the next to assign.
	first, stored atomic.Uint64
	// removed is the sequence number of the last outbox entry removed.
	removed atomic.Uint64

	// aggregateSlot is a semaphore that serializes aggregations.
	aggregateSlot chan struct{}

	writeMu sync.Mutex // serializes writes and guards the fields below
	meta    meta
	chunks  chunkBuilder
}

// pebbleOptions keeps the memory and WAL files of each tenant small. The cache includes two memtables.
// It is not shared, because the memtables of many tenants would evict the blocks of other stores.
func pebbleOptions() *pebble.Options {
	// Each compaction of level 0 rewrites the whole database, so they are half as frequent as by default.
	return &pebble.Options{MemTableSize: 1 << 20, CacheSize: 3 << 20, L0CompactionThreshold: 8, L0StopWritesThreshold: 24}
}

func (s *Store) open() error {
	p, dir := s.provider, s.path(currentDir)
	if err := errors.Join(p.mkdir(s.dir), s.finishClear()); err != nil {
		return err
	}

	db, err := blockdb.Open(dir, blockdb.Options{
		Pebble: pebbleOptions(),
		Blocks: blockstore.Options{
			FS: p.fs, Dir: p.fs.PathJoin(dir, recordsDir), SegmentBytes: p.options.SegmentBytes, BlockBytes: p.options.BlockBytes,
			OnCorruption: func(d *blockstore.CorruptionError) {
				p.options.Log.Error("stored log records cannot be read", "tenant", s.tenant, "error", d)
			},
		},
		Load: s.load, ErrClosed: logstore.ErrClosed, Track: s.track,
	})
	if err != nil {
		return err
	}

	s.db, s.records = db, db.Blocks
	s.stored.Store(s.meta.stored)
	s.first.Store(s.firstOnDisk())
	return nil
}

// track reports the memory of the open stores.
func (s *Store) track(db *pebble.DB, records *blockstore.Store) (untrack func()) {
	return s.provider.options.Memory.Track(membudget.LogStores, func() int64 {
		m := db.Metrics()
		return pebbledb.MemTableBytes(m) + m.BlockCache.Size + records.IndexBytes()
	})
}

// load reads the metadata, if any, and returns the committed end of the block store.
func (s *Store) load(db *pebble.DB) (blockstore.End, error) {
	err := blockdb.Scan(db, kindMeta, func(_, value []byte) error { return s.meta.parse(value) })
	return s.meta.end, err
}

// acquire returns the database and delays Clear and Close until done is called.
func (s *Store) acquire() (db *pebble.DB, done func(), err error) {
	s.openMu.RLock()
	db, release, err := s.db.Acquire()
	if err != nil {
		s.openMu.RUnlock()
		return nil, nil, err
	}
	return db, func() { release(); s.openMu.RUnlock() }, nil
}

// Close implements logstore.Store.
func (s *Store) Close() error {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	return s.db.Close()
}

// NextNumber implements logstore.Store.
func (s *Store) NextNumber() uint64 { return s.stored.Load() }

// Size implements logstore.Store.
func (s *Store) Size() (records, bytes int64) {
	s.openMu.RLock()
	defer s.openMu.RUnlock()
	return int64(s.stored.Load() - s.first.Load()), int64(s.records.Size())
}

// Recover implements logstore.Store.
func (s *Store) Recover() (logstore.Recovered, error) {
	rec := logstore.Recovered{Histories: map[string]logstore.History{}, Positions: map[string]uint64{}}
	db, done, err := s.acquire()
	if err != nil {
		return rec, err
	}
	defer done()

	if rec.Templates, err = readTemplates(db); err != nil {
		return logstore.Recovered{}, fmt.Errorf("recover log templates: %w", err)
	}

	err = blockdb.Scan(db, kindPosition, func(key, value []byte) (err error) {
		rec.Positions[string(key[1:])], err = parseUint64(value, "position of "+string(key[1:]))
		return err
	})
	if err != nil {
		return logstore.Recovered{}, fmt.Errorf("recover sender positions: %w", err)
	}

	err = errors.Join(
		blockdb.Scan(db, kindCheckpoint, func(_, value []byte) error { return json.Unmarshal(value, &rec.Checkpoint) }),
		blockdb.Scan(db, kindHistory, func(key, value []byte) error {
			var h logstore.History
			err := json.Unmarshal(value, &h)
			rec.Histories[string(key[1:])] = h
			return err
		}),
		blockdb.Scan(db, kindFingerprints, func(key, value []byte) error {
			f, err := parseFingerprints(key, value)
			rec.Fingerprints = append(rec.Fingerprints, f)
			return err
		}),
		blockdb.Scan(db, kindDigest, func(_, value []byte) error {
			digest, err := parseUint64(value, "request digest")
			rec.Digests = append(rec.Digests, digest)
			return err
		}),
	)
	if err != nil {
		return logstore.Recovered{}, fmt.Errorf("recover checkpoint: %w", err)
	}
	return rec, nil
}

// Commit implements logstore.Store. It is atomic.
func (s *Store) Commit(_ context.Context, c *logstore.Commit) error {
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	w := blockdb.NewBatch(db)
	defer w.Close()

	updated := s.meta
	updated.written = max(updated.written, blockstore.UnixNano(c.Time))
	updated.stored = s.chunks.build(c.Batches, updated.stored)
	draft, err := s.db.Stage(w, time.Unix(0, updated.written), s.chunks.all)
	if err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}

	updated.end = draft.End
	putTemplates(db, w, c)
	putCheckpoint(w, c)
	putFingerprints(w, c)
	updated.digests = putDigests(w, c.Digests, updated.digests)
	w.Set([]byte{kindMeta}, updated.append(nil))
	if err := s.db.Commit(w, draft); err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}

	s.meta = updated
	s.stored.Store(updated.stored)
	return nil
}

// putCheckpoint writes the checkpoint, positions and outbox entries.
func putCheckpoint(w *blockdb.Batch, c *logstore.Commit) {
	value, err := json.Marshal(c.Checkpoint)
	w.Check(err)
	w.Set([]byte{kindCheckpoint}, value)

	for sender, position := range c.Positions {
		w.Set(append([]byte{kindPosition}, sender...), binary.BigEndian.AppendUint64(nil, position))
	}

	for _, e := range c.Outbox {
		w.Set(numberKey(kindOutbox, e.Sequence), e.Value())
	}
}

// putDigests writes digests numbered from next, deletes those over the limit and returns the next
// unused number.
func putDigests(w *blockdb.Batch, digests []uint64, next uint64) uint64 {
	for _, digest := range digests {
		w.Set(numberKey(kindDigest, next), binary.BigEndian.AppendUint64(nil, digest))
		if next >= logstore.MaxDigests {
			w.Delete(numberKey(kindDigest, next-logstore.MaxDigests))
		}
		next++
	}
	return next
}
