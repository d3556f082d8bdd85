package detect

import "math"

// cycle finds a period shorter than a day, such as that of a scheduled job, from the times at which
// the series rises through the middle of its range. Times are in seconds.
type cycle struct {
	low, high float32 // decaying range
	above     bool
	matches   int32   // consecutive intervals that agree with candidate
	crossed   float64 // time of the latest crossing
	candidate float64 // mean of those intervals
	period    float64 // 0 until found
	anchor    float64 // a time at phase 0
}

// add processes a point and reports whether a new period was found. decay is the rate at which the
// range contracts.
func (c *cycle) add(t, y, step, decay float64) bool {
	v, width := float32(y), c.high-c.low
	c.low, c.high = min(v, c.low+width*float32(decay)), max(v, c.high-width*float32(decay))
	if c.above || v <= c.low+0.6*width {
		c.above = c.above && v > c.low+0.3*width
		return false
	}

	elapsed := t - c.crossed
	c.above, c.crossed = true, t
	if math.Abs(elapsed-c.candidate) > clamp(1.1*step, 0.02*c.candidate, 0.08*c.candidate) {
		c.matches = 0
	}

	c.matches = min(c.matches+1, 64)
	c.candidate += (elapsed - c.candidate) / float64(c.matches)
	// Noise often repeats a short interval by chance.
	if float64(c.matches) < 2.5+40*step/c.candidate || c.candidate > 0.6*day {
		return false
	}

	period := roundPeriod(c.candidate, step, 0.06/float64(c.matches))
	if math.Abs(period-c.period) > 0.1*period {
		c.period, c.anchor = period, t-step/2
		return true
	}

	c.period, c.anchor = period, t-c.phase(t)*period
	return false
}

// roundPeriod prefers whole hours, minutes or steps within a relative tolerance, as schedules do.
func roundPeriod(period, step, tolerance float64) float64 {
	for _, unit := range [...]float64{hour, 300, 60, 10, step} {
		if rounded := unit * math.Round(period/unit); math.Abs(rounded-period) <= tolerance*period {
			return rounded
		}
	}
	return period
}

func (c *cycle) phase(t float64) float64 {
	if c.period == 0 {
		return 0
	}
	return phaseOf(t-c.anchor, c.period)
}
