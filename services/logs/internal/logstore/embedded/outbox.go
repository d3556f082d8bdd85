package embedded

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/delivery/increments"
)

// Next implements increments.Outbox.
func (s *Store) Next(after uint64) (e increments.Entry, ok bool, err error) {
	db, done, err := s.acquire()
	if err != nil {
		return e, false, err
	}
	defer done()
	// The lower bound skips the tombstones of removed entries.
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: numberKey(kindOutbox, max(after, s.removed.Load())+1), UpperBound: []byte{kindOutbox + 1}})
	if err != nil {
		return e, false, err
	}
	if ok = it.First(); ok {
		e, err = increments.ParseEntry(binary.BigEndian.Uint64(it.Key()[1:]), it.Value())
	}
	return e, ok, errors.Join(err, it.Close())
}

// Remove implements increments.Outbox.
func (s *Store) Remove(e increments.Entry) error {
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	s.removed.Store(e.Sequence)
	return db.Delete(numberKey(kindOutbox, e.Sequence), pebble.NoSync)
}
