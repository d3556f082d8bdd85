package recovery

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// A period must have minRequests, and so many that the fault would have caused minFailures. A
	// continuing fault then goes unnoticed with a probability below 1%.
	minRequests, minFailures = 10, 5
	// These are shares of the deviation during the fault. A residual above normalShare is not normal
	// unless it is noise, and one above noiseShare never is. One below abnormalShare is not a failure.
	normalShare, noiseShare, abnormalShare = 1.0 / 3, 0.5, 0.1
	// worsenedFactor multiplies the deviation of a worsened signal, or divides its successes.
	worsenedFactor = 2
	// pausePoints exceeds the two adjacent points that a brief pause affects.
	pausePoints = 3
	// regressionFactor widens the tolerance of a signal that was not part of the incident.
	regressionFactor = 4
	// spikeInterval is the number of points of which one may be a spike.
	spikeInterval = 5
)

// reference is a measure with its levels before and during the fault.
type reference struct {
	*measure
	baseline, during float64
	// noise is the variation of the baseline, and effect the smallest deviation that matters.
	noise, effect float64
	// A level is normal up to normal, and a failure above abnormal.
	normal, abnormal float64
	// events is the weight of the fault, and required the weight that a checked period needs.
	events, required float64
	showsFault       bool
	// intermittent is true if the fault had many normal points.
	intermittent bool
	// expectedRate is the number of requests per second that an entry of the ledger should have, or 0.
	expectedRate float64
}

// references returns the measures of s that have a profile or a baseline.
func (c *checker) references(s Subject) (all []reference) {
	if s.isCharged() {
		return c.ownerReferences(s)
	}

	for _, m := range c.measures(s) {
		if shift, ok := m.compare(c.Window); ok {
			r := newReference(m, shift.Before, shift.Upper, m.sample(c.Window.Fault))
			r.showsFault = shift.Strength >= 0.5 && r.during > r.baseline
			all = append(all, r)
		}
	}
	return all
}

// newReference returns the reference of a measure whose usual level is raised by noise up to upper.
func newReference(m *measure, usual, upper float64, during points) reference {
	r := reference{measure: m, baseline: usual, during: during.mean(), events: during.weight()}
	r.noise = upper - usual
	r.effect = m.Effect.Limit(r.baseline) - r.baseline
	shift := r.during - r.baseline
	tolerance := min(r.effect, normalShare*shift)
	if m.Class == semantics.CPU {
		tolerance = normalShare * shift // usage per instance depends on their number
	}

	r.normal = r.baseline + min(max(r.noise, tolerance), noiseShare*shift)
	r.abnormal = max(r.normal, r.baseline+abnormalShare*shift)
	r.intermittent = 3*during.above(r.abnormal) < 2*len(during)
	if m.counted {
		r.required = minRequests
		if m.Class == semantics.Errors && shift > 0 {
			r.required = max(minRequests, minFailures/shift)
		}
	}
	return r
}

// byClarity prefers spans, which are the most timely, and then the largest deviation in standard
// errors. That selects an operation if the fault is confined to it, and otherwise the whole entity.
func byClarity(a, b reference) int {
	if a.Source != b.Source {
		order := []evidence.Source{evidence.Logs, evidence.Metrics, evidence.Spans}
		return cmp.Compare(slices.Index(order, a.Source), slices.Index(order, b.Source))
	}

	clarity := func(r reference) float64 {
		return (r.during - r.baseline) * math.Sqrt(r.events) / max(r.noise, r.effect)
	}
	return cmp.Compare(clarity(a), clarity(b))
}

// forRegression returns r with limits that do not depend on the fault.
func (r reference) forRegression() reference {
	r.normal = r.baseline + regressionFactor*r.effect + r.noise
	if r.IsRatio {
		r.normal = min(r.normal, (1+r.baseline)/2)
	}

	r.abnormal = r.normal
	r.required = 0
	r.intermittent = false
	return r
}

func (c *checker) judge(s Subject, r reference) Signal {
	signal := Signal{Subject: s, Series: &r.Series, Baseline: r.Original(r.baseline), During: r.Original(r.during)}
	// A point covers the preceding step, which must not begin before the period.
	recent := r.sample(evidence.Range{Start: c.after.Start.Add(r.step) - 1, End: c.after.End})
	if len(recent) == 0 || c.isStale(recent[len(recent)-1].time, r.step) {
		return signal
	}

	period := r.latest(recent, c.StableFor)
	before := r.sample(evidence.Range{Start: c.Window.Fault.Start, End: c.after.Start})
	signal.Current = r.Original(period.mean())

	// After a prompt action, the fault of the reference includes the time after it.
	if len(before) > 0 {
		signal.During = r.Original(before.mean())
	}

	switch covered := period.extent(r.step); {
	case r.isAbnormal(period):
		signal.State = NotRecovered
		signal.Worsened = r.hasWorsened(before, recent, c.after.Start)
	case !c.hasTraffic(s.Entity, r, covered):
		signal.State = NoData
	case covered.Duration() < c.StableFor && r.Source == evidence.Spans, !r.isNormal(period):
		signal.State = Unstable
	case r.suffices(period, c.StableFor):
		signal.State = Recovered
	}

	if signal.State != NoData {
		signal.excess = r.excessOf(before, recent, period)
		signal.fall = c.fallOfLevel(r, before, recent)
	}
	return signal
}

// latest returns the shortest sufficient suffix of ps, or ps.
func (r reference) latest(ps points, d time.Duration) points {
	from := len(ps) - 1
	for from > 0 && !r.suffices(ps[from:], d) {
		from--
	}
	return ps[from:]
}

// suffices reports whether ps spans d, has data for at least half of it, and has enough events.
func (r reference) suffices(ps points, d time.Duration) bool {
	return ps.extent(r.step).Duration() >= d && 2*time.Duration(len(ps))*r.step >= d && ps.weight() >= r.required
}

// strayError returns the contribution of a single error to the mean of ps.
func (r reference) strayError(ps points) float64 {
	if r.counted && r.Class == semantics.Errors {
		return 1 / ps.weight()
	}
	return 0
}

// isAbnormal reports whether the fault lasts until the end of a period.
func (r reference) isAbnormal(ps points) bool {
	n := pausePoints
	if r.step >= time.Minute/2 {
		n = 1
	}
	if len(ps) < n {
		return false
	}

	exceeds := func(ps points) bool { return len(ps) > 0 && ps.mean() > r.abnormal+r.strayError(ps) }
	last, half := ps[len(ps)-n:], len(ps)/2
	return last.above(r.abnormal) == n && exceeds(last) || r.intermittent && exceeds(ps[:half]) && exceeds(ps[half:])
}

// hasWorsened reports whether the latest points exceed the worst period before a change.
// Signals other than errors are also high while restarted processes warm up.
func (r reference) hasWorsened(before, after points, change evidence.Time) bool {
	if len(before) == 0 || len(after) < pausePoints {
		return false
	}

	last := after[len(after)-pausePoints:]
	if r.counted && last.weight() < minRequests || r.Class != semantics.Errors && last[0].time.Sub(change) <= baseline.WarmUp {
		return false
	}

	worst := r.abnormal
	for end := min(len(before), pausePoints); end <= len(before); end++ {
		worst = max(worst, before[max(0, end-pausePoints):end].mean())
	}

	limit := r.baseline + worsenedFactor*(worst-r.baseline)
	if r.IsRatio {
		limit = min(limit, 1-(1-worst)/worsenedFactor)
	}
	return last.above(limit+r.strayError(last)) == len(last)
}

// isNormal reports whether a period is normal, apart from spikes that cannot be the fault.
func (r reference) isNormal(ps points) bool {
	if last := ps[len(ps)-1:]; last.mean() > (r.baseline+r.during)/2+r.strayError(last) {
		return false
	}

	ps = r.withoutSpikes(ps)
	return ps.mean() <= r.normal+r.strayError(ps)
}
