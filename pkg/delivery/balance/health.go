package balance

import "time"

// HealthSettings configures health checking. Zero values select the defaults.
type HealthSettings struct {
	// Interval is the delay between probes. The default is 10s.
	Interval time.Duration
	// Timeout limits one probe. The default is 5s.
	Timeout time.Duration
	// The numbers of consecutive failures and successes that change the state. The defaults are 3
	// and 2.
	Unhealthy, Healthy int
}

// WithDefaults returns s with unset fields replaced by their defaults.
func (s HealthSettings) WithDefaults() HealthSettings {
	if s.Interval <= 0 {
		s.Interval = 10 * time.Second
	}
	if s.Timeout <= 0 {
		s.Timeout = 5 * time.Second
	}
	if s.Unhealthy <= 0 {
		s.Unhealthy = 3
	}
	if s.Healthy <= 0 {
		s.Healthy = 2
	}
	return s
}

// Health is the health check state of an endpoint. The zero value is healthy and due for a probe.
type Health struct {
	Ill bool
	// Changed is the time of the last state change.
	Changed time.Time
	// NextProbe is when the next probe is due.
	Next time.Time
	// Streak counts consecutive probe results that contradict the current state.
	Row int
}

// AfterProbe returns the state after a probe that finished at now.
func (h Health) Probed(succeeded bool, now time.Time, s HealthSettings) Health {
	s = s.WithDefaults()
	h.Next = now.Add(s.Interval)
	if succeeded != h.Ill {
		h.Row = 0
		return h
	}
	h.Row++
	if h.Ill && h.Row >= s.Healthy || !h.Ill && h.Row >= s.Unhealthy {
		h.Ill, h.Changed, h.Row = !h.Ill, now, 0
	}
	return h
}
