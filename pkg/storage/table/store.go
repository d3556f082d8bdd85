package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// A process has a dozen tables, most of which are rarely written. cacheBytes includes two memtables.
const memTableBytes, cacheBytes = 512 << 10, 2 << 20

// store holds the encoded rows of a Table. It is an interface because the compiler would otherwise
// instantiate Pebble's generic types in every package that refers to a Table.
type store interface {
	tenants() []string
	// commit applies changes by row ID, and then evicts the tenant's oldest rows over the limit.
	commit(tenant string, changes map[string]change, checkpoint []byte, limit int) error
	// get returns ErrNotFound if the key does not exist.
	get(key []byte) ([]byte, error)
	// scan visits the keys in [lower, upper) in descending order until visit returns false.
	scan(lower, upper []byte, visit func(key, value []byte) (bool, error)) error
	purge(ctx context.Context) error
	close() error
}

type change struct {
	value   []byte
	deleted bool
}

// pebbleStore implements store. If the table is shared, db is a copy of the rows in ClickHouse.
type pebbleStore struct {
	db  *pebble.DB
	dir string
	// remote and stopWorkers are nil unless the table is shared.
	remote      *remote
	stopWorkers func()

	mu        sync.Mutex // serializes commits and guards uncertain
	uncertain []string   // keys of a failed commit that has not been reverted

	rowsMu sync.Mutex     // guards rows, together with mu for writes
	rows   map[string]int // row count by tenant

	closeMu sync.RWMutex // guards closed, together with mu for writes; read-locked while reading db
	closed  bool
}

// openLocal opens the Pebble database in dir. If r is not nil, it first copies the rows of r into it.
func openLocal(dir string, r *remote) (*pebbleStore, error) {
	db, err := pebbledb.Open(vfs.Default, dir, &pebble.Options{MemTableSize: memTableBytes, CacheSize: cacheBytes})
	if err != nil {
		return nil, fmt.Errorf("open table %s: %w", dir, err)
	}
	if r != nil {
		err = r.read(func(key, value string) error { return db.Set([]byte(key), []byte(value), pebble.NoSync) })
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	s := &pebbleStore{db: db, dir: dir, remote: r, rows: map[string]int{}}
	err = s.scan([]byte{prefixRow}, []byte{prefixRow + 1}, func(key, _ []byte) (bool, error) {
		r := codec.Reader{Buf: key[1:]}
		s.rows[string(r.Bytes())]++
		return true, nil
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

func (s *pebbleStore) tenants() []string {
	s.rowsMu.Lock()
	defer s.rowsMu.Unlock()
	return slices.Sorted(maps.Keys(s.rows))
}

func (s *pebbleStore) commit(tenant string, changes map[string]change, checkpoint []byte, limit int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}

	batch := s.db.NewIndexedBatch()
	defer batch.Close()

	count := s.rows[tenant]
	for id, c := range changes {
		added, err := set(batch, key(tenant, id), c)
		if err != nil {
			return fmt.Errorf("put %s: %w", id, err)
		}

		count += added
	}

	err := dropOldest(batch, tenant, count-limit)
	if err == nil && checkpoint != nil {
		err = batch.Set(checkpointKey(tenant), checkpoint, nil)
	}
	if err == nil && s.remote != nil {
		err = s.commitShared(batch)
	} else if err == nil {
		err = batch.Commit(pebble.Sync)
	}
	if err != nil {
		return fmt.Errorf("commit %d rows: %w", len(changes), err)
	}
	s.rowsMu.Lock()
	defer s.rowsMu.Unlock()
	if s.rows[tenant] = min(count, limit); s.rows[tenant] == 0 {
		delete(s.rows, tenant)
	}
	return nil
}

// set writes or deletes a row and returns the change in the row count.
func set(batch *pebble.Batch, key []byte, c change) (added int, err error) {
	_, closer, err := batch.Get(key)
	if err == nil {
		added, err = -1, closer.Close()
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return 0, err
	}
	if c.deleted {
		return added, batch.Delete(key, nil)
	}
	return added + 1, batch.Set(key, c.value, nil)
}

func (s *pebbleStore) get(key []byte) ([]byte, error) {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed {
		return nil, ErrClosed
	}

	value, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	defer closer.Close()
	return slices.Clone(value), nil
}

func (s *pebbleStore) purge(ctx context.Context) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()

	if s.closed {
		return ErrClosed
	}

	if err := pebbledb.Purge(ctx, vfs.Default, s.dir, s.db); err != nil || s.remote == nil {
		return err
	}

	return s.remote.merge(ctx)
}

func (s *pebbleStore) close() error {
	if s.remote != nil {
		s.stopWorkers()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remote != nil {
		_ = s.revert() // see Open for the effect of a failure
	}
	s.closeMu.Lock()
	defer s.closeMu.Unlock()

	s.closed = true
	if err := s.db.Close(); err != nil {
		return fmt.Errorf("close table: %w", err)
	}
	return nil
}

func (s *pebbleStore) scan(lower, upper []byte, visit func(key, value []byte) (bool, error)) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed {
		return ErrClosed
	}

	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return fmt.Errorf("scan table: %w", err)
	}

	for ok := it.Last(); ok; ok = it.Prev() {
		value, err := it.ValueAndErr()
		if err != nil {
			return errors.Join(fmt.Errorf("scan table: %w", err), it.Close())
		}

		more, err := visit(it.Key(), value)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !more {
			break
		}
	}
	if err := it.Close(); err != nil {
		return fmt.Errorf("scan table: %w", err)
	}
	return nil
}

// dropOldest deletes the tenant's n oldest rows.
func dropOldest(batch *pebble.Batch, tenant string, n int) error {
	if n <= 0 {
		return nil
	}

	it, err := batch.NewIter(&pebble.IterOptions{LowerBound: key(tenant, ""), UpperBound: key(tenant, maxID)})
	if err != nil {
		return err
	}

	for ok := it.First(); ok && n > 0 && err == nil; ok, n = it.Next(), n-1 {
		err = batch.Delete(it.Key(), nil)
	}
	return errors.Join(err, it.Close())
}
