package detect

import "math"

// Kind selects the noise model of a series.
type Kind uint8

// Series kinds.
const (
	Gauge    Kind = iota // anything else
	Ratio                // fraction of observations, 0 to 1
	Rate                 // events per second
	Duration             // seconds, a quantile or mean of the observations
	Fanout               // events per observation
	Untyped              // a gauge or a cumulative counter, inferred from the values
)

// hasNoiseModel reports whether the unit and the sampling noise of the kind are known.
func (k Kind) hasNoiseModel() bool { return k != Gauge && k != Untyped }

// noise holds a kind's minimum scales, in its transformed domain.
type noise struct {
	relative  float64 // minimum scale as a fraction of the level
	absolute  float64 // minimum absolute scale
	sampling  float64 // standard error of one observation; divided by √n for n
	minWeight float64 // minimum observations to evaluate a point, if the count is known
}

// noiseFloors holds the noise model of each kind. The p90 of n log-normal durations has a relative
// error of 1.71 σ/√n, where σ is about 0.5 for a typical service. Sketches add up to 5%. Fan-out is
// a mean of counts with a standard deviation of about 1.
var noiseFloors = [Untyped + 1]noise{
	Ratio:    {absolute: 0.002, minWeight: 5},
	Rate:     {relative: 0.08},
	Duration: {absolute: 0.15, sampling: 0.85, minWeight: 4},
	Fanout:   {relative: 0.05, absolute: 0.02, sampling: 1, minWeight: 4},
}

// logOffset is added to durations before taking the logarithm, to handle zero and ignore
// sub-millisecond noise.
const logOffset = 0.001

// transform applies the variance-stabilizing transform.
func (k Kind) transform(value float64) float64 {
	if k == Duration {
		return math.Log(max(value, 0) + logOffset)
	}
	return value
}

// untransform is the inverse of transform.
func (k Kind) untransform(y float64) float64 {
	if k == Duration {
		return min(math.Exp(y), maxMagnitude) - logOffset
	}
	return y
}

// untransformScale converts scale s around y to the unit of the value.
func (k Kind) untransformScale(y, s float64) float64 {
	if k == Duration {
		return min(math.Exp(y), maxMagnitude) * s
	}
	return s
}

// minScale returns the minimum scale around the transformed level for a number of observations, 0 if
// unknown.
func (k Kind) minScale(level, weight, interval float64) float64 {
	n := noiseFloors[k]
	floor := max(n.absolute, n.relative*math.Abs(level))
	sampling := 0.0
	switch k {
	case Rate:
		// Var(count)/interval². Adding half an event keeps the noise of a zero rate positive.
		sampling = math.Sqrt((max(level, 0)*interval + 0.5)) / interval
	case Ratio:
		if weight > 0 {
			p := (level*weight + 0.5) / (weight + 1)
			sampling = math.Sqrt(max(p*(1-p), 0) / weight)
		}
	default:
		if weight > 0 {
			sampling = n.sampling / math.Sqrt(weight)
		}
	}
	return math.Sqrt(floor*floor + sampling*sampling)
}

// reachesMinEffect reports whether the difference between an observation and its forecast reaches the
// minimum effect size.
func (k Kind) reachesMinEffect(expected float64, o *observation) bool {
	value, weight := o.value, o.weight
	diff := math.Abs(value - expected)
	switch k {
	case Ratio:
		return diff >= 0.02 && (weight == 0 || diff*weight >= 1.5)
	case Rate:
		return diff >= 0.3*math.Abs(expected) && diff*max(o.interval, 5) >= 1
	case Duration:
		return diff >= 0.005 && (value >= 1.3*expected || value <= expected/1.3)
	case Fanout:
		return diff >= 0.3 && diff >= 0.25*expected
	default:
		return true
	}
}
