// Package table stores a bounded number of protobuf messages per tenant under time-ordered IDs, in
// Pebble or in ClickHouse.
//
// Writes are durable on return, and a tenant's oldest rows are evicted first. The key of a row is
// "t", the length-prefixed tenant and the ID. The key of a checkpoint is "c" and the tenant. Only one
// process may open a directory at a time.
package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/codec"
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
	store      store
	newMessage func() T
	limit      int
}

// Tenants returns the sorted tenants that have rows.
func (t *Table[T]) Tenants() []string { return t.store.tenants() }

// Put inserts or replaces a row and evicts the tenant's oldest rows over the limit.
func (t *Table[T]) Put(tenant, id string, m T) error {
	return t.Commit(tenant, map[string]T{id: m}, nil)
}

// Commit is like Put for several rows, keyed by ID. A nil message deletes its row. Unless checkpoint
// is nil, it also replaces the tenant's checkpoint. All changes are applied atomically.
func (t *Table[T]) Commit(tenant string, rows map[string]T, checkpoint []byte) error {
	changes := make(map[string]change, len(rows))
	for id, m := range rows {
		value, err := proto.Marshal(m)
		if err != nil {
			return fmt.Errorf("put %s: %w", id, err)
		}

		changes[id] = change{value: value, deleted: !m.ProtoReflect().IsValid()}
	}
	return t.store.commit(tenant, changes, checkpoint, t.limit)
}

// Clear atomically deletes the rows of a tenant, but not its checkpoint.
func (t *Table[T]) Clear(tenant string) error { return t.store.commit(tenant, nil, nil, 0) }

// Purge removes the deleted and replaced rows and checkpoints of all tenants from disk. Pebble and
// ClickHouse delete the rewritten files in the background. Reads and commits may continue.
func (t *Table[T]) Purge(ctx context.Context) error { return t.store.purge(ctx) }

// Checkpoint returns the tenant's last committed checkpoint, or nil if there is none.
func (t *Table[T]) Checkpoint(tenant string) ([]byte, error) {
	value, err := t.store.get(checkpointKey(tenant))
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("get checkpoint: %w", err)
	}
	return value, nil
}

// Get returns the tenant's row with the given ID, or ErrNotFound.
func (t *Table[T]) Get(tenant, id string) (T, error) {
	var zero T
	value, err := t.store.get(key(tenant, id))
	if errors.Is(err, ErrNotFound) {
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
	before = cmp.Or(before, maxID)
	err = t.store.scan(prefix, key(tenant, before), func(key, value []byte) (bool, error) {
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
func (t *Table[T]) Close() error { return t.store.close() }

func key(tenant, id string) []byte {
	return append(codec.AppendBytes([]byte{prefixRow}, tenant), id...)
}

func checkpointKey(tenant string) []byte { return append([]byte{prefixCheckpoint}, tenant...) }
