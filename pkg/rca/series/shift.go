package series

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minBaselinePoints is the smallest sample that has a spread.
	minBaselinePoints = 2
	// significantSigmas is the deviation at which a symptom is as likely present as absent. It is
	// above the usual 3 because telemetry has heavy tails.
	significantSigmas = 3.5
	// maxEffectivePoints limits the gain from a long window, since slow drift does not average out.
	maxEffectivePoints = 6
	// outlierSigmas separates an earlier fault in the baseline from noise.
	outlierSigmas = 8
	// maxEarlierFaults is the number of excursions above which they count as normal behavior.
	maxEarlierFaults = 3
	// ratioNoise is the smallest spread of an error ratio, the budget of a 99.9% objective.
	ratioNoise = 0.001
)

// tolerance describes the changes of a series that are harmless even if its baseline is constant.
type tolerance struct {
	noise    float64 // the smallest spread, relative to the baseline
	material float64 // the relative change at which a symptom is as likely present as absent
	floor    float64 // the smallest spread, in the unit of the series
	growth   float64 // the relative increase that additional load explains
	additive bool    // true if a single high point does harm in proportion to its value
}

// shift is the result of comparing a fault with its baseline.
type shift struct {
	before, during  float64
	score, strength float64
	onset           evidence.Time
}

// normal is a robust summary of a baseline.
type normal struct {
	center float64
	// drift is the increase of the level during the second half of the baseline.
	drift float64
	// core and tail are standard deviations, estimated from the quartiles and the 95th percentile.
	core, tail   float64
	resolution   float64
	independence float64
}

func summarize(baseline sample, faultStart evidence.Time) normal {
	d := distributionOf(baseline.values)
	d = d.upTo(earlierFaultLimit(baseline.values, d, 0))
	median := d.median()
	core := max(d.iqr()/normalIQR, (d.quantile(0.75)-median)/normalP75)
	center := driftedCenter(median, baseline.recent(faultStart))
	return normal{
		center:       center,
		drift:        center - median,
		resolution:   d.resolution(),
		core:         core,
		tail:         max(core, (d.quantile(0.95)-median)/normalP95),
		independence: independence(baseline.values, median),
	}
}

// earlierFaultLimit returns the value above which baseline points belong to an earlier fault, or to
// the present one if its start was estimated too late. Such points are extreme and form few runs.
func earlierFaultLimit(values []float64, d distribution, floor float64) float64 {
	median := d.median()
	limit := median + max(outlierSigmas*max(sigmasPerMAD*d.mad(), floor), math.Abs(median)/2)
	// If faults fill much of the baseline they inflate the MAD, but they form a separate cluster.
	for i := len(d) / 2; i+1 < len(d) && d[i] < limit; i++ {
		if d[i+1]-d[i] > max(d[i]-d[0], math.Abs(d[i]), outlierSigmas*floor) && runsAbove(values, d[i]) <= maxEarlierFaults {
			return d[i]
		}
	}
	if runsAbove(values, limit) > maxEarlierFaults {
		return math.Inf(1)
	}
	return limit
}

// driftedCenter raises the median of a baseline to the level just before the fault. The level is a
// low order statistic, and at most twice the median, because the last points may be faulty already.
func driftedCenter(median float64, recent []float64) float64 {
	low := 0
	for _, v := range recent {
		if v <= median {
			low++
		}
	}
	if 4*low >= len(recent) {
		return median
	}
	const lastPoints = 3
	level := distributionOf(recent)[(len(recent)-1)/4]
	level = min(level, slices.Max(recent[max(0, len(recent)-lastPoints):]))
	return max(median, min(level, median+math.Abs(median)))
}

// compareLevels tests for an increase in two ways. The upper quartile of the fault shows a large
// change in a part of the window but ignores isolated spikes. The median shows a small, steady one.
func compareLevels(baseline, fault sample, t tolerance) shift {
	base, d := summarize(baseline, fault.times[0]), distributionOf(fault.values)
	n, m := float64(len(baseline.values)), float64(len(d))
	median, upper := d.median(), d.sustained()
	if t.additive {
		upper = max(upper, stat.Mean(d, nil))
	}
	size := math.Abs(base.center)
	expected := base.center + size*t.growth
	if upper <= expected {
		return shift{before: base.center, during: median}
	}

	// A few points may be close to each other by chance.
	floor := max(t.floor, base.resolution/2, size*max(t.noise, 0.5/n), size*samplingError(fault))
	core, tail := max(base.core, floor), max(base.tail, floor)
	if core == 0 {
		core = (upper - expected) / scoreFromZero
		tail = max(tail, core)
	}
	effective := min(maxEffectivePoints, base.independence*n*m/(n+m))
	// The median of few points is as heavy-tailed as a single point.
	medianError := max(floor, 2*base.drift, (core+(tail-core)/max(1, effective))/math.Sqrt(max(1, effective)))
	sigmas := max((upper-expected)/tail-normalP75, (median-expected)/medianError)

	s := shift{before: base.center, during: upper, score: (upper - expected) / math.Sqrt(core*tail)}
	s.strength = exceeds(sigmas, significantSigmas) * exceeds(upper-expected, t.material*min(size, math.Abs(upper)))
	if s.strength >= present {
		s.onset = fault.onset(expected + min((upper-expected)/2, outlierSigmas*tail))
	}
	return s
}

// samplingError returns the relative standard error of the mean duration of the events in s, or 0 if
// their number is unknown. It assumes an exponential distribution.
func samplingError(s sample) float64 {
	if events, _ := s.pooled(math.Inf(1)); events > 0 {
		return 1 / math.Sqrt(events)
	}
	return 0
}

// compareRatios tests for an increase of an error ratio with known numbers of requests, by a G-test
// that is corrected for the overdispersion of the baseline.
func compareRatios(baseline, fault sample, t tolerance) shift {
	total, _ := baseline.pooled(math.Inf(1))
	// A few failures in one point are noise. Half of the requests of a busy point are not.
	oneFailure := float64(len(baseline.values)) / max(1, total)
	limit := earlierFaultLimit(baseline.values, distributionOf(baseline.values), max(oneFailure/2, t.floor))
	n, before := baseline.pooled(limit)
	m, during := fault.pooled(math.Inf(1))
	s := shift{before: before, during: during}
	if n == 0 || during <= before {
		return s
	}
	common := (n*before + m*during) / (n + m)
	deviance := binomialDeviance(n, before, common) + binomialDeviance(m, during, common)
	sigmas := math.Sqrt(deviance / dispersion(baseline, before, limit))
	// The test is exact enough for a sharper threshold, hence the squares.
	s.strength = exceeds(sigmas*sigmas, significantSigmas*significantSigmas) * exceeds(during-before, max(t.floor, t.material*before))
	s.score = (during - before) / max(t.floor, t.noise*before, math.Sqrt((before*(1-before)+1/m)/m))
	s.onset = fault.onset((before + during) / 2)
	return s
}

// dispersion returns the factor, at least 1, by which the points up to limit vary more than
// independent failures with the given ratio would.
func dispersion(s sample, ratio, limit float64) float64 {
	var deviance, points float64
	for i, v := range s.values {
		if v <= limit {
			deviance += binomialDeviance(s.counts[i], v, ratio)
			points++
		}
	}
	return max(1, deviance/points)
}
