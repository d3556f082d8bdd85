package ingestion

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
)

const (
	recordVersion = 3
	trailerBytes  = 14 // excluding the tenant
)

// Cursor tracks how far a consumer has processed the WAL.
type cursor interface {
	Released() uint64
	Release(position uint64) error
}

// Reader reads a queue for one consumer, from the tail cache if possible and otherwise from disk.
// It implements handoff.Source. Calls to Next must not overlap.
type follower struct {
	stream     *stream
	cursor     cursor
	primary    bool           // appends are throttled while this reader lags
	skipTo     *atomic.Uint64 // positions up to this one are skipped
	reader     *wal.Reader
	next       uint64  // next position of reader
	spare      *buffer // buffer for the next record from disk; may be nil
	totalKnown bool    // required for reading from the tail cache
	total      uint64  // cumulative item count of the last entry

	rereadMu sync.Mutex // guards the fields below
	rereader *wal.Reader
}

// Next implements handoff.Source.
func (f *follower) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	if f.skipTo != nil && f.skipTo.Load() > after {
		after, f.totalKnown = f.skipTo.Load(), false
	}
	if s, ok := f.fromTail(ctx, after+1); ok {
		f.total += uint64(s.items) // positions are consecutive
		return handoff.Entry{
			Position: s.position, Total: f.total, Items: s.items, ReceiveTime: s.at, Tenant: s.tenant,
			Payload: s.payload, Digest: s.digest, Free: s.buffer.Release,
		}, nil
	}
	if f.reader == nil || f.next != after+1 {
		f.reader = f.stream.log.Reader(after + 1)
		f.reader.Room = f.allocate
	}
	rec, err := f.reader.Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return handoff.Entry{}, handoff.ErrEnded
	}
	if err != nil {
		return handoff.Entry{}, err
	}
	f.next, f.total, f.totalKnown = rec.Position+1, rec.Total, true
	e := handoff.Entry{Position: rec.Position, Total: rec.Total, Items: int(rec.Weight)}
	e.Fault = decodeRecord(rec.Data, &e)
	e.Free, f.spare = f.spare.Release, nil
	return e, nil
}

// fromTail returns the record at position if it is cached. The cache has no cumulative item counts,
// so it is only usable once total is known.
func (f *follower) fromTail(ctx context.Context, position uint64) (slot, bool) {
	if !f.totalKnown {
		return slot{}, false
	}
	return f.stream.tail.take(ctx, position, f.primary)
}

// allocate provides pooled memory for a record read from disk, so that a lagging reader does not
// also pay for page faults.
func (f *follower) allocate(n int) []byte {
	if f.spare == nil || cap(f.spare.Bytes) < n {
		f.spare.Release()
		f.spare = f.stream.door.buffers.Get(n)
	}
	return f.spare.Bytes[:n]
}

// Read implements handoff.Source. It rereads a record for retransmission.
func (f *follower) Read(ctx context.Context, position uint64) ([]byte, error) {
	f.rereadMu.Lock()
	defer f.rereadMu.Unlock()
	if f.rereader == nil {
		f.rereader = f.stream.log.Reader(position)
	}
	f.rereader.Seek(position)
	rec, err := f.rereader.Next(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return nil, handoff.ErrEnded
	}
	if err != nil {
		return nil, err
	}
	if rec.Position != position {
		return nil, fmt.Errorf("WAL record %d is no longer readable", position)
	}
	var e handoff.Entry
	if err := decodeRecord(rec.Data, &e); err != nil {
		return nil, err
	}
	return e.Payload, nil
}

// Released implements handoff.Source.
func (f *follower) Released() uint64 { return f.cursor.Released() }

// Release implements handoff.Source.
func (f *follower) Release(position uint64) error { return f.cursor.Release(position) }

// appendTrailer appends a record's metadata to b. See the package comment for the layout.
func appendTrailer(b []byte, at time.Time, items int, tenant string) []byte {
	b = append(b, tenant...)
	b = append(b, byte(len(tenant)))
	b = binary.LittleEndian.AppendUint32(b, uint32(items))
	b = binary.LittleEndian.AppendUint64(b, uint64(at.UnixNano()))
	return append(b, recordVersion)
}

// decodeRecord sets the payload, tenant and receive time of e. The payload aliases record.
func decodeRecord(record []byte, e *handoff.Entry) error {
	n := len(record)
	if n < trailerBytes || record[n-1] != recordVersion || n < trailerBytes+int(record[n-trailerBytes]) {
		return fmt.Errorf("WAL record of %d bytes is truncated or not version %d", n, recordVersion)
	}
	end := n - trailerBytes
	start := end - int(record[end])
	e.Payload, e.Tenant = record[:start:start], string(record[start:end])
	e.ReceiveTime = time.Unix(0, int64(binary.LittleEndian.Uint64(record[n-9:]))).UTC()
	return nil
}
