package assembly

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/disktest"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

// fillStore restarts the harness with default block sizes and stores n traces.
func fillStore(h *harness, n uint64) *embedded.Store {
	h.close()
	h.disk, h.segment, h.block = vfs.NewMem(), 0, 0
	h.start()

	c := &tracestore.Commit{Time: BaseTime()}
	for trace := range n {
		one := WithAttrs(NewSpan(trace+1, 1, 0, "GET", KindServer, int(trace), int(trace)+1), StringAttr("user", fmt.Sprint(trace*0x9e3779b97f4a7c15)))
		c.Fragments = append(c.Fragments, NewFragment(h.t, trace+1, EncodeRequest(h.t, ServiceSpans("front", one))))
		if len(c.Fragments) == 1000 || trace == n-1 {
			require.NoError(h.t, h.store.Commit(context.Background(), c))
			c.Fragments, c.Time = c.Fragments[:0], c.Time.Add(time.Millisecond)
		}
	}
	return h.engine
}

// spanFileBytes returns the size of the files that hold spans.
func spanFileBytes(h *harness) (total uint64) {
	dir := filepath.Join(h.dir, "traces", "spans")
	names, err := h.disk.List(dir)
	require.NoError(h.t, err)

	for _, name := range names {
		info, err := h.disk.Stat(filepath.Join(dir, name))
		require.NoError(h.t, err)

		total += uint64(info.Size())
	}
	return total
}

func TestRetentionKeepsUpWithWrites(t *testing.T) {
	testenv.SkipIfShort(t)

	for name, after := range map[string]time.Duration{"size limit": 0, "age limit": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, func(c *Config) { c.MaxStoreBytes, c.Retention = 1<<20, time.Hour })
			defer h.close()
			fillStore(h, 30_000)
			require.Greater(t, spanFileBytes(h), uint64(1<<20))
			h.clock.advance(after)

			for range retentionInterval / livetraces.Tick {
				h.flushOnce(context.Background())
				h.clock.advance(livetraces.Tick)
			}
			require.LessOrEqual(t, spanFileBytes(h), uint64(1<<20), "after a second")
		})
	}
}

func TestLowDiskDeletesOnlyOldTraces(t *testing.T) {
	h := newHarness(t)
	h.close()

	h.dir = t.TempDir()
	h.segment = 1 // a segment for each commit
	h.budget = disktest.LowBudget(h.clock.read)
	h.start()

	defer h.close()

	// All are written now. The span of the first trace ended an hour earlier than the others.
	h.clock.advance(time.Hour)

	var keys []model.TraceKey

	for i, start := range []time.Duration{0, time.Hour, time.Hour} {
		trace, startMillis := uint64(i+1), int(start.Milliseconds())
		span := NewSpan(trace, 1, 0, "GET", KindServer, startMillis, startMillis+1)
		fragment := NewFragment(t, trace, EncodeRequest(t, ServiceSpans("front", span)))

		keys = append(keys, fragment.Key())
		require.NoError(t, h.store.Commit(t.Context(), &tracestore.Commit{Time: h.clock.read(), Fragments: []tracestore.Fragment{fragment}}))
	}

	storedAfter := func(d time.Duration) (stored []model.TraceKey) {
		h.clock.advance(d)
		h.flushOnce(t.Context())
		h.budget.Update()
		h.clock.advance(retentionInterval)
		h.flushOnce(t.Context())

		for _, key := range keys {
			if _, err := h.store.Summary(t.Context(), key); err == nil {
				stored = append(stored, key)
			}
		}
		return stored
	}

	require.Equal(t, keys[1:], storedAfter(0))
	require.Empty(t, storedAfter(diskspace.MinRetention))
}

func TestRetainBoundsWorkPerCall(t *testing.T) {
	testenv.SkipIfShort(t)
	h := newHarness(t)
	defer h.close()
	const traces = 20_000
	s := fillStore(h, traces)
	gone, sweeps := 0, 0

	for err := tracestore.ErrMoreWork; err != nil; {
		var n int
		if n, err = s.Retain(context.Background(), BaseTime().Add(24*time.Hour), 1<<40); err != nil {
			require.ErrorIs(t, err, tracestore.ErrMoreWork)
		}
		if gone += n; n == 0 {
			sweeps++
		}
	}
	require.Equal(t, traces, gone)
	require.Zero(t, spanFileBytes(h))
	require.Greater(t, sweeps, 1, "calls that only scanned chunks")
}
