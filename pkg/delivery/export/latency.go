package export

import (
	"slices"
	"time"
)

const (
	// windowSamples is the number of responses per window. Medians suppress single outliers.
	windowSamples = 16
	// The baseline covers up to baselineWindows windows and needs at least minBaselineWindows.
	baselineWindows, minBaselineWindows = 64, 8
	// A slow window exceeds the baseline by both slowFactor and slowMargin.
	slowFactor, slowMargin = 3, 50 * time.Millisecond
)

// latencyMonitor detects latency regressions of an endpoint. It fires when the medians of two
// consecutive windows exceed both the baseline median and the baseline tail. The tail check
// tolerates bimodal latency caused by reconnects. Windows are counted in responses rather than
// time, so rarely used endpoints work too. A lasting change becomes the baseline after
// baselineWindows/2 windows.
type latencyMonitor struct {
	window  [windowSamples]time.Duration
	n       int                            // samples in window
	medians [baselineWindows]time.Duration // of previous windows
	tails   [baselineWindows]time.Duration // second-highest sample of each previous window
	windows int                            // completed windows
	slow    bool                           // the last window was slow

	latest, baseline time.Duration
}

// observe records a latency and reports whether it completes a second consecutive slow window.
func (m *latencyMonitor) observe(latency time.Duration) (slow bool) {
	m.window[m.n] = latency
	if m.n++; m.n < windowSamples {
		return false
	}
	slices.Sort(m.window[:])
	m.n, m.latest = 0, m.window[windowSamples/2]
	if n := min(m.windows, baselineWindows); n >= minBaselineWindows {
		wasSlow := m.slow
		m.baseline = median(m.medians[:n])
		m.slow = m.latest > max(slowFactor*m.baseline, m.baseline+slowMargin, median(m.tails[:n])*3/2)
		slow = wasSlow && m.slow
	}

	at := m.windows % baselineWindows
	m.medians[at], m.tails[at] = m.latest, m.window[windowSamples-2]
	m.windows++
	return slow
}

func median(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}
