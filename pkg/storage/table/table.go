// Package table stores a bounded number of protobuf messages per tenant under time-ordered IDs, in
// Pebble or in ClickHouse.
//
// Writes are durable on return, and a tenant's oldest rows are evicted first. The key of a row is
// "t", the length-prefixed tenant and the ID. The key of a checkpoint is "c" and the tenant. Only one
// process may open a directory at a time.
package table

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

const (
	prefixRow, prefixCheckpoint = 't', 'c'
	// maxID sorts after every UTF-8 string.
	maxID = "\xff"
)

var (
	// ErrNotFound is returned when no row has the requested ID.
	ErrNotFound = errors.New("not found")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("table is closed")
)

// Table is a durable, ordered collection of messages. It is safe for concurrent use.
type Table[T proto.Message] struct {
	db         *pebble.DB
	newMessage func() T
	limit      int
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

// Open opens or creates the table in dir. limit is the maximum row count per tenant and must be
// positive.
func Open[T proto.Message](dir string, limit int, newMessage func() T) (*Table[T], error) {
	return open(dir, limit, newMessage, func(*pebble.DB) error { return nil })
}

func open[T proto.Message](dir string, limit int, newMessage func() T, load func(*pebble.DB) error) (*Table[T], error) {
	db, err := pebbledb.Open(vfs.Default, dir, &pebble.Options{MemTableSize: 4 << 20})
	if err != nil {
		return nil, fmt.Errorf("open table %s: %w", dir, err)
	}
	if err := load(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	t := &Table[T]{db: db, newMessage: newMessage, limit: limit, rows: map[string]int{}}
	err = t.scan([]byte{prefixRow}, []byte{prefixRow + 1}, func(key, _ []byte) (bool, error) {
		r := codec.Reader{Buf: key[1:]}
		t.rows[string(r.Bytes())]++
		return true, nil
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return t, nil
}

// Tenants returns the sorted tenants that have rows.
func (t *Table[T]) Tenants() []string {
	t.rowsMu.Lock()
	defer t.rowsMu.Unlock()
	return slices.Sorted(maps.Keys(t.rows))
}

// Put inserts or replaces a row and evicts the tenant's oldest rows over the limit.
func (t *Table[T]) Put(tenant, id string, m T) error {
	return t.Commit(tenant, map[string]T{id: m}, nil)
}

// Commit is like Put for several rows, keyed by ID. A nil message deletes its row. Unless checkpoint
// is nil, it also replaces the tenant's checkpoint. All changes are applied atomically.
func (t *Table[T]) Commit(tenant string, rows map[string]T, checkpoint []byte) error {
	return t.commit(tenant, rows, checkpoint, t.limit)
}

// Clear atomically deletes the rows of a tenant, but not its checkpoint.
func (t *Table[T]) Clear(tenant string) error { return t.commit(tenant, nil, nil, 0) }

func (t *Table[T]) commit(tenant string, rows map[string]T, checkpoint []byte, limit int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return ErrClosed
	}
	batch := t.db.NewIndexedBatch()
	defer batch.Close()
	count := t.rows[tenant]
	for id, m := range rows {
		added, err := set(batch, key(tenant, id), m)
		if err != nil {
			return fmt.Errorf("put %s: %w", id, err)
		}
		count += added
	}
	err := dropOldest(batch, tenant, count-limit)
	if err == nil && checkpoint != nil {
		err = batch.Set(checkpointKey(tenant), checkpoint, nil)
	}
	if err == nil && t.remote != nil {
		err = t.commitShared(batch)
	} else if err == nil {
		err = batch.Commit(pebble.Sync)
	}
	if err != nil {
		return fmt.Errorf("commit %d rows: %w", len(rows), err)
	}
	t.rowsMu.Lock()
	defer t.rowsMu.Unlock()
	if t.rows[tenant] = min(count, limit); t.rows[tenant] == 0 {
		delete(t.rows, tenant)
	}
	return nil
}

// set writes or deletes a row and returns the change in the row count.
func set(batch *pebble.Batch, key []byte, m proto.Message) (added int, err error) {
	value, err := proto.Marshal(m)
	if err != nil {
		return 0, err
	}
	_, closer, err := batch.Get(key)
	if err == nil {
		added, err = -1, closer.Close()
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return 0, err
	}
	if !m.ProtoReflect().IsValid() {
		return added, batch.Delete(key, nil)
	}
	return added + 1, batch.Set(key, value, nil)
}

// Checkpoint returns the tenant's last committed checkpoint, or nil if there is none.
func (t *Table[T]) Checkpoint(tenant string) ([]byte, error) {
	value, err := t.get(checkpointKey(tenant))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("get checkpoint: %w", err)
	}
	return value, nil
}

func (t *Table[T]) get(key []byte) ([]byte, error) {
	t.closeMu.RLock()
	defer t.closeMu.RUnlock()
	if t.closed {
		return nil, ErrClosed
	}
	value, closer, err := t.db.Get(key)
	if err != nil {
		return nil, err
	}
	defer closer.Close()
	return slices.Clone(value), nil
}

// Get returns the tenant's row with the given ID, or ErrNotFound.
func (t *Table[T]) Get(tenant, id string) (T, error) {
	var zero T
	value, err := t.get(key(tenant, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return zero, ErrNotFound
	}
	if err != nil {
		return zero, fmt.Errorf("get %s: %w", id, err)
	}
	m := t.newMessage()
	if err := proto.Unmarshal(value, m); err != nil {
		return zero, fmt.Errorf("get %s: %w", id, err)
	}
	return m, nil
}

// List returns up to limit rows with IDs less than before ("" for all), newest first, filtered by
// keep if it is not nil. next is the value of before for the next page, or "" on the last page.
// keep must not use the table.
func (t *Table[T]) List(tenant, before string, limit int, keep func(T) bool) (rows []T, next string, err error) {
	var last string
	prefix := key(tenant, "")
	err = t.scan(prefix, key(tenant, cmp.Or(before, maxID)), func(key, value []byte) (bool, error) {
		id, m := string(key[len(prefix):]), t.newMessage()
		if err := proto.Unmarshal(value, m); err != nil {
			return false, fmt.Errorf("read row %s: %w", id, err)
		}
		if keep != nil && !keep(m) {
			return true, nil
		}
		if len(rows) == limit {
			next = last
			return false, nil
		}
		rows, last = append(rows, m), id
		return true, nil
	})
	return rows, next, err
}

// Close waits for calls in progress and closes the table. It must be called once.
func (t *Table[T]) Close() error {
	if t.remote != nil {
		t.stopWorkers()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.remote != nil {
		_ = t.revert() // see OpenShared for the effect of a failure
	}
	t.closeMu.Lock()
	defer t.closeMu.Unlock()
	t.closed = true
	if err := t.db.Close(); err != nil {
		return fmt.Errorf("close table: %w", err)
	}
	return nil
}

// scan visits the keys in [lower, upper) in descending order until visit returns false.
func (t *Table[T]) scan(lower, upper []byte, visit func(key, value []byte) (bool, error)) error {
	t.closeMu.RLock()
	defer t.closeMu.RUnlock()
	if t.closed {
		return ErrClosed
	}
	it, err := t.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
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

func key(tenant, id string) []byte {
	return append(codec.AppendBytes([]byte{prefixRow}, tenant), id...)
}

func checkpointKey(tenant string) []byte { return append([]byte{prefixCheckpoint}, tenant...) }
