package ingestion

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// measured returns a suite with fake results in which fsync costs 25% of the throughput.
func measured() *Suite {
	m := NewSuite(time.Second)
	m.requestBytes = 512 * 470
	for _, bm := range m.all() {
		bm.sent = loadgen.Result{Spans: 4000, Rejected: 3, Latencies: []time.Duration{time.Millisecond, 2 * time.Millisecond}, Window: time.Second}
		if bm.durability == "always" {
			bm.sent.Spans = 3000
		}

		bm.usage = harness.Usage{CPU: 6 * time.Millisecond, ClientCPU: 3 * time.Millisecond, Heap: harness.Heap{Bytes: 60000, Objects: 1500}}
		bm.peakRSS = 64 << 20
	}
	return m
}

func TestEveryCombinationIsMeasuredOnce(t *testing.T) {
	names := map[string]bool{}
	for _, bm := range NewSuite(time.Second).all() {
		names[bm.String()] = true
	}
	require.Len(t, names, 2*2*3*2+2+1+2)
	require.Contains(t, names, "HTTP, zstd, 512 spans, 4 connections, always")
	require.Contains(t, names, "gRPC, 512 spans, 16 connections, always, 95,000 spans/s offered")
	require.Contains(t, names, "gRPC, 512 spans, 16 connections, always, GOMAXPROCS=2")
}

func TestTableRow(t *testing.T) {
	lines := strings.Split(table(measured().closedLoop[:1]), "\n")
	require.Equal(t, "| gRPC | 512 | 1 | always | 3,000 | 2.00 | 1.00 | 20 | 0.50 | 1.0 / 2.0 | 3 | 64 MiB |", lines[2])

	for _, line := range lines[:2] {
		require.Equal(t, strings.Count(lines[2], "|"), strings.Count(line, "|"))
	}
}

func TestSectionReportsFsyncCost(t *testing.T) {
	s := measured().Section(report.Environment{})
	require.Equal(t, "Ingestion", s.Title)
	require.Contains(t, s.Text, "gRPC, 512 spans: 25 %; gRPC, 50 spans: 25 %; HTTP, 512 spans: 25 %; HTTP, 50 spans: 25 %.")
	require.NotContains(t, s.Text, report.Heading)
}
