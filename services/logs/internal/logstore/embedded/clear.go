package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// Subdirectories of a tenant's directory. Only currentDir exists outside of Clear.
const currentDir, nextDir, deletedDir = "current", "next", "deleted"

// Clear implements logstore.Store. It replaces the directory, because deleted Pebble keys can stay
// in tables and recycled WAL files indefinitely. It waits for running queries.
func (s *Store) Clear(context.Context) (int, error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()

	records := s.stored.Load() - s.first.Load()
	if err := s.createNext(); err != nil {
		return 0, fmt.Errorf("clear log store: %w", err)
	}

	s.chunks = chunkBuilder{terms: termBuilder{entities: &s.provider.entities}}
	err := s.db.Close()
	if err == nil {
		err = s.rename(currentDir, deletedDir)
	}
	if err = errors.Join(err, s.open()); err != nil {
		return 0, fmt.Errorf("clear log store: %w", err)
	}
	return int(records), nil
}

// createNext creates a database with the state that Clear keeps. Record IDs are not reused.
func (s *Store) createNext() (err error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return err
	}
	defer done()
	if err := s.provider.fs.RemoveAll(s.path(nextDir)); err != nil {
		return err
	}

	next, err := pebbledb.Open(s.provider.fs, s.path(nextDir), pebbleOptions())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, next.Close()) }()

	w := blockdb.NewBatch(next)
	defer w.Close()

	for _, kind := range []byte{kindPosition, kindCheckpoint} {
		w.Check(blockdb.Scan(db, kind, func(key, value []byte) error { w.Set(key, value); return nil }))
	}

	w.Check(blockdb.Scan(db, kindOutbox, func(key, value []byte) error {
		value, err := increments.WithoutSummaries(value)
		w.Set(key, value)
		return err
	}))
	w.Set([]byte{kindMeta}, (&meta{stored: s.meta.stored}).append(nil))
	return w.Commit(pebble.Sync)
}

// finishClear completes a Clear that has renamed currentDir, and rolls back one that has not.
func (s *Store) finishClear() error {
	names, err := s.provider.fs.List(s.dir)
	if err == nil && slices.Contains(names, nextDir) && !slices.Contains(names, currentDir) {
		err = s.rename(nextDir, currentDir)
	}
	if err != nil {
		return err
	}
	return errors.Join(s.provider.fs.RemoveAll(s.path(nextDir)), s.provider.fs.RemoveAll(s.path(deletedDir)))
}

func (s *Store) rename(from, to string) error {
	if err := s.provider.fs.Rename(s.path(from), s.path(to)); err != nil {
		return err
	}
	return s.provider.syncDir(s.dir)
}

func (s *Store) path(name string) string { return s.provider.fs.PathJoin(s.dir, name) }
