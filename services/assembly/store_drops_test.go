package assembly

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
)

// requireDropped checks that exactly traces 1 to n are recorded as dropped.
func knowsDrops(t *testing.T, s Store, n int, now time.Time) {
	t.Helper()
	for i := 1; i <= n+100; i++ {
		got, err := s.Dropped(traceOf(uint64(i)), now)
		require.NoError(t, err)
		require.Equal(t, i <= n, got, i)
	}
}

func TestDropsAreCompactedAndExpire(t *testing.T) {
	disk := vfs.NewMem()
	open := func() *diskStore {
		s, err := openDisk(disk, "traces", diskOptions{})
		require.NoError(t, err)
		return s
	}
	s, n := open(), 0
	for i := range 3*maxRounds + 5 { // several compactions, plus uncompacted rounds
		c := Commit{Time: t0()}
		for range i % 5 {
			n++
			c.Dropped = append(c.Dropped, traceOf(uint64(n)))
		}
		require.NoError(t, s.Commit(&c))
	}
	require.Less(t, len(s.drops.rounds), maxRounds)
	knowsDrops(t, s, n, t0())
	require.NoError(t, s.Close())
	s = open()
	knowsDrops(t, s, n, t0().Add(time.Hour))
	require.NoError(t, s.Commit(&Commit{Time: t0().Add(time.Hour), Dropped: []id.Trace{traceOf(uint64(n + 1))}}))
	knowsDrops(t, s, n+1, t0().Add(time.Hour))
	require.NoError(t, s.Commit(&Commit{Time: t0().Add(3 * time.Hour)}))
	knowsDrops(t, s, 0, t0().Add(3*time.Hour))
	for _, prefix := range []byte{prefixDropRound, prefixDropBucket} {
		require.NoError(t, each(s.db, []byte{prefix}, func(key, _ []byte) error {
			require.Fail(t, "left over", "%q", key)
			return nil
		}))
	}
	require.NoError(t, s.Close())
}

// BenchmarkDropped measures lookups among one hour of drops at 2,800 per second.
func BenchmarkDropped(b *testing.B) {
	s, err := openDisk(vfs.NewMem(), "traces", diskOptions{})
	require.NoError(b, err)
	const drops = 10_000_000
	c := Commit{Time: t0(), Dropped: make([]id.Trace, 4096)}
	for n := uint64(0); n < drops; {
		for i := range c.Dropped {
			n++
			c.Dropped[i] = traceOf(n)
		}
		require.NoError(b, s.Commit(&c))
	}
	for name, from := range map[string]uint64{"dropped": 0, "unknown": 2 * drops} {
		b.Run(name, func(b *testing.B) {
			for n := uint64(1); b.Loop(); n++ {
				found, err := s.Dropped(traceOf(from+n*7919%drops), t0())
				require.NoError(b, err)
				require.Equal(b, from == 0, found)
			}
		})
	}
	require.NoError(b, s.Close())
}
