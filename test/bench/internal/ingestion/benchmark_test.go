package ingestion

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/harness/program"
)

func TestBenchmarkAccountsForEverySpan(t *testing.T) {
	binary, dir := filepath.Join(t.TempDir(), "triflow"), t.TempDir()
	require.NoError(t, program.Build(t.Context(), "../../../..", binary))

	for _, by := range []loadgen.Transport{{}, {HTTP: true}, {HTTP: true, Encoding: "gzip"}} {
		bm := &benchmark{load: loadgen.Load{Duration: 200 * time.Millisecond, Connections: 2, Transport: by, Shape: loadgen.WideShape(50)}, durability: "always", cores: 1}
		require.NoError(t, bm.measure(t.Context(), binary, dir), by)
		require.Len(t, bm.sent.Latencies, int(bm.sent.Spans)/50, by)
		require.Positive(t, bm.usage.Heap.Bytes, by)
		require.Positive(t, bm.peakRSS, by)
	}

	left, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Empty(t, left, "data directories must be removed")
}
