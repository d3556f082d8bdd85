package blockdb

import (
	"iter"

	"github.com/cockroachdb/pebble/v2"
)

// Batch is a Pebble batch that defers its first error until Commit. It copies keys and values.
type Batch struct {
	batch *pebble.Batch
	err   error
}

// NewBatch returns an empty batch, which the caller must close.
func NewBatch(db *pebble.DB) *Batch { return &Batch{batch: db.NewBatch()} }

// Set sets the value of key.
func (b *Batch) Set(key, value []byte) { b.Check(b.batch.Set(key, value, nil)) }

// Merge appends to the value of key.
func (b *Batch) Merge(key, value []byte) { b.Check(b.batch.Merge(key, value, nil)) }

// Delete deletes key.
func (b *Batch) Delete(key []byte) { b.Check(b.batch.Delete(key, nil)) }

// DeleteRange deletes the keys in [from, to).
func (b *Batch) DeleteRange(from, to []byte) { b.Check(b.batch.DeleteRange(from, to, nil)) }

// DeleteUnflushed deletes the chunks of the partial block. It must precede dropping their segment.
func (b *Batch) DeleteUnflushed() {
	b.DeleteRange([]byte{prefixUnflushed}, []byte{prefixUnflushed + 1})
}

// Keys yields the key of each operation, or the start of its range. It must precede Commit.
func (b *Batch) Keys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for r := b.batch.Reader(); ; {
			_, key, _, ok, err := r.Next()
			b.Check(err)

			if !ok || !yield(key) {
				return
			}
		}
	}
}

// Check makes Commit fail if err is not nil.
func (b *Batch) Check(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Commit applies the batch, unless an earlier operation failed.
func (b *Batch) Commit(o *pebble.WriteOptions) error {
	if b.err != nil {
		return b.err
	}
	return b.batch.Commit(o)
}

// Close releases the batch.
func (b *Batch) Close() { _ = b.batch.Close() } // fails only if already closed
