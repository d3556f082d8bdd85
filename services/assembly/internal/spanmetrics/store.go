package spanmetrics

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
	"github.com/triflow/triflow/services/assembly/internal/journal"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

// Each key is a prefix and a big-endian number.
const (
	prefixCheckpoint = 'c' // 0 → checkpoint as JSON
	prefixFact       = 'f' // key → spancount.Fact as JSON
	prefixOutbox     = 'o' // sequence → increments.Entry
)

func storeKey(prefix byte, n uint64) []byte { return binary.BigEndian.AppendUint64([]byte{prefix}, n) }

// checkpoint is the state that every round replaces.
type checkpoint struct {
	// Source and Salt are random and never change.
	Source, Salt string
	// Sequence is that of the last outbox entry.
	Sequence uint64
	Journal  []journal.Extent
	// Positions holds the last counted batch of each sender.
	Positions map[string]uint64
	Uncounted spancount.Uncounted
}

// store holds the checkpoint, the facts and the outbox. One goroutine may commit while another
// removes entries.
type store struct {
	db      *pebble.DB
	untrack func() // removes db from the memory budget
	// The outbox holds the entries in (sent, committed].
	sent, committed atomic.Uint64
	outboxBytes     atomic.Int64
}

func openStore(fs vfs.FS, dir string, memory *membudget.Budget) (*store, error) {
	options := pebbledb.SharedOptions(memory)
	options.MemTableSize /= 2 // outbox entries are deleted within seconds

	db, err := pebbledb.Open(fs, dir, options)
	if err != nil {
		return nil, fmt.Errorf("open span metrics store: %w", err)
	}
	return &store{db: db, untrack: pebbledb.TrackShared(memory, db)}, nil
}

func (s *store) close() error {
	s.untrack()
	return s.db.Close()
}

// load returns the committed state, or that of a new store.
func (s *store) load() (cp checkpoint, facts map[uint64]*spancount.Fact, err error) {
	cp = checkpoint{Source: "assembly-" + rand.Text(), Salt: rand.Text(), Positions: map[string]uint64{}, Uncounted: spancount.Uncounted{}}
	facts = make(map[uint64]*spancount.Fact)
	var unsent uint64
	err = errors.Join(
		blockdb.Scan(s.db, prefixCheckpoint, func(_, value []byte) error { return json.Unmarshal(value, &cp) }),
		blockdb.Scan(s.db, prefixFact, func(key, value []byte) error {
			f := new(spancount.Fact)
			facts[binary.BigEndian.Uint64(key[1:])] = f
			return json.Unmarshal(value, f)
		}),
		blockdb.Scan(s.db, prefixOutbox, func(_, value []byte) error {
			e, err := increments.ParseEntry(0, value)
			s.outboxBytes.Add(int64(len(e.Data)))
			unsent++
			return err
		}),
	)
	s.committed.Store(cp.Sequence)
	s.sent.Store(cp.Sequence - unsent)
	return cp, facts, err
}

// commit writes a round durably. It can be retried.
func (s *store) commit(cp *checkpoint, changes *spancount.Changes) error {
	sizeBytes := 0
	for _, e := range changes.Entries {
		sizeBytes += len(e.Data)
	}

	// Pebble doubles a batch that is too small.
	const checkpointBytes, factBytes = 4 << 10, 256

	b := s.db.NewBatchWithSize(sizeBytes + checkpointBytes + factBytes*len(changes.Facts))
	defer b.Close()

	err := setJSON(b, storeKey(prefixCheckpoint, 0), cp)
	for key, f := range changes.Facts {
		if f == nil {
			err = errors.Join(err, b.Delete(storeKey(prefixFact, key), nil))
		} else {
			err = errors.Join(err, setJSON(b, storeKey(prefixFact, key), f))
		}
	}

	for _, e := range changes.Entries {
		err = errors.Join(err, b.Set(storeKey(prefixOutbox, e.Sequence), e.Value(), nil))
	}
	if err == nil {
		err = b.Commit(pebble.Sync)
	}
	if err != nil {
		return fmt.Errorf("commit span metrics: %w", err)
	}
	s.outboxBytes.Add(int64(sizeBytes))
	s.committed.Store(cp.Sequence)
	return nil
}

func setJSON(b *pebble.Batch, key []byte, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return b.Set(key, value, nil)
}

// Next implements increments.Outbox.
func (s *store) Next(after uint64) (e increments.Entry, ok bool, err error) {
	next := max(after, s.sent.Load()) + 1
	if next > s.committed.Load() {
		return e, false, nil
	}

	value, closer, err := s.db.Get(storeKey(prefixOutbox, next))
	if err != nil {
		return e, false, fmt.Errorf("read outbox entry %d: %w", next, err)
	}
	defer closer.Close()

	e, err = increments.ParseEntry(next, value)
	return e, err == nil, err
}

// Remove implements increments.Outbox.
func (s *store) Remove(e increments.Entry) error {
	if err := s.db.Delete(storeKey(prefixOutbox, e.Sequence), pebble.NoSync); err != nil {
		return fmt.Errorf("delete outbox entry %d: %w", e.Sequence, err)
	}
	s.sent.Store(e.Sequence)
	s.outboxBytes.Add(-int64(len(e.Data)))
	return nil
}
