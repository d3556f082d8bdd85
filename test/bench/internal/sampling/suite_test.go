package sampling

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/bench/internal/report"
)

func TestEachTraceIsProposedOnce(t *testing.T) {
	p, seen := newProposals(100), map[string]bool{}
	for after := uint64(0); after < 1000; after += 100 {
		renew(p, after)

		for i := range p.GetOutcomeIndexes() {
			seen[string(p.GetTraceIds()[i*idBytes:(i+1)*idBytes])] = true
		}
	}
	require.Len(t, seen, 1000)
}

func TestSamplingSection(t *testing.T) {
	e := NewSuite(time.Second, 10_000_000)
	e.loads = []*proposalLoad{{title: "x", batch: 512, callers: 64, decided: 1_000_000, window: 2 * time.Second, cpu: time.Second, latencies: []time.Duration{time.Millisecond}}}
	e.perDecision, e.failover = 33.3, 700*time.Millisecond
	text := e.Section(report.Environment{}).Text
	require.Contains(t, text, "| x | 512 | 64 | 500,000 | 1.0 / 1.0 / 1.0 | 1.00 | 0 |")
	require.Contains(t, text, "With 10,000,000 stored decisions, a voter uses 33.3 bytes")
	require.Contains(t, text, "after 700 ms")
}
