package export

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// observeN records n latencies and returns the number of slow reports.
func observeN(p *latencyMonitor, n int, latency func() time.Duration) (slow int) {
	for range n {
		if p.observe(latency()) {
			slow++
		}
	}
	return slow
}

func TestLatencyRegressionDetection(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	longTail := func(mean time.Duration) func() time.Duration { // long-tailed distribution
		return func() time.Duration { return time.Duration(float64(mean) * (0.5 + rng.ExpFloat64()/2)) }
	}
	bimodal := func() time.Duration { // one request in three needs a new connection
		if rng.IntN(3) == 0 {
			return 400 * time.Millisecond
		}
		return 5 * time.Millisecond
	}

	for name, c := range map[string]struct {
		before, after func() time.Duration
		slow          bool
	}{
		"unchanged":                              {longTail(40 * time.Millisecond), longTail(40 * time.Millisecond), false},
		"twice as slow":                          {longTail(40 * time.Millisecond), longTail(80 * time.Millisecond), false},
		"ten times as slow":                      {longTail(40 * time.Millisecond), longTail(400 * time.Millisecond), true},
		"ten times as slow but below the margin": {longTail(time.Millisecond), longTail(10 * time.Millisecond), false},
		"bimodal, unchanged":                     {bimodal, bimodal, false},
		"bimodal, then slow":                     {bimodal, longTail(5 * time.Second), true},
	} {
		t.Run(name, func(t *testing.T) {
			var p latencyMonitor
			require.Zero(t, observeN(&p, 1000, c.before), "false positive during the baseline")
			slow := observeN(&p, 160, c.after)
			require.Equal(t, c.slow, slow > 0, "%d times", slow)
		})
	}
}

func TestSustainedLatencyBecomesBaseline(t *testing.T) {
	var p latencyMonitor
	steady := func(latency time.Duration) func() time.Duration { return func() time.Duration { return latency } }
	require.Zero(t, observeN(&p, windowSamples*baselineWindows, steady(10*time.Millisecond)))
	require.Positive(t, observeN(&p, windowSamples*baselineWindows, steady(time.Second)))
	require.Zero(t, observeN(&p, windowSamples*baselineWindows, steady(time.Second)))
	require.Equal(t, time.Second, p.baseline)
}

func TestNoDetectionWithoutBaseline(t *testing.T) {
	var p latencyMonitor
	require.Zero(t, observeN(&p, windowSamples*minBaselineWindows-1, func() time.Duration { return time.Millisecond }))
	require.Zero(t, observeN(&p, windowSamples-1, func() time.Duration { return time.Hour }))
}
