package logs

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
)

// errClosed says that the store was used after Close.
var errClosed = errors.New("store is closed")

// diskStore is the embedded body of Store. The records are in an archive, which is written once and in order; templates, marks and
// what is deleted are in Pebble, which store_keys.go draws. A commit syncs the records first, and then the batch that says how far the
// archive goes. So after a crash the two agree. Records that do not fill a block are in Pebble too until they do.
type diskStore struct {
	closing sync.RWMutex // held for reading while the store is in use, so that Close waits
	db      *pebble.DB   // nil once closed
	records *blockstore.Archive

	// deleted is what readers pass over. It is never changed, but for another.
	deleted atomic.Pointer[deleted]
	// first is the number of the oldest record that takes room, stored that of the next one.
	first, stored atomic.Uint64

	// counting has room for one call of Aggregate.
	counting chan struct{}

	writing sync.Mutex // guards what follows; held by all that changes something
	meta    meta
	pieces  pieces
	loose   bool // Pebble has pieces that do not fill a block
}

// diskOptions say how the store is laid out.
type diskOptions struct {
	// SegmentBytes is how much goes at once to make room, BlockBytes how much is compressed together; 0: what the archive takes for
	// good.
	SegmentBytes uint64
	BlockBytes   int
	Log          *slog.Logger
}

// openDisk opens or makes the store in dir of fs.
func openDisk(fs vfs.FS, dir string, o diskOptions) (*diskStore, error) {
	db, err := pebble.Open(dir, &pebble.Options{FS: fs, MemTableSize: 16 << 20, Logger: pebblelog.Silent{}})
	if err != nil {
		return nil, fmt.Errorf("open log store %s: %w", dir, err)
	}
	s := &diskStore{db: db, counting: make(chan struct{}, 1)}
	if err := s.open(fs, fs.PathJoin(dir, "records"), o); err != nil {
		return nil, errors.Join(fmt.Errorf("open log store %s: %w", dir, err), db.Close())
	}
	return s, nil
}

func (s *diskStore) open(fs vfs.FS, dir string, o diskOptions) error {
	if err := s.readMeta(); err != nil {
		return err
	}
	var loose []blockstore.Piece
	err := each(s.db, kindLoose, func(_, value []byte) error {
		p, err := blockstore.ParsePiece(value)
		loose = append(loose, p)
		return err
	})
	if err != nil {
		return err
	}
	s.loose = len(loose) > 0
	s.records, err = blockstore.Open(blockstore.Options{
		FS: fs, Dir: dir, SegmentBytes: o.SegmentBytes, BlockBytes: o.BlockBytes,
		Damaged: func(d *blockstore.Damage) { o.Log.Error("stored log records cannot be read", "error", d) },
	}, s.meta.end, loose)
	if err != nil {
		return err
	}
	s.stored.Store(s.meta.stored)
	s.first.Store(s.oldest())
	if err := s.upgrade(); err != nil {
		return errors.Join(fmt.Errorf("upgrade: %w", err), s.records.Close())
	}
	return nil
}

// readMeta fills meta and deleted; both are empty in an empty store.
func (s *diskStore) readMeta() error {
	value, closer, err := s.db.Get([]byte{kindMeta})
	if err == nil {
		err = errors.Join(s.meta.parse(value), closer.Close())
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	gone := deleted{before: s.meta.before, tenants: make(map[string]uint64)}
	err = each(s.db, kindDeleted, func(key, value []byte) error {
		n, err := numberOf(value, "deleted tenant "+string(key[1:]))
		gone.tenants[string(key[1:])] = n
		return err
	})
	s.deleted.Store(&gone)
	return err
}

// Close implements Store.
func (s *diskStore) Close() error {
	s.closing.Lock()
	defer s.closing.Unlock()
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

// use gives the engine until done is called.
func (s *diskStore) use() (db *pebble.DB, done func(), err error) {
	s.closing.RLock()
	if s.db == nil {
		s.closing.RUnlock()
		return nil, nil, errClosed
	}
	return s.db, s.closing.RUnlock, nil
}

// Size implements Store.
func (s *diskStore) Size() (records, bytes int64) {
	return int64(s.stored.Load() - s.first.Load()), int64(s.records.Size())
}

// Recover implements Store.
func (s *diskStore) Recover() (Recovered, error) {
	rec := Recovered{Templates: map[string][]drain.Template{}, Marks: map[string]uint64{}}
	db, done, err := s.use()
	if err != nil {
		return rec, err
	}
	defer done()
	err = each(db, kindTemplate, func(key, value []byte) error {
		service, err := serviceIn(key)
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
		return Recovered{}, fmt.Errorf("recover log templates: %w", err)
	}
	err = each(db, kindMark, func(key, value []byte) (err error) {
		rec.Marks[string(key[1:])], err = numberOf(value, "mark of "+string(key[1:]))
		return err
	})
	if err != nil {
		return Recovered{}, fmt.Errorf("recover marks: %w", err)
	}
	return rec, nil
}

// Commit implements Store.
func (s *diskStore) Commit(c *Commit) error {
	db, done, err := s.use()
	if err != nil {
		return err
	}
	defer done()
	s.writing.Lock()
	defer s.writing.Unlock()
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	return s.commit(&w, c)
}

// commit does it under writing, together with what is in w.
func (s *diskStore) commit(w *writer, c *Commit) error {
	now := s.meta
	now.stored = s.pieces.fill(c.Batches, now.stored)
	draft, err := s.records.Write(c.Time, s.pieces.all)
	if err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	now.end = draft.End
	if draft.Filled && s.loose {
		w.clear(kindLoose)
	}
	for i := range s.pieces.all {
		if !draft.Filled {
			w.set(looseKey(draft.Places[i].Index), s.pieces.all[i].AppendTo(nil))
		}
	}
	w.templates(c)
	for sender, position := range c.Marks {
		w.set(append([]byte{kindMark}, sender...), binary.BigEndian.AppendUint64(nil, position))
	}
	w.set([]byte{kindMeta}, now.append(nil))
	if err := w.commit(); err != nil {
		return fmt.Errorf("commit %d batches of logs: %w", len(c.Batches), err)
	}
	s.records.Keep(draft)
	s.loose = !draft.Filled && (s.loose || len(s.pieces.all) > 0)
	s.meta = now
	s.stored.Store(now.stored)
	return nil
}

// templates writes those of a commit. One may go and come back in it, so the deletions are first.
func (w *writer) templates(c *Commit) {
	for service, ids := range c.Removed {
		for _, t := range ids {
			w.delete(templateKey(service, t))
		}
	}
	for service, templates := range c.Templates {
		for _, t := range templates {
			value, err := json.Marshal(t)
			w.fault(err)
			w.set(templateKey(service, t.ID), value)
		}
	}
}
