package embedded

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
)

// LoadSequenceState implements logstore.Store.
func (s *Store) LoadSequenceState() (state []byte, err error) {
	db, done, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer done()
	err = blockdb.Scan(db, kindSequences, func(_, value []byte) error {
		state = slices.Clone(value)
		return nil
	})
	return state, err
}

// SaveSequenceState implements logstore.Store.
func (s *Store) SaveSequenceState(state []byte) error {
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	return db.Set([]byte{kindSequences}, state, pebble.Sync)
}
