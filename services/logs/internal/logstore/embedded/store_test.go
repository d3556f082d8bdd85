package embedded

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/storetest"
	"go.uber.org/goleak"
)

// smallOptions makes segments and blocks hold only a few records.
var smallOptions = Options{SegmentBytes: 6000, BlockBytes: 1500, Log: slog.New(slog.DiscardHandler)}

func TestStoreConformance(t *testing.T) {
	storetest.Run(t, func(t *testing.T) storetest.Engine {
		p, err := NewProvider(vfs.Default, t.TempDir(), smallOptions)
		require.NoError(t, err)
		return func(tenant string) logstore.Store {
			s, err := p.Open(tenant)
			require.NoError(t, err)
			return s
		}
	})
}

func openStore(t require.TestingT, fs vfs.FS, dir string, o Options) *Store {
	p, err := NewProvider(fs, dir, o)
	require.NoError(t, err)
	s, err := p.Open("shop")
	require.NoError(t, err)
	return s.(*Store)
}

func TestInterruptedClearIsCompletedOrRolledBack(t *testing.T) {
	for renames, want := range []string{"9876543210", "", ""} {
		fs := vfs.NewMem()
		s := openStore(t, fs, "logs", smallOptions)
		storetest.Commit(t, s, storetest.TenEntries()...)
		require.NoError(t, s.createNext())
		require.NoError(t, s.Close())

		for _, names := range [][2]string{{currentDir, deletedDir}, {nextDir, currentDir}}[:renames] {
			require.NoError(t, s.rename(names[0], names[1]))
		}

		s = openStore(t, fs, "logs", smallOptions)
		require.Equal(t, want, storetest.SearchAll(t, s))
		names, err := fs.List(s.dir)
		require.NoError(t, err)
		require.Equal(t, []string{currentDir}, names)
		require.NoError(t, s.Close())
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var received = storetest.Received

func TestRetentionReclaimsWholeSegments(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, fs, "logs", smallOptions)
	defer func() { require.NoError(t, s.Close()) }()

	reopen := func() *Store {
		require.NoError(t, s.Close())
		return openStore(t, fs, "logs", smallOptions)
	}
	storetest.Commit(t, s, storetest.TenEntries()...)
	n, err := s.Retain(received.Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Zero(t, n, "the segment still holds live records")
	require.Equal(t, "987654", storetest.SearchAll(t, s))
	storetest.Commit(t, s, storetest.Entry{Body: "old", At: -1000 * time.Hour, Delay: 1000*time.Hour + 5*time.Second})
	s = reopen()
	_, err = s.Retain(received.Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Equal(t, "987654o", storetest.SearchAll(t, s), "retention is measured from the receive time")
	n, err = s.Retain(time.Time{}, 0)
	require.NoError(t, err)
	require.Equal(t, 11, n)

	records, bytes := s.Size()
	require.Zero(t, records)
	require.Zero(t, bytes)

	s = reopen()
	require.Empty(t, storetest.SearchAll(t, s))
	storetest.Commit(t, s, storetest.TenEntries()[8:]...)
	require.Equal(t, "98", storetest.SearchAll(t, s))
	n, err = s.Retain(received.Add(time.Minute), 1<<40)
	require.NoError(t, err)
	require.Equal(t, 2, n)
}
