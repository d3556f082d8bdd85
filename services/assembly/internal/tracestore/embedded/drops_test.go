package embedded

import (
	"context"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// requireDropped checks that exactly traces 1 to n are recorded as dropped.
func requireDropped(t *testing.T, s tracestore.Store, n int, now time.Time) {
	t.Helper()

	for i := 1; i <= n+100; i++ {
		got, err := s.Dropped(Key(uint64(i)), now)
		require.NoError(t, err)
		require.Equal(t, i <= n, got, i)
	}
}

func TestDropsAreCompactedAndExpire(t *testing.T) {
	disk := vfs.NewMem()
	open := func() *Store {
		s, err := Open(disk, "traces", Options{})
		require.NoError(t, err)
		return s
	}
	s, n := open(), 0

	for i := range 3*maxRounds + 5 { // several compactions, plus uncompacted rounds
		c := tracestore.Commit{Time: BaseTime()}
		for range i % 5 {
			n++
			c.Dropped = append(c.Dropped, Key(uint64(n)))
		}
		require.NoError(t, s.Commit(context.Background(), &c))
	}
	require.Less(t, len(s.drops.rounds), maxRounds)
	requireDropped(t, s, n, BaseTime())
	require.NoError(t, s.Close())
	s = open()
	requireDropped(t, s, n, BaseTime().Add(time.Hour))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime().Add(time.Hour), Dropped: []model.TraceKey{Key(uint64(n + 1))}}))
	requireDropped(t, s, n+1, BaseTime().Add(time.Hour))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime().Add(3 * time.Hour)}))
	requireDropped(t, s, 0, BaseTime().Add(3*time.Hour))

	for _, prefix := range []byte{prefixDropRound, prefixDropBucket} {
		db, done, err := s.db.Acquire()
		require.NoError(t, err)
		require.NoError(t, blockdb.Scan(db, prefix, func(key, _ []byte) error {
			require.Fail(t, "left over", "%q", key)
			return nil
		}))
		done()
	}
	require.NoError(t, s.Close())
}

// BenchmarkDropped measures lookups among one hour of drops at 2,800 per second.
func BenchmarkDropped(b *testing.B) {
	s, err := Open(vfs.NewMem(), "traces", Options{})
	require.NoError(b, err)
	const drops = 10_000_000
	c := tracestore.Commit{Time: BaseTime(), Dropped: make([]model.TraceKey, 4096)}
	for n := uint64(0); n < drops; {
		for i := range c.Dropped {
			n++
			c.Dropped[i] = Key(n)
		}
		require.NoError(b, s.Commit(context.Background(), &c))
	}

	for name, from := range map[string]uint64{"dropped": 0, "unknown": 2 * drops} {
		b.Run(name, func(b *testing.B) {
			for n := uint64(1); b.Loop(); n++ {
				found, err := s.Dropped(Key(from+n*7919%drops), BaseTime())
				require.NoError(b, err)
				require.Equal(b, from == 0, found)
			}
		})
	}
	require.NoError(b, s.Close())
}
