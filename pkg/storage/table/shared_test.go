package table_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func newShared(t *testing.T, server *clickhousetest.Server) *table.Shared {
	return &table.Shared{DB: server.Open(t), Log: slog.New(slog.DiscardHandler), OnSuperseded: func(error) {}}
}

// sharedOpener uses an empty directory each time.
func sharedOpener(t *testing.T, shared *table.Shared) opener {
	return func(limit int) *incidents {
		tb, err := table.Open(shared, "incidents", filepath.Join(t.TempDir(), "incidents"), limit, newIncident)
		require.NoError(t, err)
		return tb
	}
}

func TestIntegrationShared(t *testing.T) {
	testConformance(t, func(t *testing.T) opener { return sharedOpener(t, newShared(t, clickhousetest.New(t))) })
}

func TestIntegrationLateWriteOfPredecessorHasNoEffect(t *testing.T) {
	shared := newShared(t, clickhousetest.New(t))
	superseded := make(chan error, 1)
	shared.OnSuperseded = func(err error) { superseded <- err }
	open := sharedOpener(t, shared)
	old := open(10)
	put(t, old, "a", "old")
	put(t, old, "b", "kept")

	successor := open(10)
	put(t, successor, "a", "new")

	late := map[string]*diagnosisv1.Incident{"a": {Title: "late"}, "b": nil, "c": {Title: "late"}}
	require.ErrorIs(t, old.Commit("shop", late, []byte("late")), table.ErrSuperseded)
	require.Len(t, superseded, 1)
	require.NoError(t, old.Close())
	require.NoError(t, successor.Close())

	// A process that crashed while it copied the rows.
	require.NoError(t, shared.DB.Exec(t.Context(), "INSERT INTO incidents SELECT max(epoch) + 1, '#claimed', 1, true, '' FROM incidents"))

	third := open(10)
	defer third.Close()
	require.Equal(t, []string{"kept", "new"}, list(t, third))
	checkpoint, err := third.Checkpoint("shop")
	require.NoError(t, err)
	require.Nil(t, checkpoint)
	awaitCount(t, shared, "SELECT uniqExact(epoch) FROM incidents", 1)
}

func awaitCount(t *testing.T, shared *table.Shared, query string, want uint64) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var got uint64
		require.NoError(c, shared.DB.QueryRow(t.Context(), query).Scan(&got))
		require.Equal(c, want, got)
	}, time.Minute, 50*time.Millisecond)
}

func TestIntegrationOutageFailsCommitsButNotReads(t *testing.T) {
	server := clickhousetest.New(t)
	shared := newShared(t, server)
	open := sharedOpener(t, shared)
	tb := open(10)
	put(t, tb, "a", "first")
	server.SetReachable(false)
	require.ErrorIs(t, tb.Put("shop", "b", newIncident()), table.ErrUnavailable)
	require.Equal(t, []string{"first"}, list(t, tb))
	_, err := table.Open(shared, "other", t.TempDir(), 1, newIncident)
	require.ErrorIs(t, err, table.ErrUnavailable)
	server.SetReachable(true)
	put(t, tb, "c", "second")
	require.NoError(t, tb.Close())
	tb = open(10)
	defer tb.Close()
	require.Equal(t, []string{"second", "first"}, list(t, tb))
}

func TestIntegrationCommitWithLostResponseIsReverted(t *testing.T) {
	shared := newShared(t, clickhousetest.New(t))
	conn := &lossyConn{Conn: shared.DB.Conn}
	shared.DB.Conn = conn
	open := sharedOpener(t, shared)
	for _, next := range []func(*incidents){
		func(tb *incidents) { require.NoError(t, tb.Put("bank", "a", nil)) },
		func(*incidents) {
			awaitCount(t, shared, "SELECT count() FROM incidents FINAL WHERE value LIKE '%failed%'", 0)
		},
	} {
		tb := open(10)
		put(t, tb, "a", "stored")
		conn.loseNext.Store(true)
		require.Error(t, tb.Commit("shop", map[string]*diagnosisv1.Incident{"a": {Title: "failed"}, "b": {Title: "failed"}}, nil))
		next(tb)

		successor := open(10)
		require.Equal(t, []string{"stored"}, list(t, successor))
		require.NoError(t, errors.Join(tb.Close(), successor.Close()))
	}
}

// lossyConn reports an error for an insert that succeeded. The server's SetLosingResponses would
// already fail the query that prepares the insert.
type lossyConn struct {
	driver.Conn
	loseNext atomic.Bool
}

func (c *lossyConn) PrepareBatch(ctx context.Context, query string, opts ...driver.PrepareBatchOption) (driver.Batch, error) {
	batch, err := c.Conn.PrepareBatch(ctx, query, opts...)
	if err == nil && c.loseNext.Swap(false) {
		return lossyBatch{batch}, nil
	}
	return batch, err
}

type lossyBatch struct{ driver.Batch }

func (b lossyBatch) Send() error { return errors.Join(b.Batch.Send(), errors.New("response lost")) }
