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
	"github.com/triflow/triflow/pkg/storage/pebblelog"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Store is a log store on local disk. It is safe for concurrent use.
type Store struct {
	closeMu sync.RWMutex // read-locked by operations so that Close waits for them
	db      *pebble.DB   // nil once closed
	records *blockstore.Store

	// tombstones is copy-on-write.
	tombstones atomic.Pointer[tombstones]
	// first is the sequence number of the oldest record on disk; stored is the next to assign.
	first, stored atomic.Uint64

	// aggregateSlot is a semaphore that serializes aggregations.
	aggregateSlot chan struct{}

	writeMu   sync.Mutex // serializes writes and guards the fields below
	meta      meta
	chunks    chunkBuilder
	unflushed bool // Pebble holds chunks that do not yet fill a block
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
	db, err := pebble.Open(dir, &pebble.Options{FS: fs, MemTableSize: 16 << 20, Logger: pebblelog.Silent{}})
	if err != nil {
		return nil, fmt.Errorf("open log store %s: %w", dir, err)
	}
	s := &Store{db: db, aggregateSlot: make(chan struct{}, 1)}
	if err := s.open(fs, fs.PathJoin(dir, "records"), o); err != nil {
		return nil, errors.Join(fmt.Errorf("open log store %s: %w", dir, err), db.Close())
	}
	return s, nil
}

func (s *Store) open(fs vfs.FS, dir string, o Options) error {
	if err := s.readMeta(); err != nil {
		return err
	}
	var unflushed []blockstore.Chunk
	err := scanPrefix(s.db, kindUnflushed, func(_, value []byte) error {
		p, err := blockstore.ParseChunk(value)
		unflushed = append(unflushed, p)
		return err
	})
	if err != nil {
		return err
	}
	s.unflushed = len(unflushed) > 0
	s.records, err = blockstore.Open(blockstore.Options{
		FS: fs, Dir: dir, SegmentBytes: o.SegmentBytes, BlockBytes: o.BlockBytes,
		OnCorruption: func(d *blockstore.CorruptionError) { o.Log.Error("stored log records cannot be read", "error", d) },
	}, s.meta.end, unflushed)
	if err != nil {
		return err
	}
	s.stored.Store(s.meta.stored)
	s.first.Store(s.oldest())
	return nil
}

// readMeta loads the metadata and tombstones, if any.
func (s *Store) readMeta() error {
	value, closer, err := s.db.Get([]byte{kindMeta})
	if err == nil {
		err = errors.Join(s.meta.parse(value), closer.Close())
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	deleted := tombstones{before: s.meta.before, tenants: make(map[string]uint64)}
	err = scanPrefix(s.db, kindDeleted, func(key, value []byte) error {
		n, err := parseUint64(value, "deleted tenant "+string(key[1:]))
		deleted.tenants[string(key[1:])] = n
		return err
	})
	s.tombstones.Store(&deleted)
	return err
}

// Close implements logstore.Store.
func (s *Store) Close() error {
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	if s.db == nil {
		return nil
	}
	err := errors.Join(s.db.Close(), s.records.Close())
	s.db = nil
	if err != nil {
		return fmt.Errorf("close log store: %w", err)
	}
	return nil
}

// acquire returns the database and keeps it open until done is called.
func (s *Store) acquire() (db *pebble.DB, done func(), err error) {
	s.closeMu.RLock()
	if s.db == nil {
		s.closeMu.RUnlock()
		return nil, nil, logstore.ErrClosed
	}
	return s.db, s.closeMu.RUnlock, nil
}

// Size implements logstore.Store.
func (s *Store) Size() (records, bytes int64) {
	return int64(s.stored.Load() - s.first.Load()), int64(s.records.Size())
}

// Recover implements logstore.Store.
func (s *Store) Recover() (logstore.Recovered, error) {
	rec := logstore.Recovered{Templates: map[string][]drain.Template{}, Positions: map[string]uint64{}}
	db, done, err := s.acquire()
	if err != nil {
		return rec, err
	}
	defer done()
	err = scanPrefix(db, kindTemplate, func(key, value []byte) error {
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
	err = scanPrefix(db, kindPosition, func(key, value []byte) (err error) {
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
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	updated := s.meta
	updated.stored = s.chunks.build(c.Batches, updated.stored)
	draft, err := s.records.Write(c.Time, s.chunks.all)
	if err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	updated.end = draft.End
	if draft.Flushed && s.unflushed {
		w.clear(kindUnflushed)
	}
	for i := range s.chunks.all {
		if !draft.Flushed {
			w.set(unflushedKey(draft.Locations[i].Index), s.chunks.all[i].AppendTo(nil))
		}
	}
	w.templates(c)
	for sender, position := range c.Positions {
		w.set(append([]byte{kindPosition}, sender...), binary.BigEndian.AppendUint64(nil, position))
	}
	w.set([]byte{kindMeta}, updated.append(nil))
	if err := w.commit(); err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	s.records.Commit(draft)
	s.unflushed = !draft.Flushed && (s.unflushed || len(s.chunks.all) > 0)
	s.meta = updated
	s.stored.Store(updated.stored)
	return nil
}

// templates writes template changes. Deletions come first, because a template can be removed and
// recreated within one commit.
func (w *batchWriter) templates(c *logstore.Commit) {
	for service, ids := range c.Removed {
		for _, t := range ids {
			w.delete(templateKey(service, t))
		}
	}
	for service, templates := range c.Templates {
		for _, t := range templates {
			value, err := json.Marshal(t)
			w.setErr(err)
			w.set(templateKey(service, t.ID), value)
		}
	}
}
