package episode

import (
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat/distuv"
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
	// regimeFactor is the change in the size of a deviation that begins a separate run.
	regimeFactor = 8
	// saturationEvidence is added to the significance of a run that exhausts a resource, which is a
	// fault however short or noisy the baseline is.
	saturationEvidence = 8
)

// effect is the smallest deviation that matters.
type effect struct {
	factor   float64 // relative to the baseline
	increase float64 // in the unit of the series
	duration time.Duration
}

// levelModel models the logarithms of a track with a t distribution.
type levelModel struct {
	*track
	effect effect
	// offset is added before taking logarithms, so that values near zero have a finite distance.
	offset float64
	logs   []float64
	sorted []float64 // the logs of the baseline

	center, spread float64 // of logs
	typical        float64 // the value at center
	meanCount      float64
	// outlier is the total excess that a few slow requests add to a point in normal operation.
	outlier float64
	// saturated is the value from which a resource is exhausted, or +Inf.
	saturated float64
	// leak is the increase from which a multiple of the normal memory usage is a leak, or +Inf.
	leak float64
	// independence is the information of a point relative to an uncorrelated one, 0 to 1.
	independence float64
}

func newLevelModel(t *track, e effect) *levelModel {
	m := &levelModel{track: t, effect: e, saturated: math.Inf(1), leak: math.Inf(1), offset: e.increase / 4, logs: make([]float64, len(t.values))}
	if m.offset == 0 && slices.ContainsFunc(t.values, func(v float64) bool { return v <= 0 }) {
		m.offset = smallestPositive(t.values)
	}
	for i, v := range t.values {
		m.logs[i] = math.Log(max(v, 0) + m.offset)
	}
	return m
}

// smallestPositive estimates the resolution of values. It returns 1 if none is positive.
func smallestPositive(values []float64) float64 {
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
	m.sorted, m.meanCount = m.sorted[:0], 0
	for _, i := range baseline {
		m.sorted = append(m.sorted, m.logs[i])
		m.meanCount += m.count(i) / float64(len(baseline))
	}
	slices.Sort(m.sorted)
	m.center = quantile(m.sorted, 0.5)
	m.typical = math.Exp(m.center) - m.offset
	m.spread = max(upperSpread(m.sorted), math.Log(m.effect.factor)/maxEffectScore, 1/float64(len(baseline)))
	correlation := m.autocorrelation(baseline)
	m.independence = (1 - correlation) / (1 + correlation)
	if len(m.counts) > 0 {
		m.outlier = m.outlierExcess(baseline)
	}
}

// withoutSaturation removes the points of an undetected earlier fault, unless they are the majority.
func (m *levelModel) withoutSaturation(baseline []int) []int {
	if math.IsInf(m.saturated, 1) {
		return baseline
	}
	rest := slices.DeleteFunc(slices.Clone(baseline), func(i int) bool { return m.values[i] >= m.saturated })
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
	return 2 * quantile(totals, 0.95)
}

// upperSpread estimates the standard deviation from the interquartile range and from the upper
// quantiles that a few outliers cannot move, whichever is larger.
func upperSpread(sorted []float64) float64 {
	const (
		normalIQR = 1.349
		outliers  = 4
	)
	spread := (quantile(sorted, 0.75) - quantile(sorted, 0.25)) / normalIQR
	for _, q := range []float64{0.8, 0.9, 0.97} {
		if (1-q)*float64(len(sorted)) >= outliers {
			spread = max(spread, (quantile(sorted, q)-quantile(sorted, 0.5))/distuv.UnitNormal.Quantile(q))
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
		products, squares, previous = products+z*previous, squares+z*z, z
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

func (m *levelModel) excess(i int) float64 { return m.values[i] - m.typical }

func (m *levelModel) minExcess() float64 {
	return max(m.effect.increase, m.typical*(m.effect.factor-1))
}

func (m *levelModel) abnormal(i int) bool {
	return m.excess(i) > m.minExcess() && m.score(i) >= enterScore
}

func (m *levelModel) follow(from int) run {
	r := run{from: from, to: from + 1, before: m.typical}
	logSum, elevated := math.Log(m.excess(from)), 1
	i := from + 1
	for ; i < len(m.times) && i-r.to < min(elevated, m.points(recoveryTime)) && !m.followsGap(i); i++ {
		size := math.Exp(logSum / float64(elevated))
		if elevated > 1 && i+1 < len(m.times) && min(m.excess(i), m.excess(i+1)) > regimeFactor*size {
			break
		}
		if m.score(i) >= stayScore && m.excess(i) > max(m.minExcess()/2, size/regimeFactor) {
			logSum, elevated, r.to = logSum+math.Log(m.excess(i)), elevated+1, i+1
		}
	}
	r.open = i == len(m.times) && i-r.to < m.points(recoveryTime)
	r.during = median(m.values[r.from:r.to])
	r.significance = m.significance(r)
	return r
}

// significance returns the largest evidence that k points of r reach the score of the k-th highest.
// A few extreme points cannot raise it, and later points cannot lower it.
func (m *levelModel) significance(r run) float64 {
	var scores []float64
	for i := r.from; i < r.to; i++ {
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
	for k := m.sustained(m.effect.duration); k <= len(scores) && independent < limit; k++ {
		independent = min(limit, 1+float64(k-1)*m.independence)
		best = max(best, -independent*math.Log10(distribution.Survival(scores[len(scores)-k])))
	}
	leaks := slices.Max(m.values[r.from:r.to]) > max(grossFactor*m.typical, m.typical+m.leak)
	if best > 0 && (r.during >= m.saturated || leaks) {
		best += saturationEvidence
	}
	return best
}
