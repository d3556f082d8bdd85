package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/bench/internal/report"
)

func TestAssemblySection(t *testing.T) {
	s := NewSuite(time.Second, 1_000_000, 10_000_000)
	s.kept, s.requestBytes = 0.102, 512*474
	s.loads = []*throughput{{title: "x", spans: 2_000_000, window: 4 * time.Second, cpu: 3 * time.Second, voters: time.Second, rss: 1 << 30}}
	s.live.spanBytes, s.live.heap, s.live.gcTime = 474, 510, 15*time.Millisecond
	s.stored.cpu, s.stored.disk = 40*time.Second, 900_000_000
	s.stored.queries = []*query{{title: "y", rows: 6, latencies: []time.Duration{3 * time.Millisecond, time.Millisecond, 2 * time.Millisecond}}}
	text := s.Section(report.Environment{}).Text
	require.Contains(t, text, "keep 10.2 % of the traces")
	require.Contains(t, text, "| x | 500,000 | 1.50 | 0.50 | 1024 MiB |")
	require.Contains(t, text, "1,000,000 live traces of 8 spans (474 bytes per span) have an overhead of 36 bytes per span")
	require.Contains(t, text, "takes 15.0 ms")
	require.Contains(t, text, "10,000,000 spans covering 50 minutes")
	require.Contains(t, text, "4.00 CPU µs/span and use 90 bytes each")
	require.Contains(t, text, "| y | 2.0 | 3.0 | 3.0 | 2.0 | 3 |")
}
