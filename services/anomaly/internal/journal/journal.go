// Package journal keeps recent OTLP metrics requests, from which a restart restores streams and their
// baselines. The metric store cannot do that, because the Prometheus translation drops start times,
// attribute types and the original names.
package journal

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/storage/wal"
)

const segmentBytes = 8 << 20

// Record is one request. It is encoded as the receive time in little-endian Unix nanoseconds, the
// tenant, a zero byte and the payload.
type Record struct {
	Tenant   string
	Received time.Time
	Payload  []byte
}

// Options configures a Journal. The oldest records are deleted first.
type Options struct {
	Dir       string
	Retention time.Duration // relative to the receive time of the latest record
	MaxBytes  int64
	Log       *slog.Logger
}

// Journal is a bounded log of records. It is safe for concurrent use.
type Journal struct {
	opts Options
	log  *wal.Log

	mu        sync.Mutex // guards the fields below and orders appends
	entries   []entry    // unreleased records, oldest first
	sizeBytes int64
}

type entry struct {
	position  uint64
	received  time.Time
	sizeBytes int64
}

// Open opens a journal and calls apply for each record in order. Records that are corrupt or for
// which apply fails are logged and skipped.
func Open(opts Options, apply func(Record) error) (*Journal, error) {
	// Allow headroom, because only complete segments can be freed.
	log, err := wal.Open(opts.Dir, wal.Options{SegmentBytes: segmentBytes, MaxBytes: opts.MaxBytes + 3*segmentBytes, Log: opts.Log})
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	j := &Journal{opts: opts, log: log}
	if err := j.replay(apply); err != nil {
		return nil, errors.Join(fmt.Errorf("read journal: %w", err), log.Close())
	}
	return j, nil
}

func (j *Journal) replay(apply func(Record) error) error {
	stats := j.log.Stats()
	reader := j.log.Reader(stats.Released + 1)
	for last := stats.Released; last < stats.Position; {
		// If the tail is corrupt, the reader blocks until the timeout.
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		raw, err := reader.Next(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			j.opts.Log.Error("end of the journal is unreadable", "position", last)
			return nil
		}
		if err != nil {
			return err
		}
		last = raw.Position
		r, err := decode(raw.Data)
		if err == nil {
			j.track(last, r)
			err = apply(r)
		}
		if err != nil {
			j.opts.Log.Error("skipping undecodable journal record", "position", last, "error", err)
		}
	}
	return nil
}

// Append writes r durably, first releasing the records that exceed the age or size limit.
func (j *Journal) Append(ctx context.Context, r Record) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trim(r.Received.Add(-j.opts.Retention), j.opts.MaxBytes-int64(len(r.Payload)))
	header := binary.LittleEndian.AppendUint64(nil, uint64(r.Received.UnixNano()))
	position, err := j.log.Append(ctx, 1, append(header, r.Tenant+"\x00"...), r.Payload)
	if err != nil {
		return fmt.Errorf("append to journal: %w", err)
	}
	j.track(position, r)
	return nil
}

func (j *Journal) track(position uint64, r Record) {
	j.entries = append(j.entries, entry{position, r.Received, int64(len(r.Payload))})
	j.sizeBytes += int64(len(r.Payload))
}

func (j *Journal) trim(before time.Time, maxBytes int64) {
	n := 0
	for ; n < len(j.entries) && (j.entries[n].received.Before(before) || j.sizeBytes > maxBytes); n++ {
		j.sizeBytes -= j.entries[n].sizeBytes
	}
	if n > 0 {
		_ = j.log.Release(j.entries[n-1].position) // a failed release is covered by the next one
		j.entries = j.entries[n:]
	}
}

// Close closes the journal. Later appends fail.
func (j *Journal) Close() error { return j.log.Close() }

func decode(data []byte) (Record, error) {
	tenant, payload, ok := bytes.Cut(data[min(8, len(data)):], []byte{0})
	if !ok {
		return Record{}, fmt.Errorf("record of %d bytes has no header", len(data))
	}
	return Record{string(tenant), time.Unix(0, int64(binary.LittleEndian.Uint64(data))), payload}, nil
}
