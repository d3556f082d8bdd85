package table

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const revertInterval = time.Second

var (
	// ErrUnavailable wraps the errors of ClickHouse.
	ErrUnavailable = errors.New("shared storage is unavailable")
	// ErrSuperseded is returned once the shared table has been opened again.
	ErrSuperseded = errors.New("another process has opened the shared table")
)

// Shared is a ClickHouse database that holds tables.
type Shared struct {
	DB  *clickhouse.DB
	Log *slog.Logger
	// OnSuperseded is called when a commit fails with ErrSuperseded. Reads of that table may then be
	// outdated. It must not block.
	OnSuperseded func(error)
}

// Open opens or creates a table in dir. limit is the maximum row count per tenant and must be positive.
//
// Unless shared is nil, the rows are kept in the ClickHouse table with the given name, which must be an
// SQL identifier, and are read from a local copy next to dir.
//
// That table contains every successful commit of the process that opened it before, whose later
// commits fail with ErrSuperseded. A commit that fails has no effect, with one exception: if the
// process ends before ClickHouse is reachable again, the next process may see all of that commit.
func Open[T proto.Message](shared *Shared, name, dir string, limit int, newMessage func() T) (*Table[T], error) {
	s, err := openStore(shared, name, dir)
	if err != nil {
		return nil, err
	}
	return &Table[T]{store: s, newMessage: newMessage, limit: limit}, nil
}

func openStore(shared *Shared, name, dir string) (store, error) {
	if shared == nil {
		return openLocal(dir, nil)
	}

	r := &remote{Shared: shared, name: name}
	if err := r.open(); err != nil {
		return nil, err
	}

	dir += ".cache"
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("open table %s: %w", name, err)
	}

	s, err := openLocal(dir, r)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	s.stopWorkers = func() {
		cancel()
		workers.Wait()
	}
	workers.Go(func() { r.dropOldEpochs(ctx) })
	workers.Go(func() {
		for range ctxtime.Ticks(ctx, revertInterval) {
			s.mu.Lock()
			_ = s.revert() // the failed commit has reported the outage
			s.mu.Unlock()
		}
	})
	return s, nil
}

// commitShared writes a batch to ClickHouse and then to the local copy. The caller holds s.mu.
func (s *pebbleStore) commitShared(batch *pebble.Batch) error {
	if err := s.revert(); err != nil {
		return err
	}

	changes := map[string]change{}
	for r := batch.Reader(); ; {
		kind, key, value, ok, err := r.Next()
		if err != nil {
			return err
		}
		if !ok {
			break
		}

		changes[string(key)] = change{value: value, deleted: kind == pebble.InternalKeyKindDelete}
	}

	err := s.remote.commit(changes)
	if err == nil {
		err = batch.Commit(pebble.NoSync)
	}
	if err != nil {
		for key := range changes {
			s.uncertain = append(s.uncertain, key)
		}
	}
	return err
}

// revert overwrites the keys of the last failed commit, which ClickHouse may have stored or may yet
// store, with their local values. The caller holds s.mu.
func (s *pebbleStore) revert() error {
	changes := map[string]change{}
	for _, key := range s.uncertain {
		value, err := s.get([]byte(key))
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}

		changes[key] = change{value: value, deleted: err != nil}
	}

	err := s.remote.commit(changes)
	if err == nil {
		s.uncertain = nil
	}
	return err
}
