package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// Cursor tracks how far a consumer has processed the WAL.
type Cursor interface {
	Released() uint64
	Release(position uint64) error
}

// Reader reads a queue for one consumer, from the tail cache if possible and otherwise from disk.
// It implements handoff.Source. Calls to Next must not overlap.
type Reader struct {
	queue      *Queue
	cursor     Cursor
	primary    bool          // appends are throttled while this reader lags
	skipTo     atomic.Uint64 // positions up to this one are skipped
	reader     *wal.Reader
	next       uint64         // next position of reader
	spare      *buffer.Buffer // buffer for the next record from disk; may be nil
	totalKnown bool           // required for reading from the tail cache
	total      uint64         // cumulative item count of the last entry

	rereadMu sync.Mutex // guards the fields below
	rereader *wal.Reader
}

// PrimaryReader returns the reader for the consuming service. Appends are throttled while it lags.
// It must be created before the first Append.
func (q *Queue) PrimaryReader(c Cursor) *Reader {
	return &Reader{queue: q, cursor: c, primary: true, totalKnown: true, total: q.wal.Stats().Total}
}

// NewReader returns a reader that never throttles appends. Call SetCursor before using it.
func (q *Queue) NewReader() *Reader { return &Reader{queue: q} }

// SetCursor sets where the reader's progress is stored.
func (r *Reader) SetCursor(c Cursor) { r.cursor = c }

// SkipTo makes Next skip all records up to position. It is safe for concurrent use.
func (r *Reader) SkipTo(position uint64) { r.skipTo.Store(position) }

// Next implements handoff.Source.
func (r *Reader) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	e, err := r.nextEntry(ctx, after)
	if err == nil && r.primary {
		r.queue.accounts.read(&e)
	}
	return e, err
}

func (r *Reader) nextEntry(ctx context.Context, after uint64) (handoff.Entry, error) {
	if r.skipTo.Load() > after {
		after, r.totalKnown = r.skipTo.Load(), false
	}
	if s, ok := r.fromTail(ctx, after+1); ok {
		r.total += uint64(s.items) // positions are consecutive
		return handoff.Entry{
			Position: s.position, Total: r.total, Items: s.items, ReceiveTime: s.at, Tenant: s.tenant,
			Payload: s.payload, Checksum: s.digest, Free: s.buffer.Release,
		}, nil
	}
	if r.reader == nil || r.next != after+1 {
		r.reader = r.queue.wal.Reader(after + 1)
		r.reader.Alloc = r.allocate
	}

	rec, err := r.reader.Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return handoff.Entry{}, handoff.ErrSourceClosed
	}
	if err != nil {
		return handoff.Entry{}, err
	}

	r.next, r.total, r.totalKnown = rec.Position+1, rec.Total, true
	e := handoff.Entry{Position: rec.Position, Total: rec.Total, Items: int(rec.Weight)}
	e.Err = r.decode(rec.Data, &e)
	e.Free, r.spare = r.spare.Release, nil
	return e, nil
}

// decode sets the payload, tenant and receive time of e from data, which is in r.spare. So is the payload.
func (r *Reader) decode(data []byte, e *handoff.Entry) error {
	stored, err := parseRecord(data)
	if err != nil {
		return err
	}

	if stored.isCompressed {
		defer r.spare.Release()

		r.spare = nil
	}

	e.Tenant = stored.tenant
	e.ReceiveTime = stored.received
	e.Payload, err = stored.payload(r.allocate)
	return err
}

// fromTail returns the record at position if it is cached. The cache has no cumulative item counts,
// so it is only usable once total is known.
func (r *Reader) fromTail(ctx context.Context, position uint64) (slot, bool) {
	if !r.totalKnown {
		return slot{}, false
	}
	return r.queue.tail.take(ctx, position, r.primary)
}

// allocate provides pooled memory for a record read from disk, so that a lagging reader does not
// also pay for page faults.
func (r *Reader) allocate(n int) []byte {
	if r.spare == nil || cap(r.spare.Bytes) < n {
		r.spare.Release()
		r.spare = r.queue.buffers.Get(n)
	}
	return r.spare.Bytes[:n]
}

// Read implements handoff.Source. It rereads a record for retransmission.
func (r *Reader) Read(ctx context.Context, position uint64) ([]byte, error) {
	r.rereadMu.Lock()
	defer r.rereadMu.Unlock()
	if r.rereader == nil {
		r.rereader = r.queue.wal.Reader(position)
	}
	r.rereader.Seek(position)
	rec, err := r.rereader.Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return nil, handoff.ErrSourceClosed
	}
	if err != nil {
		return nil, err
	}
	if rec.Position != position {
		return nil, fmt.Errorf("WAL record %d is no longer readable", position)
	}

	stored, err := parseRecord(rec.Data)
	if err != nil {
		return nil, err
	}
	return stored.payload(newBytes)
}

func newBytes(n int) []byte { return make([]byte, n) }

// Released implements handoff.Source.
func (r *Reader) Released() uint64 { return r.cursor.Released() }

// Release implements handoff.Source.
func (r *Reader) Release(position uint64) error {
	var err error
	if r.primary {
		err = r.queue.accounts.release(position)
	}
	return errors.Join(err, r.cursor.Release(position)) // even after an error, to free a full disk
}
