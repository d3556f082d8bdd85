package detect

import "math"

// Statistics of the forecast errors. Each is tested on both sides.
const (
	extreme   = iota // distance from the long-term mean
	zScore           // the error itself
	jump             // the error relative to the moving average before it
	average          // moving average
	run              // smallest of the last three errors
	shortEWMA        // of compressed z-scores, for level shifts
	longEWMA         // of compressed z-scores, for drift
	roughness        // size of successive differences relative to the usual size
	statisticCount
)

// tests configures the statistics.
var tests = [statisticCount]struct {
	pattern            Pattern
	minPoints          float64
	minLimit           float64 // in standard deviations of a point
	margin, tailWeight float64
}{
	extreme:   {Spike, 100, 3, 1.05, 0.5},
	zScore:    {Spike, 0, 4, 1.15, 1},
	jump:      {Spike, 32, 1, 1.15, 1},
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
	errors              [4]float32 // newest first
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
	e1, e2, e3, e4 := float64(s.errors[0]), float64(s.errors[1]), float64(s.errors[2]), float64(s.errors[3])
	s.errors = [...]float32{float32(e), s.errors[0], s.errors[1], s.errors[2]}
	z := compress(e / scale)
	s.short += (z - s.short) / 8
	s.long += (z - s.long) / 32
	s.rough += (min(math.Abs(e-e1), 5*max(s.usualRough, scale/8)) - s.rough) / min(s.points+1, 16)
	out.values = [...]float64{
		extreme:   y - s.center,
		zScore:    e,
		jump:      closerToZero(e, e-(e1+e2+e3+e4)/4),
		average:   (e + e1 + e2 + e3) / 4,
		run:       closerToZero(e, closerToZero(e1, e2)),
		shortEWMA: s.short,
		longEWMA:  s.long,
		roughness: ratio(s.rough-s.usualRough, math.Sqrt((s.rough+scale/16)*(s.usualRough+scale/16))),
	}
	caution := s.caution()
	for i, x := range &out.values {
		floor := tests[i].minLimit * caution
		if i < shortEWMA {
			floor *= scale
		} else if i == roughness && x < 0 {
			floor *= 3
		} else if i != roughness {
			floor = max(floor, 0.7*float64(s.tails[i][1-side(x)].limit))
		}
		out.limits[i] = max(floor, float64(s.tails[i][side(x)].limit))
		// Averages lag, so they count only while the current error has the same sign.
		if s.points >= tests[i].minPoints && (x*e > 0 || i == roughness) {
			out.strengths[i] = math.Abs(x) / out.limits[i]
		}
	}
	out.strengths[extreme] = min(out.strengths[extreme], math.Abs(e/scale)/2.5)
}

// caution widens the minimum limits while there are too few blocks to estimate the tails.
func (s *statistics) caution() float64 { return max(s.trialFactor, 0.7) * (1 + 40/(s.points+4)) }

func side(x float64) int { return int(math.Float64bits(x) >> 63) }

// record adds the statistics of a point to the current block. Sustained statistics are capped near
// their limit, so that a repeated outage is detected again.
func (s *statistics) record(ev *evidence) {
	for i, x := range &ev.values {
		t, size := &s.tails[i][side(x)], math.Abs(x)
		if float32(size) <= t.peak {
			continue
		}
		if i > run && s.points >= tests[i].minPoints {
			size = min(size, 1.1*ev.limits[i])
		}
		t.peak = max(t.peak, float32(size))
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
	fit := newTailFit(float64(s.blocks), float64(s.blockPoints)*step, falseAlarmsPerDay)
	s.blockPoints = 0
	s.trialFactor = math.Sqrt(math.Log1p(day/step/falseAlarmsPerDay) / 8)
	for i := range s.tails {
		for j := range s.tails[i] {
			s.tails[i][j].endBlock(fit, 2, tests[i].margin, tests[i].tailWeight)
		}
	}
	return true
}

// clearAverages removes an anomaly that has ended from the averages.
func (s *statistics) clearAverages() {
	s.short, s.long, s.rough, s.errors = 0, 0, s.usualRough, [4]float32{}
}

// restart discards the statistics that depend on the forecasting model.
func (s *statistics) restart() {
	kept := s.tails[extreme]
	*s = statistics{points: min(s.points, 64), center: s.center, trialFactor: s.trialFactor, rough: s.rough, usualRough: s.rough}
	s.tails[extreme] = kept
}
