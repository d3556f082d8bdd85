package detect

import "math"

// repeats tracks the resolution of a series and its runs of equal values.
type repeats struct {
	previous   float64
	resolution float64 // smallest change; 0 while the series is constant
	length     float32 // of the current run, excluding its first point
	longest    float32 // normal run, decaying
	changes    float32 // saturates
}

func (r *repeats) add(value float64) {
	change := math.Abs(value - r.previous)
	// Rounding errors of sums and rates are not changes.
	if change <= 1e-14*math.Abs(value) {
		r.length++
		return
	}
	if r.resolution == 0 {
		r.resolution = change
		if r.length >= minPoints-1 {
			r.resolution = firstResolution(r.previous, value)
		}
	}
	if r.changes >= minChanges {
		r.length = min(r.length, 0.6*r.limit())
	}

	r.longest = max(r.longest*(1-1e-4), r.length)
	r.previous = value
	r.resolution = min(r.resolution, change)
	r.length = 0
	r.changes++
}

// firstResolution bounds the resolution of a constant series, which has no noise to compare its
// first change with: a tenth of the level, and at least 1 for integers unless they drop to 0.
func firstResolution(level, value float64) float64 {
	switch {
	case value != 0 && level == math.Trunc(level) && value == math.Trunc(value):
		return max(1, math.Abs(level)/10)
	case level == 0:
		return math.Abs(value) / 2
	}
	return math.Abs(level) / 10
}

// minChanges is the number of changes after which a run of equal values can be anomalous.
const minChanges = 100

func (r *repeats) limit() float32 { return 6 + 2.5*r.longest }

// strength returns the length of the current run relative to its limit.
func (r *repeats) strength() float64 {
	if r.changes < minChanges {
		return 0
	}
	return float64(r.length / r.limit())
}
