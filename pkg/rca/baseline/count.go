package baseline

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// recoveryEvidence is the log-likelihood ratio, about 1000 to 1, at which the baseline rate is
// accepted again. The rarer the events of a run, the longer its recovery takes to show.
const recoveryEvidence = 7

// countModel models events, such as failed requests, with an overdispersed Poisson distribution.
// The values of its track are events per unit of count.
type countModel struct {
	*Track
	// rate is an upper estimate of the normal value.
	rate float64
	// dispersion is the variance relative to that of independent events, at least 1.
	dispersion float64
	// observed is the total of the baseline.
	observed tally
}

// tally is a number of events and the count among which they occurred.
type tally struct{ events, count float64 }

func (t tally) plus(o tally) tally { return tally{t.events + o.events, t.count + o.count} }

func (t tally) rate() float64 { return t.events / t.count }

func (m *countModel) at(i int) tally { return tally{m.Values[i] * m.count(i), m.count(i)} }

func (m *countModel) sum(points []int) (total tally) {
	for _, i := range points {
		total = total.plus(m.at(i))
	}
	return total
}

// between returns the total of the points [from, to).
func (m *countModel) between(from, to int) (total tally) {
	for i := from; i < to; i++ {
		total = total.plus(m.at(i))
	}
	return total
}

func (m *countModel) fit(baseline []int) {
	baseline = m.withoutBursts(baseline)
	observed := m.sum(baseline)
	total := observed.plus(tally{events: 0.5, count: 1}) // Jeffreys prior
	var squares float64
	for _, i := range baseline {
		residual := m.at(i).events - total.rate()*m.count(i)
		squares += residual * residual
	}

	m.dispersion = max(1, squares/total.events)
	m.observed = observed
	m.rate = (total.events + math.Sqrt(m.dispersion*observed.events)) / total.count
	// Rare events are absent from some baselines by chance.
	m.rate = max(m.rate, m.Effect.Increase/maxEffectScore)
}

// withoutBursts removes a few points far above the rest, such as the errors during a start. They
// would hide a later mild fault.
func (m *countModel) withoutBursts(baseline []int) []int {
	const burstEvents = 3
	if m.sum(baseline).events <= burstEvents {
		return baseline
	}

	sorted := slices.Clone(baseline)
	slices.SortFunc(sorted, func(a, b int) int { return cmp.Compare(m.at(a).events, m.at(b).events) })
	kept := len(sorted) - min(len(sorted)/4, m.sustained(MinDuration))
	rate := m.sum(sorted[:kept]).plus(tally{count: 1}).rate()
	for kept < len(sorted) && m.at(sorted[kept]).events <= burstEvents+GrossFactor*rate*m.count(sorted[kept]) {
		kept++
	}
	return sorted[:kept]
}

func (m *countModel) minRate() float64 {
	return m.Effect.Limit(m.rate)
}

func (m *countModel) abnormal(i int) bool { return m.count(i) > 0 && m.Values[i] >= m.minRate() }

// evidence returns the log-likelihood ratio of t for rate against the baseline.
func (m *countModel) evidence(t tally, rate float64) float64 {
	return (t.events*math.Log(rate/m.rate) - t.count*(rate-m.rate)) / m.dispersion
}

// follow extends the run for as long as its own rate explains the later points better than the
// baseline does (Page's CUSUM).
func (m *countModel) follow(from int) Run {
	r := Run{From: from, To: from + 1, Open: true, Before: m.rate}
	inside, after := m.at(from), tally{}
	for i := from + 1; i < len(m.Times) && r.Open; i++ {
		after = after.plus(m.at(i))
		rate := max(inside.rate(), m.minRate())
		switch support := m.evidence(after, rate); {
		case m.followsGap(i):
			r.Open = false
		case support > 0 && m.abnormal(i):
			inside = inside.plus(after)
			after = tally{}
			r.To = i + 1
		case i+1-r.To >= m.Points(recoveryTime):
			// The required evidence falls with time, so that a mild run does not reach the next fault. A
			// long run has more chances of a pause.
			patience := max(m.Points(time.Minute), (r.To-from)/2)
			waited := max(1, float64(i+1-r.To)/float64(patience))
			r.Open = -support < min(recoveryEvidence/(waited*waited), m.evidence(inside, rate))
		}
	}

	r.From, r.During = m.changePoint(r)
	// A milder first phase is part of the fault if it is a fault by itself.
	if first := (Run{From: from, To: r.From}); m.significance(first) >= 2*MinSignificance {
		r.From, _ = m.changePoint(first)
	}

	r.Significance = m.significance(r)
	return r
}

// changePoint returns the most likely start of r and the rate from there on.
func (m *countModel) changePoint(r Run) (from int, rate float64) {
	var suffix tally
	best := math.Inf(-1)
	for i := r.To - 1; i >= r.From; i-- {
		suffix = suffix.plus(m.at(i))
		if e := m.evidence(suffix, max(suffix.rate(), m.minRate())); e > best && m.abnormal(i) {
			best = e
			from = i
			rate = suffix.rate()
		}
	}
	return from, rate
}

// significance returns the Chernoff bound of the events in r. Values are limited to twice the median
// of the abnormal ones, so that a short burst next to ordinary errors does not count as sustained.
func (m *countModel) significance(r Run) float64 {
	var abnormal []float64
	for i := r.From; i < r.To; i++ {
		if m.abnormal(i) {
			abnormal = append(abnormal, m.Values[i])
		}
	}
	if len(abnormal) < m.sustained(m.Effect.Duration) {
		return 0
	}
	var total tally
	limit := 2 * Median(abnormal)
	for i := r.From; i < r.To; i++ {
		total = total.plus(tally{min(m.Values[i], limit) * m.count(i), m.count(i)})
	}
	// A run that is longer than the baseline does not make the normal rate more certain.
	return min(1, (m.observed.count+1)/total.count) * m.evidence(total, max(total.rate(), m.minRate())) / math.Ln10
}

// compare applies the G-test for two Poisson rates, corrected for the dispersion of the baseline.
func (m *countModel) compare(from, to int, load float64) Shift {
	during := m.between(from, to)
	s := Shift{Before: m.observed.rate(), During: during.rate()}
	expected := s.Before * load
	noise := math.Sqrt(m.dispersion * (expected + 1/during.count) / during.count)
	s.Upper = expected + stayScore*math.Sqrt(m.dispersion*expected*float64(to-from)/during.count)
	if s.During <= expected {
		return s
	}

	before := tally{m.observed.events * load, m.observed.count}
	common := before.plus(during).rate()
	deviance := 2 * (before.logLikelihood(common) + during.logLikelihood(common)) / m.dispersion
	relevant := m.Effect.Limit(expected) - expected
	// The test is exact enough for a sharper threshold, hence the square.
	s.Strength = Exceeds(deviance, presentScore*presentScore) * Exceeds(s.During-expected, relevant)
	s.Score = (s.During - expected) / max(noise, m.Effect.Increase, relevant/maxEffectScore)
	s.Onset = m.onset(from, to, (expected+s.During)/2)
	return s
}

// logLikelihood returns the log-likelihood ratio of the own rate of t against another.
func (t tally) logLikelihood(rate float64) float64 {
	ratio := t.count*rate - t.events
	if t.events > 0 {
		ratio += t.events * math.Log(t.rate()/rate)
	}
	return ratio
}
