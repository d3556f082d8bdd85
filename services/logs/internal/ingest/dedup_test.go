package ingest

import (
	"context"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// equalLines returns a request with the same line at multiples of unit.
func equalLines(t *testing.T, service string, unit time.Duration, times ...int) []byte {
	var records []*otlplogsv1.LogRecord
	for _, n := range times {
		records = append(records, record(received.Add(time.Duration(n)*unit), "x"))
	}
	return request(t, service, records...)
}

func TestRecordsAreDeduplicatedAcrossRestarts(t *testing.T) {
	for name, c := range map[string]struct {
		unit     time.Duration
		requests [][]int
		want     int
	}{
		"precise, split":           {time.Microsecond, [][]int{{1, 2, 3}, {2}, {3, 4, 1}}, 4},
		"precise, repeated before": {time.Microsecond, [][]int{{1, 1}, {1, 2}}, 4},
		"precise, repeated after":  {time.Microsecond, [][]int{{1}, {1, 1}}, 3},
		"coarse, split":            {time.Second, [][]int{{1, 2, 2, 3, 4, 5, 6}, {1, 2, 2, 3}, {6, 5, 4}}, 7},
		"coarse, merged":           {time.Second, [][]int{{1, 2}, {3}, {1, 2, 3, 3, 4}}, 5},
		"coarse, batch boundary":   {time.Millisecond, [][]int{{1, 2, 3}, {2, 3, 4}, {4}}, 7},
		"coarse, unbatched":        {time.Millisecond, [][]int{{1}, {1}, {1, 1}, {1, 1}}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			fs, sent := vfs.NewMem(), 0
			in := newIngester(t, testConfig(), fs, "logs", smallOptions, newSink())
			for i, times := range c.requests {
				deliver(t, in, batch(uint64(i+1), received, equalLines(t, "s", c.unit, times...)))
				sent += len(times)
				require.NoError(t, in.Close())
				in = newIngester(t, testConfig(), fs, "logs", smallOptions, newSink())
			}
			defer func() { require.NoError(t, in.Close()) }()

			page, err := defaultTenant(t, in).Records().Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 1000})
			require.NoError(t, err)
			require.Len(t, page.Logs, c.want)
			require.EqualValues(t, sent-c.want, defaultTenant(t, in).Ledger().Discarded[reasonDuplicate])
		})
	}
}

func TestFingerprintsIncludeResourceAndExpire(t *testing.T) {
	in := inMemory(t, testConfig(), newSink())
	logs := defaultTenant(t, in)
	deliver(t, in, batch(1, received, equalLines(t, "a", 1, 1, 2)), batch(2, received, equalLines(t, "b", 1, 1, 2)))

	logs.store = &failingStore{logs.store, diskspace.ErrFull}
	deliver(t, in, batch(3, received.Add(eventtime.MaxLateness), equalLines(t, "a", 1, 2, 3)))
	require.EqualValues(t, 5, logs.Ledger().Stored)

	deliver(t, in, batch(4, received.Add(time.Hour), equalLines(t, "a", 1, 1)))
	require.EqualValues(t, 6, logs.Ledger().Stored)
	require.NoError(t, logs.restore())
	require.Len(t, logs.recent.hashes, 1)
}
