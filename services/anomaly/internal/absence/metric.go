package absence

import "time"

const (
	// Timestamps less than minPeriod apart belong to the same export.
	minPeriod = int64(500 * time.Millisecond)
	// A metric is missing after missedPeriods periods, and at least minTimeout.
	missedPeriods, minTimeout = 3, int64(time.Minute)
	// A metric is periodic while its regularity is at least minRegularity.
	minRegularity, maxRegularity = 6, 16
	// maxGaps bounds the gaps of a metric. Further ones are not reported.
	maxGaps = 64
	// maxDelay bounds Entity.Delay.
	maxDelay = int64(time.Hour)
)

// Metric tracks all series of one entity that share a metric name.
type Metric struct {
	Last, Period int64
	Received     int64 // wall clock time of the last point
	// Longest is the longest interval of up to missedPeriods periods. It extends the timeout of a metric
	// that skips exports, such as a delta sum without events.
	Longest int64
	// Regularity rises by 1 with each interval within a quarter of Period and falls by 2 otherwise.
	// A longer gap also halves it, because the period may have changed.
	Regularity int32
	Gaps       []Gap // oldest first

	references int32
	entity     *Entity
}

// Gap is the time between two points of a periodic metric. To is 0 until the second arrives.
type Gap struct{ From, To, Period, Timeout int64 }

func (g Gap) deadline() int64 { return g.From + g.Timeout }

// next returns the gap that follows the last point, and whether it can become an absence.
func (m *Metric) next() (Gap, bool) {
	n := len(m.Gaps)
	g := Gap{From: m.Last, Period: m.Period, Timeout: max(missedPeriods*max(m.Period, m.Longest), minTimeout)}
	isRecorded := n > 0 && m.Gaps[n-1].From == m.Last
	return g, m.Regularity >= minRegularity && n < maxGaps && !isRecorded
}

// Observe records the event time and wall clock time of a point. Points may be repeated or out of order.
func (m *Metric) Observe(at, now int64) {
	e, silence := m.entity, now-m.Received
	if e.First == 0 || at < e.First {
		e.First = at
	}

	e.Last, m.Received = max(e.Last, at), max(m.Received, now)
	if g, ok := m.next(); ok && at > g.deadline() {
		m.Gaps, e.nextCheck = append(m.Gaps, g), 0
	}
	m.closeGap(at, silence)

	interval := at - m.Last
	if interval < minPeriod {
		return
	}
	if deviation := interval - m.Period; max(deviation, -deviation) <= m.Period/4 {
		m.Regularity = min(m.Regularity+1, maxRegularity)
	} else if m.Regularity = max(m.Regularity-2, 0); m.Regularity == 0 {
		m.Period, m.Longest = interval, 0
	} else if interval <= missedPeriods*m.Period+m.Period/4 {
		m.Longest = max(m.Longest, interval)
	} else {
		m.Regularity /= 2
	}

	m.Last = at
	if g, ok := m.next(); ok {
		e.nextCheck = min(e.nextCheck, g.deadline())
	}
}

// closeGap ends the open gap, if there is one, with a point. silence is the wall clock time since the
// previous point.
func (m *Metric) closeGap(at, silence int64) {
	n := len(m.Gaps)
	if n == 0 {
		return
	}

	g := &m.Gaps[n-1]
	if g.To != 0 || at < g.From+minPeriod {
		return
	}
	if at > g.deadline() {
		g.To = at
		return
	}

	// The point was delayed, not missing.
	m.entity.Delay = max(m.entity.Delay, min(silence, maxDelay))
	m.Gaps = m.Gaps[:n-1]
}

// Release undoes one call to Service.Acquire.
func (m *Metric) Release() {
	m.references--
	m.entity.nextCheck = 0
}
