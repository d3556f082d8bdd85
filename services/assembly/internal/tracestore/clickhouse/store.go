package clickhouse

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	driver "github.com/ClickHouse/clickhouse-go/v2"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// callTimeout bounds an operation, and deleteTimeout the deletion of a tenant.
	callTimeout, deleteTimeout = time.Minute, 10 * time.Minute
	// maxUncommitted is the number of restarts for which an interrupted write is remembered. If its
	// spans are replayed even later, the ledger counts them as duplicates.
	maxUncommitted = 100
	// maxRetention keeps the expiry time within the range of DateTime.
	maxRetention = 30 * 365 * 24 * time.Hour
)

// Options configures a Store.
type Options struct {
	// Retention is the TTL of the tables. Reads omit traces as soon as Retain expires them.
	Retention time.Duration
	// Rand returns a uniformly distributed number. It must be safe for concurrent use.
	Rand func() uint64
}

// Store implements tracestore.Store.
type Store struct {
	tracestore.Checkpoint
	local tracestore.Store // holds the checkpoint and receives no traces
	db    *clickhouse.DB
	opts  Options
	codec *blockCodec
	// idleEncoder keeps the buffers of one write for the next.
	idleEncoder chan *spanEncoder

	created, closed atomic.Bool
	expiredBefore   atomic.Int64 // Unix nanoseconds

	// uncommitted holds the ID of the write that was next when each earlier run ended.
	uncommitted []uint64

	writeMu sync.Mutex // serializes commits and guards nextWrite
	// nextWrite identifies the rows of the next commit, including its retries.
	nextWrite uint64
}

// Open returns a store that keeps its checkpoint in local and closes it on Close. The tables are
// created on first use.
func Open(ctx context.Context, db *clickhouse.DB, local tracestore.Store, now time.Time, o Options) (*Store, error) {
	rec, err := local.Recover()
	if err != nil {
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	o.Retention = min(o.Retention, maxRetention)
	codec, err := newBlockCodec()
	if err != nil {
		return nil, err
	}
	s := &Store{Checkpoint: local, local: local, db: db, opts: o, codec: codec, idleEncoder: make(chan *spanEncoder, 1), nextWrite: o.Rand()}
	for b := rec.WriteState; len(b) >= 8; b = b[8:] {
		s.uncommitted = append(s.uncommitted, binary.BigEndian.Uint64(b))
	}
	s.uncommitted = s.uncommitted[max(0, len(s.uncommitted)-maxUncommitted):]
	if err := local.Commit(ctx, &tracestore.Commit{Time: now, WriteState: s.writeState(s.nextWrite)}); err != nil {
		return nil, fmt.Errorf("write checkpoint: %w", err)
	}
	return s, nil
}

// writeState encodes the IDs of the writes that would be uncommitted after a crash.
func (s *Store) writeState(next uint64) (b []byte) {
	for _, write := range slices.Concat(s.uncommitted, []uint64{next}) {
		b = binary.BigEndian.AppendUint64(b, write)
	}
	return b
}

// Close implements tracestore.Store. It does not close the connection pool.
func (s *Store) Close() error {
	s.closed.Store(true)
	return s.local.Close()
}

// call runs an operation with a deadline, once the tables exist.
func (s *Store) call(ctx context.Context, timeout time.Duration, operation string, run func(context.Context) error) error {
	if s.closed.Load() {
		return tracestore.ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := s.createTables(ctx)
	if err == nil {
		err = run(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s in ClickHouse: %w", operation, err)
	}
	return nil
}

func (s *Store) createTables(ctx context.Context) error {
	if s.created.Load() {
		return nil
	}
	for _, t := range []table{spansSchema(), blocksSchema(), partsSchema(), indexSchema()} {
		if err := t.create(ctx, s.db, s.opts.Retention); err != nil {
			return classify(err)
		}
	}
	s.created.Store(true)
	return nil
}

// classify marks an error from the driver as tracestore.ErrUnavailable unless the server sent it.
func classify(err error) error {
	var exception *driver.Exception
	if err == nil || errors.As(err, &exception) || errors.Is(err, ErrLayout) || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w: %w", tracestore.ErrUnavailable, err)
}

// query scans each row of a result into dest and then calls visit.
func (s *Store) query(ctx context.Context, statement clickhouse.SQL, dest []any, visit func() error) error {
	rows, err := s.db.Query(ctx, statement.Text, statement.Args...)
	if err != nil {
		return classify(err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		if err := visit(); err != nil {
			return err
		}
	}
	return classify(rows.Err())
}

// queryRow scans a result of one row.
func (s *Store) queryRow(ctx context.Context, statement clickhouse.SQL, dest ...any) error {
	return s.query(ctx, statement, dest, func() error { return nil })
}

// Retain implements tracestore.Store. ClickHouse deletes the rows by TTL, up to a day later. Retain
// also creates the tables, and expires traces that were stored on the local disk earlier.
func (s *Store) Retain(ctx context.Context, before time.Time, maxBytes int64) (int, error) {
	s.expiredBefore.Store(max(before.UnixNano(), 0))
	if err := s.call(ctx, callTimeout, "create tables", func(context.Context) error { return nil }); err != nil {
		return 0, err
	}
	return s.local.Retain(ctx, before, maxBytes)
}

// Delete implements tracestore.Store. ClickHouse hides the rows at once and frees their space when
// it merges or drops their data parts.
func (s *Store) Delete(ctx context.Context, tenant string) (int, error) {
	var traces uint64
	err := s.call(ctx, deleteTimeout, "delete traces of tenant "+tenant, func(ctx context.Context) error {
		err := s.queryRow(ctx, clickhouse.Bind("SELECT uniqExact(Digest) FROM "+indexTable+" WHERE ?", s.indexScope(&tracestore.Query{Tenant: tenant})), &traces)
		if err != nil {
			return err
		}
		for _, name := range []string{indexTable, partsTable, blocksTable, spansTable} {
			if err := s.db.Exec(ctx, "DELETE FROM "+s.db.Local(name)+" WHERE Tenant = ?", tenant); err != nil {
				return classify(err)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	earlier, err := s.local.Delete(ctx, tenant)
	return int(traces) + earlier, err
}
