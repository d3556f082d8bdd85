package anomaly

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/wal"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// A journal record starts with its type and the receive time in little-endian Unix nanoseconds.
const (
	recordPoints  = 'p' // an ObserveRequest
	recordMetrics = 'm' // an ExportMetricsServiceRequest
	recordHeader  = 9
	segmentBytes  = 8 << 20
)

// journal stores recent inputs for replay after a restart. It is guarded by Service.writeMu.
type journal struct {
	log       *wal.Log
	logger    *slog.Logger
	retention time.Duration
	maxBytes  int64
	entries   []journalEntry // unreleased records, oldest first
	size      int64          // total bytes of entries
}

// journalEntry locates a record in the WAL.
type journalEntry struct {
	position uint64
	received int64 // Unix ns
	size     int64
}

func openJournal(dir string, cfg Config, log *slog.Logger) (*journal, error) {
	// Allow headroom, because only complete segments can be freed.
	l, err := wal.Open(dir, wal.Options{SegmentBytes: segmentBytes, MaxBytes: cfg.JournalBytes + 3*segmentBytes, Log: log})
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	return &journal{log: l, logger: log, retention: cfg.ReplayWindow, maxBytes: cfg.JournalBytes}, nil
}

// replay applies the inputs received after since in order. Undecodable records are logged and
// skipped.
func (j *journal) replay(since time.Time, apply func(input)) error {
	stats := j.log.Stats()
	r := j.log.Reader(stats.Released + 1)
	for last := stats.Released; last < stats.Position; {
		record, err := j.next(r)
		if errors.Is(err, context.DeadlineExceeded) {
			j.logger.Error("end of the journal is unreadable", "position", last)
			return nil
		}
		if err != nil {
			return fmt.Errorf("read journal: %w", err)
		}
		last = record.Position
		in, err := decodeInput(record.Data)
		if err != nil {
			j.logger.Error("skipping undecodable journal record", "position", last, "error", err)
			continue
		}
		j.track(last, in.received, int64(len(record.Data)))
		if in.received.After(since) {
			apply(in)
		}
	}
	return nil
}

// next reads a record that should exist. If the tail is corrupt, the reader blocks until the
// timeout.
func (j *journal) next(r *wal.Reader) (wal.Record, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return r.Next(ctx)
}

// append writes in durably, first releasing records that exceed the age or size limit.
func (j *journal) append(ctx context.Context, in input) error {
	kind, m := byte(recordPoints), proto.Message(&anomalyv1.ObserveRequest{Points: in.points})
	if in.metrics != nil {
		kind, m = recordMetrics, in.metrics
	}
	payload, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("append to journal: %w", err)
	}
	j.trim(in.received.Add(-j.retention).UnixNano(), int64(len(payload)))
	header := binary.LittleEndian.AppendUint64([]byte{kind}, uint64(in.received.UnixNano()))
	position, err := j.log.Append(ctx, 1, header, payload)
	if err != nil {
		return fmt.Errorf("append to journal: %w", err)
	}
	j.track(position, in.received, int64(recordHeader+len(payload)))
	return nil
}

func (j *journal) track(position uint64, received time.Time, size int64) {
	j.entries = append(j.entries, journalEntry{position, received.UnixNano(), size})
	j.size += size
}

// trim releases records older than before, and more until incoming bytes fit. A failed release is
// covered by the next one.
func (j *journal) trim(before, incoming int64) {
	n := 0
	for ; n < len(j.entries) && (j.entries[n].received < before || j.size+incoming > j.maxBytes); n++ {
		j.size -= j.entries[n].size
	}
	if n > 0 {
		_ = j.log.Release(j.entries[n-1].position)
		j.entries = append(j.entries[:0], j.entries[n:]...)
	}
}

func (j *journal) close() error { return j.log.Close() }

func decodeInput(record []byte) (input, error) {
	if len(record) < recordHeader {
		return input{}, fmt.Errorf("journal record must be at least %d bytes, got %d", recordHeader, len(record))
	}
	in := input{received: time.Unix(0, int64(binary.LittleEndian.Uint64(record[1:])))}
	var err error
	switch body := record[recordHeader:]; record[0] {
	case recordPoints:
		req := &anomalyv1.ObserveRequest{}
		err = proto.Unmarshal(body, req)
		in.points = req.GetPoints()
	case recordMetrics:
		in.metrics = &collectorv1.ExportMetricsServiceRequest{}
		err = proto.Unmarshal(body, in.metrics)
	default:
		err = fmt.Errorf("unknown journal record type %q", record[0])
	}
	return in, err
}
