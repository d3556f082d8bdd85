// Package sharedlog keeps the input of the anomaly service, and snapshots of its state, in ClickHouse.
//
// A writer claims an epoch that is higher than all others, numbers its entries from the claim at
// index 0, and checks for a higher epoch after each insert. An entry that was written successfully is
// therefore visible to every reader that sees a later epoch, whatever the clocks and leases are. An
// entry whose write failed may be seen by some readers and not by others, so applying it together
// with its retry must have the same effect as applying only the retry.
//
// Errors of ClickHouse wrap table.ErrUnavailable.
package sharedlog

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/table"
)

const (
	logTable, snapshotTable = "anomaly_log", "anomaly_snapshots"
	statementTimeout        = 15 * time.Second
	// ddlTimeout is longer, because DDL on a cluster waits for every server.
	ddlTimeout = 2 * time.Minute
	durable    = "fsync_after_insert = 1, fsync_part_directory = 1"
)

// Position identifies an entry. The zero value precedes all entries.
type Position struct{ Epoch, Index uint64 }

// Compare returns -1, 0 or 1 if p precedes, equals or follows q.
func (p Position) Compare(q Position) int {
	if c := cmp.Compare(p.Epoch, q.Epoch); c != 0 {
		return c
	}
	return cmp.Compare(p.Index, q.Index)
}

// Bytes encodes p for ParsePosition.
func (p Position) Bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, p.Epoch), p.Index)
}

// ParsePosition reverses Position.Bytes. It returns the zero value for nil.
func ParsePosition(b []byte) Position {
	if len(b) != 16 {
		return Position{}
	}
	return Position{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// Entry is a group of writes.
type Entry struct {
	Position
	// Time has microsecond precision and does not decrease within an epoch.
	Time time.Time
	// Metrics is separate from the other writes, so that Replay can omit it.
	Metrics, Other []byte
}

// Log is the log in one database. It is safe for concurrent use.
type Log struct{ db *clickhouse.DB }

// New returns the log in db without connecting to it.
func New(db *clickhouse.DB) *Log { return &Log{db} }

func (l *Log) context(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(l.db.Consistent(ctx), statementTimeout)
}

func wrap(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s ClickHouse table %s: %w", table.ErrUnavailable, operation, name, err)
}

// Create creates the tables that do not exist.
func (l *Log) Create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ddlTimeout)
	defer cancel()
	if err := l.db.CheckFormat(ctx); err != nil {
		return wrap("open", logTable, err)
	}

	for _, t := range []clickhouse.Table{{
		Name: logTable,
		Columns: "epoch UInt64, idx UInt64, time_us Int64, metrics_bytes UInt64, other_bytes UInt64, " +
			"metrics String CODEC(ZSTD(1)), other String CODEC(ZSTD(1))",
		Clauses: "PARTITION BY (epoch, " + hour + ") ORDER BY (epoch, idx) SETTINGS index_granularity = 64, " + durable,
	}, {
		Name:    snapshotTable,
		Columns: "name String, epoch UInt64, time_us Int64, chunk UInt32, last Bool, data String",
		Clauses: "PARTITION BY (name, epoch, time_us) ORDER BY (name, epoch, time_us, chunk) SETTINGS index_granularity = 1, " + durable,
	}} {
		var exists uint8
		err := l.db.QueryRow(ctx, "EXISTS TABLE "+t.Name).Scan(&exists)
		if err == nil && exists == 0 {
			t.ShardKey = "epoch % 1" // one shard, because a query must see one state of the table
			err = l.db.CreateTable(ctx, t)
		}
		if err != nil {
			return wrap("create", t.Name, err)
		}
	}
	return nil
}

// hour is the second part of the partition key of the log.
const hour = "intDiv(time_us, 3600000000)"

// Writer appends to one epoch. It is not safe for concurrent use.
type Writer struct {
	log  *Log
	last Entry // without data
}

// Claim starts an epoch. The writes of all earlier Writers fail from then on.
func (l *Log) Claim(ctx context.Context, now time.Time) (*Writer, error) {
	latest, err := l.latestEpoch(ctx)
	if err != nil {
		return nil, err
	}
	// Concurrent claims must differ.
	w := &Writer{l, Entry{Position: Position{Epoch: latest + 1 + uint64(rand.Uint32())}, Time: now.Truncate(time.Microsecond)}}
	return w, w.Write(ctx, w.last)
}

// Position returns the position of the claim or of the last result of Next.
func (w *Writer) Position() Position { return w.last.Position }

// Next returns the next entry, which must be written successfully before Next is called again.
func (w *Writer) Next(now time.Time, metrics, other []byte) Entry {
	w.last.Index++
	w.last.Time = time.UnixMicro(max(now.UnixMicro(), w.last.Time.UnixMicro()))
	return Entry{w.last.Position, w.last.Time, metrics, other}
}

// Write stores a result of Next durably, and may be repeated. It returns table.ErrSuperseded if a
// later epoch has been claimed.
func (w *Writer) Write(ctx context.Context, e Entry) error {
	err := w.log.insert(ctx, logTable, e.Epoch, e.Index, e.Time.UnixMicro(), uint64(len(e.Metrics)), uint64(len(e.Other)), e.Metrics, e.Other)
	if err != nil {
		return err
	}

	latest, err := w.log.latestEpoch(ctx)
	if err == nil && latest > e.Epoch {
		return fmt.Errorf("%w %s", table.ErrSuperseded, logTable)
	}
	return err
}

func (l *Log) insert(ctx context.Context, name string, row ...any) error {
	ctx, cancel := l.context(ctx)
	defer cancel()

	batch, err := l.db.PrepareBatch(ctx, "INSERT INTO "+name)
	if err != nil {
		return wrap("write", name, err)
	}
	defer batch.Close()
	if err := batch.Append(row...); err != nil {
		return wrap("write", name, err)
	}
	return wrap("write", name, batch.Send())
}

func (l *Log) latestEpoch(ctx context.Context) (epoch uint64, err error) {
	ctx, cancel := l.context(ctx)
	defer cancel()

	err = l.db.QueryRow(ctx, "SELECT max(epoch) FROM "+logTable).Scan(&epoch)
	return epoch, wrap("read", logTable, err)
}

// query calls visit after scanning each row into dest.
func (l *Log) query(ctx context.Context, name string, q clickhouse.SQL, visit func(), dest ...any) error {
	ctx, cancel := l.context(ctx)
	defer cancel()

	rows, err := l.db.Query(ctx, q.Text, q.Args...)
	if err != nil {
		return wrap("read", name, err)
	}
	defer rows.Close()

	for err == nil && rows.Next() {
		if err = rows.Scan(dest...); err == nil {
			visit()
		}
	}
	return wrap("read", name, errors.Join(err, rows.Err()))
}

func (l *Log) dropPartition(ctx context.Context, name string, key clickhouse.SQL) error {
	ctx, cancel := context.WithTimeout(ctx, ddlTimeout)
	defer cancel()
	return wrap("delete from", name, l.db.Exec(ctx, "ALTER TABLE "+l.db.Local(name)+" DROP PARTITION "+key.Text, key.Args...))
}

// Truncate deletes the oldest entries that precede both keep and cutoff, in whole hours of an epoch.
func (l *Log) Truncate(ctx context.Context, keep Position, cutoff time.Time) error {
	type partition struct {
		last         Position
		hour, timeUS int64
	}
	var p partition
	var partitions []partition
	q := clickhouse.Bind("SELECT epoch, " + hour + " AS h, max(idx), max(time_us) FROM " + logTable + " GROUP BY epoch, h ORDER BY epoch, h")
	if err := l.query(ctx, logTable, q, func() { partitions = append(partitions, p) }, &p.last.Epoch, &p.hour, &p.last.Index, &p.timeUS); err != nil {
		return err
	}

	for _, p := range partitions {
		if p.last.Compare(keep) >= 0 || p.timeUS >= cutoff.UnixMicro() {
			break
		}
		if err := l.dropPartition(ctx, logTable, clickhouse.Bind("(?, ?)", p.last.Epoch, p.hour)); err != nil {
			return err
		}
	}
	return nil
}
