package ingestion

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
)

func TestLawsMatchKnownValues(t *testing.T) {
	amdahl, gustafson := laws()[0], laws()[1]
	require.InDelta(t, 1, amdahl.speedup(0.25, 1), 1e-9)
	require.InDelta(t, 1.6, amdahl.speedup(0.25, 2), 1e-9)
	require.InDelta(t, 4, amdahl.speedup(0.25, 1e12), 1e-6, "never more than 1/f")
	require.InDelta(t, 1, gustafson.speedup(0.25, 1), 1e-9)
	require.InDelta(t, 6.25, gustafson.speedup(0.25, 8), 1e-9)
}

func TestFitInvertsSpeedup(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.Float64Range(1.5, 64).Draw(t, "cores")
		s := rapid.Float64Range(1, n).Draw(t, "speed-up")
		for _, l := range laws() {
			require.InDelta(t, s, l.speedup(l.fit(s, n), n), 1e-6, l.name)
		}
	})
}

func TestSerialFractionIsClamped(t *testing.T) {
	for _, l := range laws() {
		require.Zero(t, l.fit(2.1, 2), l.name)
		require.InDelta(t, 1, l.fit(0.8, 2), 1e-9, l.name)
	}
}

func TestSpeedups(t *testing.T) {
	one := &benchmark{cores: 1, sent: loadgen.Result{Spans: 1000, Window: time.Second}, usage: harness.Usage{CPU: time.Second}}
	two := &benchmark{cores: 2, sent: loadgen.Result{Spans: 1500, Window: time.Second}, usage: harness.Usage{CPU: 1875 * time.Millisecond}}
	s := speedups(one, two)
	require.InDelta(t, 1.5, s[0].factor, 1e-9)
	require.InDelta(t, 1.6, s[1].factor, 1e-9, "CPU per span is 25% higher")
	require.Equal(t, "| CPU per span | 1.60 | Amdahl | 0.25 | 1.00 | 1.60 | 2.29 | 2.91 |", s[1].predictions()[0])
}
