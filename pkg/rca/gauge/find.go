package gauge

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const (
	// outageFactor and outageRatio are the increase and the error ratio that no averaged spike explains.
	outageFactor = 20
	outageRatio  = 0.05
	// minRequests is the number of requests below which one cold start or one burst of failures dominates a gauge.
	minRequests = 40
	// minFailures is the number of failures below which an error ratio is chance.
	minFailures = 5
	// warmUp includes the minute over which metrics are commonly averaged or exported.
	warmUp = baseline.WarmUp + time.Minute
)

// Deviation is a period in which a gauge was significantly and lastingly worse than before.
type Deviation struct {
	*Gauge
	// Harm has the period, and its size if the gauge describes requests.
	Harm harm.Harm
	// Before and During are typical values.
	Before, During float64
	// Step is the sampling interval, and so the uncertainty of both ends of the period.
	Step time.Duration
}

// String states d in one sentence.
func (d Deviation) String() string {
	if d.Harm.IsMeasured() {
		return d.Harm.String()
	}

	return fmt.Sprintf("%s of %s went from %.3g to %.3g.", d.Name, entity.ServiceName(d.Entity), d.Before, d.During)
}

// Find returns the deviations of the gauges that isSelected accepts, unless they are usual at their time. known gives the
// times of the earlier incidents of an entity, which are no baseline.
func Find(s *evidence.Snapshot, isSelected func(entity string, kind fact.Symptom) bool, known func(entity string) []evidence.Range) (found []Deviation) {
	f := finder{snapshot: s, known: known, received: s.Windows("", evidence.Metrics)}

	for _, day := range s.Earlier {
		f.earlier = append(f.earlier, All(&evidence.Snapshot{Entities: day.Entities, Series: day.Series}, isSelected))
	}

	for _, g := range All(s, isSelected) {
		if g.Class != semantics.Traffic && len(g.Times) > baseline.MinPoints {
			found = append(found, f.scan(g)...)
		}
	}

	return found
}

// finder holds the state of one call to Find.
type finder struct {
	snapshot *evidence.Snapshot
	known    func(entity string) []evidence.Range
	// received has the windows with any metric.
	received []evidence.Time
	// earlier has the gauges of each element of Snapshot.Earlier.
	earlier [][]*Gauge
}

func (f *finder) scan(g *Gauge) (found []Deviation) {
	t := g.Track()
	t.Received = f.received

	known := f.known(g.Entity)
	runs := t.Scan(known, func(r baseline.Run) bool { return !f.matters(g, t, r) })

	runs = slices.DeleteFunc(runs, func(r baseline.Run) bool { return r.Significance < baseline.Threshold(len(f.snapshot.Series)) })
	if r, ok := drift(t); ok && len(runs) == 0 && f.matters(g, t, r) {
		runs = append(runs, r)
	}

	abnormal := slices.Clone(known)

	for n, r := range runs {
		period := t.Range(r)

		if onset, ok := t.Continues(r, known, f.snapshot.Range); ok {
			period.Start = onset
		} else if t.Step >= baseline.MinDuration {
			period.Start = (period.Start + t.Times[r.From]) / 2 // the expected onset between two distant points
		}

		h := g.harm()
		h = h.In(h.WindowOf(period, abnormal))
		h.Ongoing = r.Open && !f.hasEnded(t)

		abnormal = append(abnormal, period)

		isOutage := g.IsRatio && r.During >= outageRatio
		isUsual := !isOutage && (isPeriodic(t, runs, n) || f.occursDaily(g, t, r, period.Start))

		if !isUsual && h.Matters(known) {
			found = append(found, Deviation{Gauge: g, Harm: h, Before: g.Original(r.Before), During: g.Original(r.During), Step: t.Step})
		}
	}

	return found
}

// Original converts a value of the track of g to the unit of g.
func (g *Gauge) Original(v float64) float64 {
	if g.Harmful == semantics.Down && v > 0 {
		return 1 / v
	}

	return v
}

// harm returns what a deviation of g means, without a period.
func (g *Gauge) harm() (h harm.Harm) {
	since := g.Times[0].Add(-baseline.Resolution)

	switch {
	case g.Class == semantics.Lag:
		return harm.Unmeasured(harm.Unfinished, g.Entity, since)
	case g.Class == semantics.Latency:
		h = harm.InMetric(harm.Slow, g.instances, g.Quantile)
	case g.IsRatio:
		h = harm.InMetric(harm.Failed, g.instances, 0)
	default:
		return harm.Unmeasured(harm.BadState, g.Entity, since)
	}

	h.Metric.Outgoing = g.Client && g.Peer == ""

	return h
}

// matters reports whether a run is more than noise or the warm-up of a process. The usage of a resource must multiply, or
// exhaust it. The sender of a request gauge may have averaged a brief spike, or a few requests.
func (f *finder) matters(g *Gauge, t *baseline.Track, r baseline.Run) bool {
	period := t.Range(r)

	// The process may have started at any time before the first abnormal point.
	if baseline.IsWarmUp(evidence.Range{Start: t.Times[r.From].Add(-baseline.Resolution), End: period.End}, f.snapshot.Changes, []string{g.Entity}, warmUp) {
		return false
	}

	switch {
	case g.Class == semantics.Lag:
		return true
	case !g.DescribesRequests():
		isSaturated := t.Effect.Saturated > 0 && r.During >= t.Effect.Saturated
		return isSaturated || slices.Max(t.Values[r.From:r.To]) >= baseline.GrossFactor*r.Before
	}

	isOutage := g.IsRatio && r.During >= outageRatio || !g.IsRatio && r.During >= outageFactor*r.Before && period.Duration() >= harm.MaxStall

	requests := g.requestsIn(period)
	hasSample := requests >= minRequests && (!g.IsRatio || requests*mean(t.Values[r.From:r.To]) >= minFailures)

	return hasSample && (isOutage || period.Duration() > baseline.Smoothing)
}

// requestsIn estimates the requests behind g in a period. It returns +Inf if the traffic is unknown. Very slow requests end
// late, so the time before the period counts too.
func (g *Gauge) requestsIn(period evidence.Range) (requests float64) {
	if len(g.traffic) == 0 {
		return math.Inf(1)
	}

	for _, traffic := range g.traffic {
		if from, to := traffic.Bounds(evidence.Range{Start: period.Start.Add(-period.Duration()), End: period.End}); from < to {
			requests += baseline.Median(traffic.Values[from:to]) * period.Duration().Seconds() / traffic.countedTime().Seconds()
		}
	}

	return requests
}

// countedTime returns the time whose requests one value of a traffic gauge counts. Whole numbers are counts per interval,
// unless the name or the unit says otherwise.
func (g *Gauge) countedTime() time.Duration {
	isFractional := func(v float64) bool { return v != math.Trunc(v) }
	if g.Rate || g.PerSecond || slices.ContainsFunc(g.Values, isFractional) {
		return time.Second
	}

	return max(time.Second, baseline.Interval(g.Times))
}

// drift returns the rise of a track to several times its first level. A scan adopts such a rise if it is slow.
func drift(t *baseline.Track) (r baseline.Run, ok bool) {
	const minDuration = 10 * time.Minute

	n, block := len(t.Values), max(baseline.MinPoints, t.Points(2*warmUp))
	if n < block+t.Points(minDuration) {
		return r, false
	}

	r = baseline.Run{From: n, To: n, Open: true, Before: baseline.Median(t.Values[:block])}
	for r.From > 1 && t.Values[r.From-1] > t.Effect.Limit(r.Before) {
		r.From--
	}

	r.During = baseline.Median(t.Values[n-baseline.MinPoints:])
	isGross := r.During >= baseline.GrossFactor*max(r.Before, t.Effect.Increase)

	return r, isGross && r.To-r.From >= t.Points(minDuration)
}

// hasEnded reports whether a track has stopped while other metrics continue.
func (f *finder) hasEnded(t *baseline.Track) bool {
	if len(f.received) == 0 {
		return false
	}

	end := min(f.received[len(f.received)-1], f.snapshot.Complete)

	return end.Sub(t.Times[len(t.Times)-1]) > baseline.MinDuration+3*t.Step
}

// isPeriodic reports whether run n is one of three in a row that have equal intervals and similar sizes, as a scheduled job has.
func isPeriodic(t *baseline.Track, runs []baseline.Run, n int) bool {
	for first := max(0, n-2); first <= n && first+2 < len(runs); first++ {
		a, b, c := runs[first], runs[first+1], runs[first+2]

		interval := t.Range(b).Start.Sub(t.Range(a).Start)
		jitter := max(t.Step, interval/20)

		isPunctual := (t.Range(c).Start.Sub(t.Range(b).Start) - interval).Abs() <= jitter
		isShort := t.Range(c).Duration() <= max(t.Range(a).Duration(), t.Range(b).Duration())+2*jitter

		if isPunctual && isShort && max(a.During, b.During, c.During) <= 2*min(a.During, b.During, c.During) {
			return true
		}
	}

	return false
}

// occursDaily reports whether a run repeats what its gauge did at the same time on earlier days.
func (f *finder) occursDaily(g *Gauge, t *baseline.Track, r baseline.Run, onset evidence.Time) bool {
	days := 0

	for n, gauges := range f.earlier {
		var tracks []*baseline.Track

		for _, earlier := range gauges {
			if earlier.quantity() == g.quantity() {
				tracks = append(tracks, earlier.Track())
			}
		}

		if t.RepeatsOn(&f.snapshot.Earlier[n], r, onset, tracks...) {
			days++
		}
	}

	return days >= baseline.MinRepetitions
}
