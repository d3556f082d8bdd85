package rca

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/meter"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// signal is a period of harm that the ledger does not have: the alert of a request metric, the deviation of a gauge, or
// a silence.
type signal struct {
	incident.Episode
	// harms is not empty, and has the worst harm first.
	harms    []harm.Harm
	severity harm.Severity
	// text states the signal. series, if set, has the typical values before and during.
	text           string
	series         *evidence.Series
	before, during float64
	// title, if set, replaces the title that the kind of the signal has.
	title string
	// step is the uncertainty of both ends of the period.
	step time.Duration
	// alert is set for a request metric, and gauge for the deviation of a gauge.
	alert *detect.Alert
	gauge *gauge.Gauge
	// isLost is true for a silence that may only be lost telemetry.
	isLost bool
	// isEvidence is true for slow calls that may harm nobody. They raise no alert, but count in a ranking.
	isEvidence bool
}

// place returns the entity whose requests or state have the harm.
func (s *signal) place() string { return cmp.Or(s.Peer, s.Entity) }

func (s *signal) isChronic() bool { return s.alert != nil && s.alert.Chronic }

// findSignals returns the signals of the snapshot, sorted by start.
func (d *Detection) findSignals() []*signal {
	all := slices.Concat(d.meteredSignals(), d.gaugeSignals(), d.silences())
	all = slices.DeleteFunc(all, d.isInLedger)

	slices.SortStableFunc(all, func(a, b *signal) int { return cmp.Compare(a.Range.Start, b.Range.Start) })

	return d.joinRepeated(all)
}

// meteredSignals returns a signal for each alert of a request metric.
func (d *Detection) meteredSignals() (signals []*signal) {
	var alerts []*detect.Alert

	entities := map[string]bool{}

	for _, a := range d.State.Alerts {
		if m := d.State.Meter.Metrics[a.Metric]; m != nil {
			alerts = append(alerts, a)
			entities[m.Entity] = true
		}
	}

	entries := meter.Entries(d.snapshot, entities)

	for _, a := range alerts {
		m := d.State.Meter.Metrics[a.Metric]

		s := &signal{harms: d.measureMetered(a, entries), severity: a.Severity, step: max(a.Step, baseline.Resolution), alert: a}
		s.Episode = incident.Episode{Kind: a.Kind.Symptom(), Entity: m.Entity, Peer: m.Peer, Range: a.Range, Ongoing: a.Status != detect.Resolved}

		// The last harm of an open alert may precede the snapshot.
		if len(s.harms) == 0 && s.Ongoing {
			s.harms = append(s.harms, harm.Unmeasured(a.Kind, a.Owner, a.Range.Start))
		}

		if m.Client {
			s.Kind = fact.CallErrors
		}

		// The requests of its caller show whether anyone waits for a slow call.
		if m.Client && a.Kind == harm.Slow {
			s.Kind = fact.CallLatency
			s.isEvidence = d.State.Meter.Measures(m.Entity, a.Kind, d.State.Time)
		}

		if len(s.harms) > 0 {
			s.describeHarm()
			signals = append(signals, s)
		}
	}

	for _, s := range signals {
		if d.isHiddenFromUsers(s, signals) {
			s.severity = harm.Info
			s.degrade()
		}
	}

	return signals
}

// measureMetered returns the harm of an alert in each of its operations, with the worst first.
func (d *Detection) measureMetered(a *detect.Alert, entries []meter.Entry) (harms []harm.Harm) {
	for i := range entries {
		e := &entries[i]
		if !a.Covers(profile.OperationOf(&e.Entry)) {
			continue
		}

		h := e.Harm(a.Kind)
		h.Normal = d.State.NormalBefore(a, h.Entry)
		h.Ongoing = a.Status != detect.Resolved

		if h = h.In(h.WindowOf(a.Range, nil)); h.Size() > 0 {
			harms = append(harms, h)
		}
	}

	slices.SortStableFunc(harms, harm.WorstFirst)

	return harms
}

// isHiddenFromUsers reports whether s is the failure of calls whose callers measure their own requests, and have no
// failures in those. Retries or fallbacks then hide it.
func (d *Detection) isHiddenFromUsers(s *signal, all []*signal) (isHidden bool) {
	isConcurrent := func(other *signal) bool { return other.isChronic() == s.isChronic() && other.Range.Overlaps(s.Range) }

	for _, calls := range all {
		isSameRequests := calls == s || calls.Peer == s.alert.Owner
		if s.alert.Kind == harm.Slow || calls.Kind != fact.CallErrors || !isSameRequests || !isConcurrent(calls) {
			continue
		}

		fails := func(served *signal) bool {
			return served.Kind == fact.Errors && served.Entity == calls.Entity && isConcurrent(served)
		}

		isMeasured := d.State.Meter.Measures(calls.Entity, harm.Failed, d.State.Time)
		if !isMeasured || calls.alert.Severity > harm.Info || slices.ContainsFunc(all, fails) {
			return false
		}

		isHidden = true
	}

	return isHidden
}

// degrade turns the failures of s into a harm that users do not see.
func (s *signal) degrade() {
	for i := range s.harms {
		s.harms[i].Kind = harm.Degraded

		for _, c := range harm.AllCharges(s.harms[i].Entry) {
			c.Degraded = c.Failed
		}
	}
}

// describeHarm sets the text and the values of s to those of its worst harm.
func (s *signal) describeHarm() {
	h := s.harms[0]
	if !h.IsMeasured() {
		s.text = "The requests to " + h.Entry.Name() + " are harmed."
		return
	}

	charges := harm.AllCharges(h.Entry)

	s.text = h.String()
	s.series = h.Series(charges)
	s.before = h.Usual(charges...)
	s.during = s.before + h.Size()/h.Requests
}

// fact returns s as a fact without a source.
func (s *signal) fact() fact.Fact {
	f := newFact(s.Kind, s.Entity, s.Peer)
	f.Text = s.text
	f.Onset = s.Range.Start
	f.Series = s.series
	f.IsGuessed = s.gauge != nil && s.gauge.Guessed()

	if s.Kind == fact.CallErrors && s.harms[0].IsMeasured() {
		f.FailureRatio = s.during
	}

	return f
}

// harm returns fact.Fact.Harm. It grows with the factor by which the signal has changed. That factor falls from a callee to
// its callers, whose usual latency includes the latency of the callee.
func (s *signal) harm() float64 {
	// The usual errors or backlog can be almost zero, which gives any factor.
	const maxFactor = 100

	if s.before <= 0 || s.during <= s.before {
		return 1
	}

	factor := s.during / s.before
	if s.Kind != fact.Latency && s.Kind != fact.CallLatency {
		factor = min(factor, maxFactor)
	}

	return 1 + math.Log(factor)
}

// gaugeSignals returns the deviations of gauges. Where the ledger or a metric counts the requests of an entity, only its
// memory and its lag can show a fault that those do not.
func (d *Detection) gaugeSignals() (signals []*signal) {
	charged := d.snapshot.Owners()

	isScanned := func(id string, kind fact.Symptom) bool {
		isCharged := d.snapshot.Complete.Sub(charged[id].End) <= baseline.Smoothing
		isResource := kind == fact.CPU || kind == fact.PoolWait

		return precedesHarm(kind) || !isCharged && !(isResource && d.State.Meter.Measures(id, harm.Slow, d.State.Time))
	}

	for _, found := range gauge.Find(d.snapshot, isScanned, d.graph.Times(d.known, d.snapshot.Range.Start)) {
		h := found.Harm
		if !precedesHarm(found.Kind) && charged[found.Entity].Contains(h.Window.Fault.Start) {
			continue
		}

		s := &signal{harms: []harm.Harm{h}, severity: h.Severity(), step: found.Step, gauge: found.Gauge}
		s.Episode = incident.Episode{Kind: found.Kind, Entity: found.Entity, Peer: found.Peer, Range: h.Window.Fault, Ongoing: h.Ongoing}
		s.text = found.String()
		s.series = &found.Series
		s.before = found.Before
		s.during = found.During

		// Calls to unnamed peers include long polls and exports.
		s.isEvidence = s.Kind == fact.CallLatency && s.Peer == ""

		signals = append(signals, s)
	}

	return signals
}

// precedesHarm reports whether a kind of gauge can show a fault while all requests are normal.
func precedesHarm(kind fact.Symptom) bool { return kind == fact.Memory || kind == fact.Lag }

func (d *Detection) silences() (signals []*signal) {
	wasStopped := func(id string, r evidence.Range) bool { return d.states.wasStopped(d.snapshot, id, r) }

	for _, found := range d.newFinder().Silences(wasStopped) {
		h := harm.Unmeasured(harm.Unanswered, found.Entity, found.Start)
		h.Window.Fault = found.Range

		s := &signal{harms: []harm.Harm{h}, step: found.Step, isLost: !found.IsDown}
		s.Episode = incident.Episode{Kind: fact.Silence, Entity: found.Entity, Range: found.Range, Ongoing: found.Ongoing}
		s.text = fmt.Sprintf("%s sent none of its usual telemetry for %s.", entity.ServiceName(s.Entity), found.Duration().Round(time.Second))

		if found.SendsMetrics {
			s.text = fmt.Sprintf("%s sent its metrics, but none of its usual spans, for %s.", entity.ServiceName(s.Entity), found.Duration().Round(time.Second))
			s.title = entity.ServiceName(s.Entity) + " has stopped sending spans, but still sends metrics"
		}

		if found.IsDown {
			s.severity = h.Severity()
		}

		// The bad state of its pods is an alert of its own.
		hasProblem := slices.ContainsFunc(d.snapshot.Problems, func(p evidence.Problem) bool {
			return p.Entity == s.Entity && p.Established && p.Range.Start.Sub(s.Range.Start).Abs() <= baseline.WarmUp
		})

		if found.IsDown || !hasProblem {
			signals = append(signals, s)
		}
	}

	return signals
}

// isInLedger reports whether the alerts of the ledger count the harm of s from its start to its end. A metric shows the
// same requests later, and for longer. An alert without known calls to or from s may be another fault, and so may an alert
// that does not page.
func (d *Detection) isInLedger(s *signal) bool {
	if precedesHarm(s.Kind) {
		return false
	}

	var hasStart, hasEnd bool

	account := func(owner string, r evidence.Range, severity harm.Severity, isOngoing bool) {
		isOnPath := d.graph.Reaches(owner, s.Entity) || d.graph.Reaches(s.Entity, owner)
		if !isOnPath || severity == harm.Info && s.severity > harm.Info {
			return
		}

		tolerance := baseline.Smoothing + s.step
		hasStart = hasStart || s.Range.Start.Sub(r.Start).Abs() <= tolerance && r.End >= s.Range.Start.Add(-s.step)
		hasEnd = hasEnd || r.Start < s.Range.End.Add(s.step) && (isOngoing || s.Range.End.Sub(r.End) <= tolerance+meter.Lookback(s.step))
	}

	// The state also has the alerts that ended before the snapshot.
	for _, a := range d.State.Alerts {
		if a.Metric == "" && !a.Chronic && a.Range.End <= d.snapshot.Range.Start {
			account(a.Owner, a.Range, a.Severity, false)
		}
	}

	for _, f := range d.faults {
		if !f.isChronic() {
			account(f.owner, f.period, f.severity(), f.ongoing)
		}
	}

	return hasStart && hasEnd
}

// joinRepeated makes one signal of those that have one key and one fault: several metrics that show it, or a gauge that
// returns after a short pause. Detection decides that for the alerts of one metric. all is sorted by start.
func (d *Detection) joinRepeated(all []*signal) (joined []*signal) {
	for _, s := range all {
		at := slices.IndexFunc(joined, func(earlier *signal) bool { return d.repeats(s, earlier) })
		if at < 0 {
			joined = append(joined, s)
			continue
		}

		earlier := joined[at]
		earlier.Range.End = max(earlier.Range.End, s.Range.End)
		earlier.Ongoing = earlier.Ongoing || s.Ongoing
		earlier.severity = max(earlier.severity, s.severity)
		earlier.harms = append(earlier.harms, s.harms...)

		slices.SortStableFunc(earlier.harms, harm.WorstFirst)
	}

	return joined
}

func (d *Detection) repeats(s, earlier *signal) bool {
	hasKey := s.Kind == earlier.Kind && s.Entity == earlier.Entity && s.Peer == earlier.Peer

	switch {
	case !hasKey, s.isLost != earlier.isLost, s.isChronic() != earlier.isChronic():
		return false
	case s.alert != nil && earlier.alert != nil:
		return s.Range.Overlaps(earlier.Range) && s.Range.Start.Sub(earlier.Range.Start) <= baseline.Smoothing+s.step && s.alert.Metric != earlier.alert.Metric
	}

	wasDismissed := incident.WasDismissed(d.known, evidence.Range{Start: earlier.Range.Start, End: s.Range.Start}, baseline.Smoothing, s.Entity)

	return s.Range.Overlaps(earlier.Range) || s.Range.Start.Sub(earlier.Range.End) <= baseline.Recurrence && !wasDismissed
}

// describeSignals returns the incident of some signals, of which there is at least one. It ignores their time before since.
func (d *Detection) describeSignals(signals []*signal, since evidence.Time) incident.Incident {
	signals = slices.Clone(signals)
	slices.SortStableFunc(signals, func(a, b *signal) int { return cmp.Compare(b.severity, a.severity) })

	worst := signals[0]
	entries := d.outermostHarms(signals)

	out := incident.Of(entries)
	out.Severity = incident.Severity(worst.severity.String())
	out.Chronic = worst.isChronic()
	out.TelemetryLost = worst.isLost
	out.Title = worst.title
	out.Window.Fault = worst.Range

	for _, s := range signals {
		out.Episodes = append(out.Episodes, s.Episode)
		out.Impact.Add(s.Entity, s.place())

		// Minor harm does not prolong a page.
		if s.severity > harm.Info || worst.severity == harm.Info {
			out.Window.Fault.Start = min(out.Window.Fault.Start, s.Range.Start)
			out.Window.Fault.End = max(out.Window.Fault.End, s.Range.End)
			out.Ongoing = out.Ongoing || s.Ongoing
		}

		for _, h := range s.harms {
			if slices.ContainsFunc(entries, func(entry harm.Harm) bool { return entry.Entry == h.Entry && entry.Kind == h.Kind }) {
				out.AddOperation(h, s.severityOf(h))
			}
		}

		if a := s.alert; a != nil && a.Pause > 0 {
			out.Returned = max(out.Returned, a.Burst)
		}
	}

	out.Adopted = worst.alert != nil && worst.alert.Adopted && !out.Ongoing
	out.Window.Fault.Start = max(out.Window.Fault.Start, since)
	out.Window.Baseline = baseline.Before(out.Window.Fault, firstTime(d.snapshot), d.abnormalTimes(worst.Entity))

	return out
}

// severityOf returns the severity of one of the harms of s.
func (s *signal) severityOf(h harm.Harm) harm.Severity {
	if s.alert != nil && len(s.harms) > 1 {
		return min(s.severity, s.alert.SeverityOf(h))
	}

	return s.severity
}

// abnormalTimes returns the times of the known incidents, faults and signals that may affect an entity.
func (d *Detection) abnormalTimes(id string) []evidence.Range {
	times := slices.Clone(d.graph.Times(d.known, 0)(id))

	for _, f := range d.faults {
		if !f.isChronic() && !d.graph.MaySeparate(f.owner, id) {
			times = append(times, f.period)
		}
	}

	for _, s := range d.signals {
		if !s.isChronic() && !s.isEvidence && !d.graph.MaySeparate(s.Entity, id) {
			times = append(times, s.Range)
		}
	}

	return times
}

// outermostHarms returns the harms of some signals so that each request is counted once, with the worst first.
func (d *Detection) outermostHarms(signals []*signal) (kept []harm.Harm) {
	var all []harm.Harm
	for _, s := range signals {
		all = append(all, s.harms...)
	}

	// A count says more than a share, and a route more than a whole service.
	slices.SortStableFunc(all, func(a, b harm.Harm) int {
		return cmp.Or(cmp.Compare(oneIf(b.IsCounted()), oneIf(a.IsCounted())), cmp.Compare(len(b.Entry.Operation), len(a.Entry.Operation)))
	})

	for _, h := range all {
		isOfCaller := func(other harm.Harm) bool {
			return other.IsMeasured() && d.isCallee(h.Entry.Entity, other.Entry.Entity)
		}
		isCountedTwice := slices.ContainsFunc(kept, func(other harm.Harm) bool { return haveSameRequests(other, h) })

		if !isCountedTwice && !(h.IsMeasured() && slices.ContainsFunc(all, isOfCaller)) {
			kept = append(kept, h)
		}
	}

	slices.SortStableFunc(kept, harm.WorstFirst)

	return kept
}

// haveSameRequests reports whether the operation of a includes the operation of b, or is a part of it. The route /pay of a
// metric has the same requests as the span name "POST /pay".
func haveSameRequests(a, b harm.Harm) bool {
	x, y := a.Entry.Operation, b.Entry.Operation

	return a.Entry.Entity == b.Entry.Entity && a.Kind == b.Kind && (x == y || x == "" || y == "" || strings.HasSuffix(x, " "+y))
}
