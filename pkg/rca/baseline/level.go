package baseline

import (
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// A run begins enterScore standard deviations above the median and continues above stayScore.
	enterScore = 3
	stayScore  = 2
	// maxEffectScore limits the score of the smallest relevant deviation. A constant baseline does
	// not show that a series cannot vary.
	maxEffectScore = 5
	// baselinePerPoint is the number of baseline points needed for each independent point of a run.
	// All points share the error of the baseline.
	baselinePerPoint = 2.5
	// maxFreedom limits the degrees of freedom of the t distribution, because telemetry has heavy
	// tails however long it is observed.
	maxFreedom = 8
	// maxIndependent limits the points of a run that count as independent evidence, so that a small
	// shift does not become significant by duration alone.
	maxIndependent = 4
	// maxCorrelation limits the estimated autocorrelation.
	maxCorrelation = 0.8
	// RegimeFactor is the change in the size of a deviation that begins a separate run.
	RegimeFactor = 8
	// SaturationEvidence is added to the significance of a run that exhausts a resource, which is a
	// fault however short or noisy the baseline is.
	SaturationEvidence = 8
)

// levelModel models the logarithms of a track with a t distribution.
type levelModel struct {
	*Track
	// offset is added before taking logarithms, so that values near zero have a finite distance.
	offset float64
	logs   []float64
	sorted []float64 // the logs of the baseline

	center, spread float64 // of logs
	typical        float64 // the value at center
	meanCount      float64
	// outlier is the total excess that a few slow requests add to a point in normal operation.
	outlier float64
	// independence is the information of a point relative to an uncorrelated one, 0 to 1.
	independence float64
}

func newLevelModel(t *Track) *levelModel {
	m := &levelModel{Track: t, offset: t.Effect.Increase / 4, logs: make([]float64, len(t.Values))}
	if m.offset == 0 && slices.ContainsFunc(t.Values, func(v float64) bool { return v <= 0 }) {
		m.offset = SmallestPositive(t.Values)
	}

	for i, v := range t.Values {
		m.logs[i] = math.Log(max(v, 0) + m.offset)
	}
	return m
}

// SmallestPositive estimates the resolution of values. It returns 1 if none is positive.
func SmallestPositive(values []float64) float64 {
	smallest, found := 1.0, false
	for _, v := range values {
		if v > 0 && (!found || v < smallest) {
			smallest, found = v, true
		}
	}
	return smallest
}

func (m *levelModel) fit(baseline []int) {
	baseline = m.withoutSaturation(baseline)
	m.sorted = slices.Grow(m.sorted[:0], len(baseline))
	m.meanCount = 0

	for _, i := range baseline {
		m.sorted = append(m.sorted, m.logs[i])
		m.meanCount += m.count(i) / float64(len(baseline))
	}
	slices.Sort(m.sorted)
	m.center = Quantile(m.sorted, 0.5)
	m.typical = math.Exp(m.center) - m.offset
	m.spread = max(upperSpread(m.sorted), math.Log(m.Effect.Factor)/maxEffectScore, 1/float64(len(baseline)))
	correlation := m.autocorrelation(baseline)
	m.independence = (1 - correlation) / (1 + correlation)
	if len(m.Counts) > 0 {
		m.outlier = m.outlierExcess(baseline)
	}
}

// withoutSaturation removes the points of an undetected earlier fault, unless they are the majority.
func (m *levelModel) withoutSaturation(baseline []int) []int {
	if m.Effect.Saturated == 0 {
		return baseline
	}

	rest := slices.DeleteFunc(slices.Clone(baseline), func(i int) bool { return m.Values[i] >= m.Effect.Saturated })
	if 2*len(rest) < len(baseline) {
		return baseline
	}
	return rest
}

// outlierExcess returns twice the total excess that one baseline point in twenty reaches. The first
// point of a track does not count, because it includes the start of the process.
func (m *levelModel) outlierExcess(baseline []int) float64 {
	totals := make([]float64, 0, len(baseline))
	for _, i := range baseline[1:] {
		totals = append(totals, m.excess(i)*m.count(i))
	}
	slices.Sort(totals)
	return 2 * Quantile(totals, 0.95)
}

// upperSpread estimates the standard deviation from the interquartile range and from the upper
// quantiles that a few outliers cannot move, whichever is larger.
func upperSpread(sorted []float64) float64 {
	const (
		normalIQR = 1.349
		outliers  = 4
	)
	spread := (Quantile(sorted, 0.75) - Quantile(sorted, 0.25)) / normalIQR
	for _, q := range []float64{0.8, 0.9, 0.97} {
		if (1-q)*float64(len(sorted)) >= outliers {
			spread = max(spread, (Quantile(sorted, q)-Quantile(sorted, 0.5))/distuv.UnitNormal.Quantile(q))
		}
	}
	return spread
}

// autocorrelation returns the lag-1 autocorrelation of the winsorized baseline. A drift that is small
// compared with the spread does not count.
func (m *levelModel) autocorrelation(baseline []int) float64 {
	var products, squares, previous float64
	for _, i := range baseline {
		z := max(-stayScore, min(stayScore, (m.logs[i]-m.center)/m.spread))
		products += z * previous
		squares += z * z
		previous = z
	}
	return max(0, min(maxCorrelation, products/max(squares, float64(len(baseline)))))
}

// score returns the deviation of point i in standard deviations. A mean of fewer events than usual
// varies more.
func (m *levelModel) score(i int) float64 {
	if m.excess(i)*m.count(i) <= m.outlier {
		return 0
	}

	z := (m.logs[i] - m.center) / m.spread
	if count := m.count(i); count < m.meanCount {
		z *= math.Sqrt(count / m.meanCount)
	}
	return z
}

func (m *levelModel) excess(i int) float64 { return m.Values[i] - m.typical }

func (m *levelModel) minExcess() float64 {
	return m.Effect.Limit(m.typical) - m.typical
}

func (m *levelModel) abnormal(i int) bool {
	return m.excess(i) > m.minExcess() && m.score(i) >= enterScore
}

func (m *levelModel) follow(from int) Run {
	r := Run{From: from, To: from + 1, Before: m.typical}
	logSum, elevated := math.Log(m.excess(from)), 1
	i := from + 1
	for ; i < len(m.Times) && i-r.To < min(elevated, m.Points(recoveryTime)) && !m.followsGap(i); i++ {
		size := math.Exp(logSum / float64(elevated))
		if elevated > 1 && i+1 < len(m.Times) && min(m.excess(i), m.excess(i+1)) > RegimeFactor*size {
			break
		}
		if m.score(i) >= stayScore && m.excess(i) > max(m.minExcess()/2, size/RegimeFactor) {
			logSum += math.Log(m.excess(i))
			elevated++
			r.To = i + 1
		}
	}

	r.Open = i == len(m.Times) && i-r.To < m.Points(recoveryTime)
	r.During = Median(m.Values[r.From:r.To])
	r.Significance = m.significance(r)
	return r
}

// significance returns the largest evidence that k points of r reach the score of the k-th highest.
// A few extreme points cannot raise it, and later points cannot lower it.
func (m *levelModel) significance(r Run) float64 {
	var scores []float64
	for i := r.From; i < r.To; i++ {
		if m.abnormal(i) {
			scores = append(scores, m.score(i))
		}
	}
	slices.Sort(scores)
	// Quantiles estimate a spread about half as efficiently as the sample variance does.
	freedom := max(2, min(maxFreedom, float64(len(m.sorted))*math.Sqrt(m.independence)/2))
	distribution := distuv.StudentsT{Sigma: 1, Nu: freedom}
	limit := min(maxIndependent, float64(len(m.sorted))/baselinePerPoint)
	var best, independent float64
	for k := m.sustained(m.Effect.Duration); k <= len(scores) && independent < limit; k++ {
		independent = min(limit, 1+float64(k-1)*m.independence)
		best = max(best, -independent*math.Log10(distribution.Survival(scores[len(scores)-k])))
	}

	leaks := m.Effect.Leak > 0 && slices.Max(m.Values[r.From:r.To]) > max(GrossFactor*m.typical, m.typical+m.Effect.Leak)
	saturated := m.Effect.Saturated > 0 && r.During >= m.Effect.Saturated
	if best > 0 && (saturated || leaks) {
		best += SaturationEvidence
	}
	return best
}

// compare tests for an increase in two ways. The upper quartile shows a large change in a part of the
// period but ignores isolated spikes. The median shows a small, steady one.
func (m *levelModel) compare(from, to int, load float64) Shift {
	values := sortedCopy(m.Values[from:to])
	median := Quantile(values, 0.5)
	upper := median
	if len(values) >= 3 {
		upper = values[3*(len(values)-1)/4]
	}

	before := m.levelBefore(from)
	expected := before * load
	// Averaging removes neither rounding nor a drift.
	rounding := m.rounding(upper)
	bias := max(rounding, 2*math.Log((before+m.offset)/(m.typical+m.offset)))
	spread := max(m.spread, rounding)
	if events := sum(m.Counts, from, to); events > 0 {
		spread = max(spread, 1/math.Sqrt(events)) // the standard error of exponential durations
	}

	s := Shift{Before: before, During: median, Upper: (expected+m.offset)*math.Exp(stayScore*spread) - m.offset}
	if upper <= expected {
		return s
	}

	distance := func(v float64) float64 { return math.Log((v + m.offset) / (expected + m.offset)) }
	n, k := float64(len(m.sorted)), float64(len(values))
	independent := max(1, min(maxIndependent, m.independence*n*k/(n+k)))
	sigmas := max(distance(upper)/spread-distuv.UnitNormal.Quantile(0.75), distance(median)/max(bias, spread/math.Sqrt(independent)))
	s.During = upper
	s.Strength = Exceeds(sigmas, presentScore) * Exceeds(upper-expected, m.Effect.Limit(expected)-expected)
	s.Score = (upper - expected) / ((expected + m.offset) * spread)
	s.Onset = m.onset(from, to, min((expected+upper)/2, expected+GrossFactor*(s.Upper-expected)))
	return s
}

// rounding returns the rounding error of the logarithms for a comparison with value. The step from zero
// to one event is large on that scale, but says little about a value of many such steps.
func (m *levelModel) rounding(value float64) float64 {
	step := resolution(m.sorted)
	if step == 0 || m.typical >= m.offset || value <= m.typical {
		return step / 2
	}

	steps := (value - m.typical) / ((m.typical + m.offset) * math.Expm1(step))
	return min(step/2, (math.Log(value+m.offset)-m.center)/steps)
}

// levelBefore returns the normal level just before point i, which a drift may have raised. It is a low
// order statistic, and at most twice the typical value, because the last points may be faulty already.
func (m *levelModel) levelBefore(i int) float64 {
	const maxAge, lastPoints = time.Hour, 3
	young, _ := m.bounds(evidence.Range{Start: m.Times[i].Add(-maxAge)})
	recent := m.Values[min(i, max(young, i-len(m.sorted)/3)):i]
	if len(recent) == 0 {
		return m.typical
	}

	level := min(sortedCopy(recent)[(len(recent)-1)/4], slices.Max(recent[max(0, len(recent)-lastPoints):]))
	return max(m.typical, min(level, 2*m.typical))
}

// resolution returns the smallest difference between two distinct sorted values, or 0 if all are equal.
func resolution(sorted []float64) (smallest float64) {
	for i := 1; i < len(sorted); i++ {
		if step := sorted[i] - sorted[i-1]; step > 0 && (smallest == 0 || step < smallest) {
			smallest = step
		}
	}
	return smallest
}

// sum adds up values[from:to], or returns 0 if values is empty.
func sum(values []float64, from, to int) float64 {
	if len(values) == 0 {
		return 0
	}
	return floats.Sum(values[from:to])
}
