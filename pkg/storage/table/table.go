// Package table stores a bounded number of protobuf messages in Pebble under time-ordered IDs.
//
// Writes are durable on return, and the oldest rows are evicted first. The key of a row is "r"
// followed by its ID. Only one process may open a directory at a time.
package table

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/pebblelog"
)

// ErrNotFound is returned when no row has the requested ID.
var ErrNotFound = errors.New("not found")

// Table is a durable, ordered collection of messages. It is safe for concurrent use.
type Table[T proto.Message] struct {
	db         *pebble.DB
	newMessage func() T
	limit      int

	mu   sync.Mutex // guards rows and makes insertion and eviction atomic
	rows int
}

// Open opens or creates the table in dir. limit is the maximum row count and must be positive.
func Open[T proto.Message](dir string, limit int, newMessage func() T) (*Table[T], error) {
	db, err := pebble.Open(dir, &pebble.Options{MemTableSize: 4 << 20, Logger: pebblelog.Silent{}})
	if err != nil {
		return nil, fmt.Errorf("open table %s: %w", dir, err)
	}
	t := &Table[T]{db: db, newMessage: newMessage, limit: limit}
	err = t.scan("", func(string, []byte) (bool, error) { t.rows++; return true, nil })
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return t, nil
}

// Put inserts or replaces a row and evicts the oldest rows over the limit.
func (t *Table[T]) Put(id string, m T) error {
	value, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("put %s: %w", id, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	batch := t.db.NewBatch()
	defer batch.Close()
	if err := batch.Set(key(id), value, nil); err != nil {
		return fmt.Errorf("put %s: %w", id, err)
	}
	_, closer, err := t.db.Get(key(id))
	added := errors.Is(err, pebble.ErrNotFound)
	if err == nil {
		err = closer.Close()
	}
	if err != nil && !added {
		return fmt.Errorf("put %s: %w", id, err)
	}
	rows := t.rows
	if added {
		rows++
	}
	if rows > t.limit {
		n, err := t.dropOldest(batch, rows-t.limit)
		if err != nil {
			return fmt.Errorf("put %s: %w", id, err)
		}
		rows -= n
	}
	if err := batch.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("put %s: %w", id, err)
	}
	t.rows = rows
	return nil
}

// Get returns the row with the given ID, or ErrNotFound.
func (t *Table[T]) Get(id string) (T, error) {
	var zero T
	value, closer, err := t.db.Get(key(id))
	if errors.Is(err, pebble.ErrNotFound) {
		return zero, ErrNotFound
	}
	if err != nil {
		return zero, fmt.Errorf("get %s: %w", id, err)
	}
	defer closer.Close()
	m := t.newMessage()
	if err := proto.Unmarshal(value, m); err != nil {
		return zero, fmt.Errorf("get %s: %w", id, err)
	}
	return m, nil
}

// List returns up to limit rows with IDs less than before ("" for all), newest first, filtered by
// keep if it is not nil. next is the value of before for the next page, or "" on the last page.
func (t *Table[T]) List(before string, limit int, keep func(T) bool) (rows []T, next string, err error) {
	var last string
	err = t.scan(before, func(id string, value []byte) (bool, error) {
		m := t.newMessage()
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

// Close closes the table, which must not be used afterward.
func (t *Table[T]) Close() error {
	if err := t.db.Close(); err != nil {
		return fmt.Errorf("close table: %w", err)
	}
	return nil
}

// scan visits rows with IDs less than before, newest first, until visit returns false.
func (t *Table[T]) scan(before string, visit func(id string, value []byte) (bool, error)) error {
	upper := []byte{'r' + 1}
	if before != "" {
		upper = key(before)
	}
	it, err := t.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'r'}, UpperBound: upper})
	if err != nil {
		return fmt.Errorf("scan table: %w", err)
	}
	for ok := it.Last(); ok; ok = it.Prev() {
		value, err := it.ValueAndErr()
		if err != nil {
			return errors.Join(fmt.Errorf("scan table: %w", err), it.Close())
		}
		more, err := visit(string(it.Key()[1:]), value)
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

// dropOldest deletes up to n of the oldest committed rows and returns the number deleted.
func (t *Table[T]) dropOldest(batch *pebble.Batch, n int) (int, error) {
	it, err := t.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'r'}, UpperBound: []byte{'r' + 1}})
	if err != nil {
		return 0, err
	}
	dropped := 0
	for ok := it.First(); ok && dropped < n; ok = it.Next() {
		if err := batch.Delete(it.Key(), nil); err != nil {
			return 0, errors.Join(err, it.Close())
		}
		dropped++
	}
	return dropped, it.Close()
}

func key(id string) []byte { return append([]byte{'r'}, id...) }
