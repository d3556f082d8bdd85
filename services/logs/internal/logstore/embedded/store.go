// Package embedded implements logstore.Store on local disk.
//
// Records are stored as their original OTLP bytes in an append-only block store. Pebble holds
// templates, sender positions, tombstones and chunks that do not yet fill a block. A commit syncs
// the block store first and then records its end offset in Pebble, so the two agree after a crash.
package embedded

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Store is a log store on local disk. It is safe for concurrent use.
type Store struct {
	db      *blockdb.DB
	records *blockstore.Store // db.Blocks

	// tombstones is copy-on-write.
	tombstones atomic.Pointer[tombstones]
	// first is the sequence number of the oldest record on disk; stored is the next to assign.
	first, stored atomic.Uint64

	// aggregateSlot is a semaphore that serializes aggregations.
	aggregateSlot chan struct{}

	writeMu sync.Mutex // serializes writes and guards the fields below
	meta    meta
	chunks  chunkBuilder
}

// Options configures a Store.
type Options struct {
	// SegmentBytes is the unit of deletion and BlockBytes the unit of compression. Zero selects the
	// block store's default.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
}

// Open opens the store in dir, creating it if necessary.
func Open(fs vfs.FS, dir string, o Options) (*Store, error) {
	s := &Store{aggregateSlot: make(chan struct{}, 1)}
	db, err := blockdb.Open(dir, blockdb.Options{
		Pebble: &pebble.Options{MemTableSize: 16 << 20},
		Blocks: blockstore.Options{
			FS: fs, Dir: fs.PathJoin(dir, "records"), SegmentBytes: o.SegmentBytes, BlockBytes: o.BlockBytes,
			OnCorruption: func(d *blockstore.CorruptionError) { o.Log.Error("stored log records cannot be read", "error", d) },
		},
		Load: s.load, ErrClosed: logstore.ErrClosed,
	})
	if err != nil {
		return nil, fmt.Errorf("open log store %s: %w", dir, err)
	}
	s.db, s.records = db, db.Blocks
	s.stored.Store(s.meta.stored)
	s.first.Store(s.oldest())
	return s, nil
}

// load reads the metadata and tombstones, if any, and returns the committed end of the block store.
func (s *Store) load(db *pebble.DB) (blockstore.End, error) {
	value, closer, err := db.Get([]byte{kindMeta})
	if err == nil {
		err = errors.Join(s.meta.parse(value), closer.Close())
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return blockstore.End{}, err
	}
	deleted := tombstones{before: s.meta.before, tenants: make(map[string]uint64)}
	err = blockdb.Scan(db, kindDeleted, func(key, value []byte) error {
		n, err := parseUint64(value, "deleted tenant "+string(key[1:]))
		deleted.tenants[string(key[1:])] = n
		return err
	})
	s.tombstones.Store(&deleted)
	return s.meta.end, err
}

// Close implements logstore.Store.
func (s *Store) Close() error { return s.db.Close() }

// Size implements logstore.Store.
func (s *Store) Size() (records, bytes int64) {
	return int64(s.stored.Load() - s.first.Load()), int64(s.records.Size())
}

// Recover implements logstore.Store.
func (s *Store) Recover() (logstore.Recovered, error) {
	rec := logstore.Recovered{Templates: map[string][]drain.Template{}, Positions: map[string]uint64{}}
	db, done, err := s.db.Acquire()
	if err != nil {
		return rec, err
	}
	defer done()
	err = blockdb.Scan(db, kindTemplate, func(key, value []byte) error {
		service, err := parseTemplateKey(key)
		if err != nil {
			return err
		}
		var t drain.Template
		if err := json.Unmarshal(value, &t); err != nil {
			return fmt.Errorf("template of %s: %w", service, err)
		}
		rec.Templates[service] = append(rec.Templates[service], t)
		return nil
	})
	if err != nil {
		return logstore.Recovered{}, fmt.Errorf("recover log templates: %w", err)
	}
	err = blockdb.Scan(db, kindPosition, func(key, value []byte) (err error) {
		rec.Positions[string(key[1:])], err = parseUint64(value, "position of "+string(key[1:]))
		return err
	})
	if err != nil {
		return logstore.Recovered{}, fmt.Errorf("recover sender positions: %w", err)
	}
	return rec, nil
}

// Commit implements logstore.Store.
func (s *Store) Commit(c *logstore.Commit) error {
	db, done, err := s.db.Acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	w := blockdb.NewBatch(db)
	defer w.Close()
	updated := s.meta
	updated.stored = s.chunks.build(c.Batches, updated.stored)
	draft, err := s.db.Stage(w, c.Time, s.chunks.all)
	if err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	updated.end = draft.End
	putTemplates(w, c)
	for sender, position := range c.Positions {
		w.Set(append([]byte{kindPosition}, sender...), binary.BigEndian.AppendUint64(nil, position))
	}
	w.Set([]byte{kindMeta}, updated.append(nil))
	if err := s.db.Commit(w, draft); err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	s.meta = updated
	s.stored.Store(updated.stored)
	return nil
}

// putTemplates writes template changes. Deletions come first, because a template can be removed and
// recreated within one commit.
func putTemplates(w *blockdb.Batch, c *logstore.Commit) {
	for service, ids := range c.Removed {
		for _, t := range ids {
			w.Delete(templateKey(service, t))
		}
	}
	for service, templates := range c.Templates {
		for _, t := range templates {
			value, err := json.Marshal(t)
			w.Check(err)
			w.Set(templateKey(service, t.ID), value)
		}
	}
}
