package ingest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/internal/testing/disktest"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Records are rebatched, reordered, delayed, repeated by the client and redelivered after crashes
// that lose unsynced data, while responses of the metric store get lost.
func TestCountsDoNotDependOnDelivery(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		records, want := drawRecords(t)
		fs, out := vfs.NewCrashableMem(), newSink()
		in := newIngester(t, testConfig(), fs, "logs", smallOptions, out)
		defer func() { require.NoError(t, in.Close()) }()
		var wal []handoff.Batch
		send := func(p []byte) {
			delay := time.Duration(rapid.IntRange(0, 300).Draw(t, "delay")) * time.Second
			wal = append(wal, batch(uint64(len(wal)+1), received.Add(delay), p))
			deliver(t, in, wal[rapid.IntRange(0, len(wal)-1).Draw(t, "redeliver from"):]...)
		}
		for part := range slices.Chunk(records, rapid.IntRange(2, 8).Draw(t, "batch size")) {
			send(request(t, "s", part...))

			switch rapid.IntRange(0, 3).Draw(t, "event") {
			case 1:
				send(rapid.SampledFrom(wal).Draw(t, "retry").Payload)
			case 2:
				out.err = rapid.SampledFrom([]error{nil, errors.New("response lost")}).Draw(t, "response")
				require.ErrorIs(t, in.report(context.Background()), out.err)
			case 3:
				fs = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))})
				require.NoError(t, in.Close())
				in = newIngester(t, testConfig(), fs, "logs", smallOptions, out)
			}
		}

		out.err = nil
		require.NoError(t, in.report(context.Background()))
		require.Equal(t, want, out.counts)

		page, err := defaultTenant(t, in).Records().Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 10_000})
		require.NoError(t, err)
		require.Len(t, page.Logs, len(records))
		ledger, mined := defaultTenant(t, in).Ledger(), uint64(0)
		for _, row := range templates(t, in) {
			mined += row.GetCount()
		}
		require.EqualValues(t, len(records), mined)
		require.Equal(t, mined, ledger.Stored)
		require.Equal(t, ledger.Received, ledger.Stored+ledger.Discarded[reasonDuplicate])
	})
}

// drawRecords returns the shuffled records of a three-year-old recording and their counts.
func drawRecords(t *rapid.T) (records []*otlplogsv1.LogRecord, counts map[sample]float64) {
	start, miner := received.AddDate(-3, 0, 0), drain.New("s", drain.Limits{Templates: 10, Tokens: 10})
	counts = map[sample]float64{}
	for i := range int64(rapid.IntRange(1, 20).Draw(t, "records")) {
		body := fmt.Sprintf(rapid.SampledFrom([]string{"took %d ms", "user %d logged in"}).Draw(t, "body"), i)
		r, severity := record(start.Add(time.Duration(i+1)*time.Second-1), body), rapid.SampledFrom([]string{"info", "warn", "error"}).Draw(t, "severity")
		r.SeverityText = severity
		records = append(records, r)
		counts[sample{tenant.Default, "s", miner.Add(drain.Line{Text: body}).ID.String(), severity, start.UnixMilli() + (i/5+1)*5000}]++
	}
	return rapid.Permutation(records).Draw(t, "order"), counts
}

func TestLedgerAccountsForEveryRecord(t *testing.T) {
	out := newSink()
	in := inMemory(t, testConfig(), out)
	mixed := request(t, "s", record(received.Add(5*time.Minute), "x"), record(received.Add(time.Hour), "x"),
		record(time.Unix(1, 0), "x"), record(received.AddDate(73, 0, 0), "x"))
	untimed := request(t, "s", &otlplogsv1.LogRecord{Body: text("x")})
	invalid := batch(5, received, []byte{0xff})
	invalid.Items = 3
	deliver(t, in, batch(1, received, mixed), batch(2, received, mixed), batch(3, received, untimed), batch(4, received, untimed), invalid)
	logs := defaultTenant(t, in)
	logs.checkpoint.Sequence += maxOutbox
	deliver(t, in, batch(6, received, payload(t, "s", "y")))
	require.Equal(t, logstore.Ledger{
		Received: 14, Stored: 7,
		Discarded: map[string]uint64{"duplicate": 4, "undecodable": 3},
		Uncounted: map[string]uint64{"future_timestamp": 1, "invalid_timestamp": 2, "outbox_full": 1},
	}, logs.Ledger())
	require.NoError(t, in.report(t.Context()))
	require.ElementsMatch(t, []float64{1, 2}, slices.Collect(maps.Values(out.counts)))
}

func TestProgressFollowsStoredCounts(t *testing.T) {
	out := newSink()
	in := inMemory(t, testConfig(), out)
	require.NoError(t, in.Push(t.Context(), batch(1, received, payload(t, "cart", "x"))))
	require.NoError(t, in.report(t.Context()))
	require.NotNil(t, out.progress.GetPendingReceiveTime())

	deliver(t, in)

	out.err, out.progress = errors.New("unreachable"), nil
	require.Error(t, in.report(t.Context()))
	require.Nil(t, out.progress)

	out.err = nil
	require.NoError(t, in.report(t.Context()))
	require.Nil(t, out.progress.GetPendingReceiveTime())
}

func TestSizeLimitDeletesFromLargestTenant(t *testing.T) {
	cfg := testConfig()
	cfg.MaxBytes = 20_000
	in := inMemory(t, cfg, newSink())
	deliver(t, in, batch(1, received, payload(t, "cart", "the oldest record")))

	for i := range uint64(400) {
		b := batch(i+2, received, payload(t, "cart", fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i)))))
		b.Tenant = fmt.Sprint("large-", i%2)
		deliver(t, in, b)
	}
	require.NoError(t, in.retain(t.Context()))
	records, size, _ := in.usage()
	require.Less(t, records, int64(400))
	require.LessOrEqual(t, size, cfg.MaxBytes)
	records, _ = defaultTenant(t, in).store.Size()
	require.EqualValues(t, 1, records)
}

func TestLowDiskDeletesOnlyOldRecords(t *testing.T) {
	const records = 200

	dir, cfg := t.TempDir(), testConfig()
	in := newIngester(t, cfg, vfs.Default, dir, smallOptions, newSink())

	defer func() { require.NoError(t, in.Close()) }()

	budget := disktest.LowBudget(in.deps.Now)
	in.deps.Disk = budget.Track(diskspace.Store{Name: diskspace.Logs, Dir: dir, Retention: cfg.Retention, MaxBytes: cfg.MaxBytes})

	// The tenant with the recent records is the larger one.
	send := func(position uint64, name string, at time.Time, n int) {
		var all []*otlplogsv1.LogRecord
		for i := range n {
			all = append(all, record(at, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i)))))
		}

		b := batch(position, received, request(t, "cart", all...))
		b.Tenant = name
		deliver(t, in, b)
	}
	send(1, "old", received.Add(-time.Hour), records/2)
	send(2, tenant.Default, received, records)

	require.NoError(t, in.retain(t.Context()))
	stored, _, _ := in.usage()
	require.EqualValues(t, records+records/2, stored)

	budget.Update()
	require.NoError(t, in.retain(t.Context()))
	stored, _, _ = in.usage()
	require.EqualValues(t, records, stored)
}

// failingStore fails its next commit.
type failingStore struct {
	logstore.Store
	err error
}

func (s *failingStore) Commit(ctx context.Context, c *logstore.Commit) (err error) {
	if err, s.err = s.err, nil; err != nil {
		return err
	}
	return s.Store.Commit(ctx, c)
}

func TestFailedCommitStopsWithoutAcknowledging(t *testing.T) {
	in := inMemory(t, testConfig(), newSink())
	logs := defaultTenant(t, in)
	logs.store = &failingStore{logs.store, errors.New("disk is gone")}
	b := batch(1, received, payload(t, "cart", "x"))
	b.Done = func() { t.Error("batch was acknowledged") }
	require.NoError(t, in.Push(t.Context(), b))
	require.ErrorContains(t, in.Run(t.Context()), "disk is gone")
	require.ErrorContains(t, in.Ready(), "disk is gone")
}

func TestCommitIsRetriedWhenDiskIsFull(t *testing.T) {
	in := inMemory(t, testConfig(), newSink())
	logs := defaultTenant(t, in)
	logs.store = &failingStore{logs.store, diskspace.ErrFull}
	deliver(t, in, batch(1, received, payload(t, "cart", "x")))
	require.EqualValues(t, 1, logs.Ledger().Stored)
	require.EqualValues(t, 1, templates(t, in)[0].GetCount())
}
