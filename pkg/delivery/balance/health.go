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
	UnhealthyThreshold, HealthyThreshold int
}

// WithDefaults returns s with unset fields replaced by their defaults.
func (s HealthSettings) WithDefaults() HealthSettings {
	if s.Interval <= 0 {
		s.Interval = 10 * time.Second
	}
	if s.Timeout <= 0 {
		s.Timeout = 5 * time.Second
	}
	if s.UnhealthyThreshold <= 0 {
		s.UnhealthyThreshold = 3
	}
	if s.HealthyThreshold <= 0 {
		s.HealthyThreshold = 2
	}
	return s
}

// Health is the health check state of an endpoint. The zero value is healthy and due for a probe.
type Health struct {
	Unhealthy bool
	// Changed is the time of the last state change.
	Changed time.Time
	// NextProbe is when the next probe is due.
	NextProbe time.Time
	// Streak counts consecutive probe results that contradict the current state.
	Streak int
}

// AfterProbe returns the state after a probe that finished at now.
func (h Health) AfterProbe(succeeded bool, now time.Time, s HealthSettings) Health {
	s = s.WithDefaults()
	h.NextProbe = now.Add(s.Interval)
	if succeeded != h.Unhealthy {
		h.Streak = 0
		return h
	}

	h.Streak++
	threshold := s.UnhealthyThreshold
	if h.Unhealthy {
		threshold = s.HealthyThreshold
	}

	if h.Streak >= threshold {
		h.Unhealthy = !h.Unhealthy
		h.Changed = now
		h.Streak = 0
	}

	return h
}
