package assembly

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// fillStore restarts the harness with default block sizes and stores n traces.
func hoard(b *bench, n uint64) *diskStore {
	b.close()
	b.disk, b.segment, b.block = vfs.NewMem(), 0, 0
	b.start()
	c := &Commit{Time: t0()}
	for trace := range n {
		one := with(span(trace+1, 1, 0, "GET", serving, int(trace), int(trace)+1), text("user", fmt.Sprint(trace*0x9e3779b97f4a7c15)))
		c.Fragments = append(c.Fragments, fragment(b.t, trace+1, payload(b.t, from("front", one))))
		if len(c.Fragments) == 1000 || trace == n-1 {
			require.NoError(b.t, b.store.Commit(c))
			c.Fragments = c.Fragments[:0]
		}
	}
	return b.engine
}

func TestRetentionKeepsUpWithWrites(t *testing.T) {
	for name, after := range map[string]time.Duration{"size limit": 0, "age limit": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, func(c *Config) { c.MaxStoreBytes, c.Retention = 1<<20, time.Hour })
			defer b.close()
			s := hoard(b, 30_000)
			require.Greater(t, s.SizeBytes(), uint64(1<<20))
			b.clock.advance(after)
			for range retainEvery / wheelTick {
				b.settleOnce(context.Background())
				b.clock.advance(wheelTick)
			}
			require.LessOrEqual(t, s.SizeBytes(), uint64(1<<20), "after a second")
		})
	}
}

func TestRetainBoundsWorkPerCall(t *testing.T) {
	b := newBench(t)
	defer b.close()
	const traces = 20_000
	s := hoard(b, traces)
	gone, sweeps := 0, 0
	for err := errMore; err != nil; {
		var n int
		if n, err = s.Retain(t0().Add(24*time.Hour), 1<<40); err != nil {
			require.ErrorIs(t, err, errMore)
		}
		if gone += n; n == 0 {
			sweeps++
		}
	}
	require.Equal(t, traces, gone)
	require.Zero(t, s.SizeBytes())
	require.Greater(t, sweeps, 1, "calls that only scanned chunks")
}

// stuckFS fails to remove segments while stuck is set.
type keepingFS struct {
	vfs.FS
	stuck bool
}

func (k *keepingFS) Remove(name string) error {
	if k.stuck && strings.Contains(name, "spans") {
		return fs.ErrPermission
	}
	return k.FS.Remove(name)
}

func TestRetainRetriesFailedRemoval(t *testing.T) {
	disk := &keepingFS{FS: vfs.NewMem(), stuck: true}
	s, err := openDisk(disk, "traces", diskOptions{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()
	put(t, s, 1, "front", "GET", 0, 10)
	_, err = s.Retain(t0(), 0)
	require.ErrorIs(t, err, fs.ErrPermission)
	disk.stuck = false
	_, err = s.Retain(t0(), 0)
	require.NoError(t, err)
	require.Zero(t, s.SizeBytes())
}
