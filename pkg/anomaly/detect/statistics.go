package detect

import "math"

// Statistics of the forecast errors. Each is tested on both sides.
const (
	extreme   = iota // distance from the long-term mean
	zScore           // the error itself
	average          // moving average
	run              // smallest of the last three errors
	shortEWMA        // of compressed z-scores, for level shifts
	longEWMA         // of compressed z-scores, for drift
	roughness        // size of successive differences relative to the usual size
	statisticCount
)

// tests configures the statistics.
var tests = [statisticCount]struct {
	pattern    Pattern
	minPoints  float64
	minLimit   float64 // in standard deviations of a point
	margin     float64 // multiplies the highest earlier maxima
	tailWeight float64 // multiplies the distance to the Gumbel quantile
}{
	extreme:   {Spike, 100, 3, 1.05, 0.5},
	zScore:    {Spike, 0, 4, 1.15, 1},
	average:   {Spike, 32, 2, 1.15, 1},
	run:       {LevelShift, 0, 2, 1.15, 1},
	shortEWMA: {LevelShift, 64, 1, 1.1, 1},
	longEWMA:  {Drift, 200, 0.5, 1.1, 1},
	roughness: {Variance, 100, 0.7, 1.1, 1},
}

// statistics tests forecast errors against limits learned from the series.
type statistics struct {
	points              float64
	trialFactor         float64    // scales the minimum limits with the number of points per false alarm
	center              float64    // long-term mean of the values
	errors              [3]float32 // newest first
	short, long         float64
	rough, usualRough   float64
	tails               [statisticCount][2]tail // upper and lower
	blocks, blockPoints int32
}

// evidence is the outcome of the tests for one point. Strengths are relative to the limit.
type evidence struct {
	values    [statisticCount]float64
	strengths [statisticCount]float64
	limits    [statisticCount]float64
}

// compress limits the influence of outliers while preserving order.
func compress(z float64) float64 {
	if a := math.Abs(z); a > 2 {
		return math.Copysign(2+(a-2)/(1+(a-2)/3), z)
	}
	return z
}

// test updates the statistics with value y, whose forecast error is e, and sets out.
func (s *statistics) test(out *evidence, y, e, scale float64) {
	e1, e2, e3 := float64(s.errors[0]), float64(s.errors[1]), float64(s.errors[2])
	s.errors = [...]float32{float32(e), s.errors[0], s.errors[1]}
	z := compress(e / scale)
	s.short += (z - s.short) / 8
	s.long += (z - s.long) / 32
	s.rough += (min(math.Abs(e-e1), 5*max(s.usualRough, scale/8)) - s.rough) / min(s.points+1, 16)
	out.values = [...]float64{
		extreme:   y - s.center,
		zScore:    e,
		average:   (e + e1 + e2 + e3) / 4,
		run:       closerToZero(e, closerToZero(e1, e2)),
		shortEWMA: s.short,
		longEWMA:  s.long,
		roughness: ratio(s.rough-s.usualRough, math.Sqrt((s.rough+scale/16)*(s.usualRough+scale/16))),
	}
	caution := s.caution()
	for i, x := range &out.values {
		out.limits[i] = s.limit(i, side(x), tests[i].minLimit*caution, scale)
		// Averages lag, so they count only while the current error has the same sign.
		if s.points >= tests[i].minPoints && (x*e > 0 || i == roughness) {
			out.strengths[i] = math.Abs(x) / out.limits[i]
		}
	}

	out.strengths[extreme] = min(out.strengths[extreme], math.Abs(e/scale)/2.5)
}

// limit returns the limit of one side of statistic i. floor is in standard deviations.
func (s *statistics) limit(i, side int, floor, scale float64) float64 {
	learned := float64(s.tails[i][side].limit)
	switch {
	case i < shortEWMA:
		return max(learned, floor*scale)
	case i == roughness && side == 1:
		return max(learned, 3*floor) // quiet periods are common
	case i == roughness:
		return max(learned, floor)
	}
	// Compressed z-scores approach 5, so a large sustained deviation always reaches a limit of 4.
	return min(4, max(learned, floor, 0.7*float64(s.tails[i][1-side].limit)))
}

// caution widens the minimum limits while there are too few blocks to estimate the tails.
func (s *statistics) caution() float64 { return max(s.trialFactor, 0.7) * (1 + 40/(s.points+4)) }

// side returns 0 for the upper tail and 1 for the lower one.
func side(x float64) int { return int(math.Float64bits(x) >> 63) }

// record adds the statistics of a point to the current block.
func (s *statistics) record(ev *evidence) {
	for i, x := range &ev.values {
		if t, size := &s.tails[i][side(x)], float32(math.Abs(x)); size > t.peak {
			t.peak = roundToBits(size, coarseBits)
		}
	}
}

// discardBlock forgets the maxima of the smoothed statistics in the current block, so that a
// repeated outage is detected again. If the deviation is steady rather than bursty, it forgets all.
func (s *statistics) discardBlock(ev *evidence) {
	first := shortEWMA
	if x := ev.values[run]; math.Abs(x) > 0.7*float64(s.tails[zScore][side(x)].peak) {
		first = 0
	}

	for i := first; i < statisticCount; i++ {
		s.tails[i][0].peak, s.tails[i][1].peak = 0, 0
	}
}

// learn counts a normal point and reports whether it ended a block. Blocks grow with the history.
func (s *statistics) learn(y, step, falseAlarmsPerDay float64) bool {
	s.points++
	s.center += (y - s.center) / min(s.points, 14*day/step+1)
	s.usualRough += (s.rough - s.usualRough) / min(1+s.points/2, 200+3*day/step)
	s.blockPoints++
	if float64(s.blockPoints) < clamp(s.points/16, 6, max(12, 4*hour/step)) {
		return false
	}
	s.blocks++
	fit := newTailFit(float64(s.blocks), float64(s.blockPoints), step, falseAlarmsPerDay)
	s.blockPoints = 0
	s.trialFactor = math.Sqrt(math.Log1p(day/step/falseAlarmsPerDay) / 8)
	for i := range s.tails {
		for j := range s.tails[i] {
			s.tails[i][j].endBlock(fit, tests[i].margin, tests[i].tailWeight)
		}
	}
	return true
}

// clearAverages removes an anomaly that has ended from the averages.
func (s *statistics) clearAverages() {
	s.short = 0
	s.long = 0
	s.rough = s.usualRough
	s.errors = [3]float32{}
}

// restart discards the statistics that depend on the forecasting model or the schedule.
func (s *statistics) restart() {
	kept := s.tails[extreme]
	*s = statistics{points: min(s.points, 64), center: s.center, trialFactor: s.trialFactor, rough: s.rough, usualRough: s.rough}
	s.tails[extreme] = kept
}
