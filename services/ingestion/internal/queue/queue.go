// Package queue stores accepted requests in a WAL and caches the newest records in memory.
//
// A record is a body followed by a little-endian trailer. The body is the OTLP payload, compressed with
// S2 unless that does not make it smaller. The version says which.
//
//	body | tenant | tenant length (1) | items (4) | receive time in ns (8) | version (1)
package queue

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// Queue is the durable queue of one signal. It is safe for concurrent use.
type Queue struct {
	wal      *wal.Log
	tail     *tailCache
	accounts *accounts
	buffers  *buffer.Pool
}

// Open opens or creates the queue in dir. maxTenants limits the tenants other than the default over
// the lifetime of the queue. cacheBytes is the capacity of the cache of the newest records.
func Open(dir string, opts wal.Options, maxTenants int, cacheBytes int64, buffers *buffer.Pool) (*Queue, error) {
	log, err := wal.Open(dir, opts)
	if err != nil {
		return nil, err
	}

	accounts, err := openAccounts(dir+".tenants.json", log, maxTenants)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}

	if opts.Sync == wal.SyncInterval {
		cacheBytes = 0 // never deliver a record that a power failure could still undo
	}
	return &Queue{wal: log, accounts: accounts, tail: newTailCache(log.Stats().Position, cacheBytes, 1), buffers: buffers}, nil
}

// WAL returns the underlying log, for its checkpoints and statistics.
func (q *Queue) WAL() *wal.Log { return q.wal }

// CacheBytes returns the size of the cached records.
func (q *Queue) CacheBytes() int64 {
	q.tail.mu.Lock()
	defer q.tail.mu.Unlock()

	return q.tail.held
}

// SetReaders sets the number of readers. A record leaves the cache once all have read it.
func (q *Queue) SetReaders(n int) { q.tail.setReaders(n) }

// Append writes a nonempty payload and waits as the fsync policy requires. If payload is a prefix of
// b, the queue retains b; otherwise it takes ownership of payload. Errors are ErrTenantLimit and
// those of the WAL.
func (q *Queue) Append(ctx context.Context, now time.Time, tenant string, items int, b *buffer.Buffer, payload []byte) error {
	if err := q.accounts.register(tenant); err != nil {
		return err
	}

	digest := handoff.Checksum(payload) // computed while the payload is in the CPU cache

	r := record{body: payload, tenant: tenant, items: items, received: now}
	compressed := r.compress(q.buffers)
	position, err := q.wal.Append(ctx, items, r.body, r.trailer())

	compressed.Release()

	if err != nil {
		return err
	}
	q.accounts.accept(tenant, items)
	if &payload[0] != &b.Bytes[0] {
		b = q.buffers.Adopt(payload)
		defer b.Release()
	}
	q.tail.put(slot{position: position, items: items, at: now, tenant: tenant, payload: payload, digest: digest, buffer: b})
	q.tail.throttle(ctx)
	return nil
}

// Close releases the cache and closes the WAL.
func (q *Queue) Close() error {
	q.tail.clear()
	return q.wal.Close()
}

// ProtoSignal converts a signal to its protobuf enum.
func ProtoSignal(s otlp.Signal) handoffv1.Signal { return handoffv1.Signal(s) + 1 }
