package rca

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const (
	// minCrowd is the number of owners that are not harmed together by coincidence.
	minCrowd = 3
	// A delay is a side effect if it is less than sideEffectShare of another one, and less than maxSchedulingDelay, the
	// default period of a CPU quota.
	sideEffectShare    = 0.25
	maxSchedulingDelay = 100 * time.Millisecond
)

// follows returns a clause that says why the harm of one run follows from the harm of another, or "". Two harms are linked
// if they begin together and have an owner, a call or a host in common. A later harm follows only if requests wait, because
// only waiting fills the pools and queues around a fault.
func (d *Detection) follows(effect, cause *Run) string {
	switch {
	case effect.fault != nil && cause.fault != nil:
		return d.faultFollows(effect.latest, cause.latest)
	case effect.signal != nil || effect.Detected != 0:
		return d.symptomFollows(effect, cause)
	}

	return ""
}

func (d *Detection) faultFollows(effect, cause *fault) string {
	areApart := effect.isChronic() != cause.isChronic() || cause.closedBefore(effect) || effect.closedBefore(cause)
	if areApart || d.hasOwnEdit(effect, cause) {
		return ""
	}

	name := entity.ServiceName(cause.owner)
	isTogether := effect.beganWith(cause)
	isDuring := isTogether || cause.mayHaveCaused(effect)

	if effect.owner == cause.owner {
		if isTogether || isDuring && effect.continues(cause) {
			return "the harm also arises in " + name
		}

		return ""
	}

	mayHaveSpread := isTogether && effect.sharesNamespace(cause) || isDuring && effect.isBacklogOf(cause)
	if mayHaveSpread && d.waitsFor(effect, cause.owner) && !effect.isIndependentOf(cause) {
		return "the harmed requests involve both " + name + " and " + entity.ServiceName(effect.owner)
	}

	relation := d.relationOf(effect, cause)

	switch {
	case !isTogether || relation == "" || effect.isChronic():
		return ""
	case effect.isSideEffectOf(cause):
		return "a minor delay began with the slowdown of " + name + ", and " + relation
	case d.crowdOf(cause) >= minCrowd:
		return fmt.Sprintf("the harm began in %d places together, and %s", d.crowdOf(cause), relation)
	}

	return ""
}

// hasOwnEdit reports whether failures began with a change that another fault did not begin with. A fault that begins together
// with them may be the reason for that change, unless it has a change of its own.
func (d *Detection) hasOwnEdit(f, other *fault) bool {
	own, others := d.editOf(f), d.editOf(other)
	isShared := own.Entity == others.Entity && own.Version == others.Version

	return f.shares[0].Kind == harm.Failed && own.Entity != "" && !isShared && (others.Entity != "" || !f.beganWith(other))
}

// editOf returns the last change of code or configuration with which f began, in its owner or in the client of that. It
// returns the zero value if there is none.
func (d *Detection) editOf(f *fault) (last evidence.Change) {
	onset := evidence.Range{Start: f.period.Start.Add(-baseline.WarmUp), End: f.period.Start.Add(baseline.Propagation)}
	client := f.shares[0].largestCharge().Client

	for _, c := range d.snapshot.Changes {
		if c.Kind.IsEdit() && onset.Contains(c.Time) && (c.Entity == f.owner || c.Entity == client) {
			last = c
		}
	}

	return last
}

// relationOf returns the result of incident.Graph.Relation for the worst harmed services of two faults.
func (d *Detection) relationOf(a, b *fault) string {
	return d.graph.Relation(a.shares[0].Entry.Entity, b.shares[0].Entry.Entity)
}

// crowdOf returns the number of owners whose faults are related to f, and began with it.
func (d *Detection) crowdOf(f *fault) int {
	owners := map[string]bool{}

	for i := range d.Runs {
		if other := d.Runs[i].latest; other != nil && other.beganWith(f) && d.relationOf(other, f) != "" {
			owners[entity.ServiceName(other.owner)] = true
		}
	}

	return len(owners)
}

// waitsFor reports whether the owner of f calls an entity, directly or through others, or waits for its messages.
func (d *Detection) waitsFor(f *fault, id string) bool {
	worst := f.shares[0].largestCharge()
	if worst.Part == evidence.PartQueue && worst.Client == id {
		return true
	}

	reached := []string{f.owner}

	for n := 0; n < len(reached); n++ {
		for i := range d.snapshot.Entries {
			for _, c := range harm.AllCharges(&d.snapshot.Entries[i]) {
				if c.Client == reached[n] && c.Part != evidence.PartQueue && !slices.Contains(reached, c.Owner) {
					reached = append(reached, c.Owner)
				}
			}
		}
	}

	return slices.Contains(reached, id)
}

// beganWith reports whether two faults began within the time in which one would cause the other.
func (f *fault) beganWith(other *fault) bool {
	return f.isChronic() == other.isChronic() && f.period.Overlaps(other.period) && f.period.Start.Sub(other.period.Start).Abs() <= baseline.Propagation
}

// mayHaveCaused reports whether another fault began during f, or as f ended.
func (f *fault) mayHaveCaused(later *fault) bool {
	isDuring := later.period.Start >= f.period.Start && later.period.Start.Sub(f.period.End) <= baseline.Propagation

	return isDuring && !f.isBackgroundOf(later) && !f.closedBefore(later)
}

// isBackgroundOf reports whether f is minor harm that began long before another fault. It then neither explains that fault
// nor hides it.
func (f *fault) isBackgroundOf(later *fault) bool {
	return f.isChronic() || f.severity() == harm.Info && later.period.Start.Sub(f.period.Start) > baseline.MaxSpread
}

// closedBefore reports whether users had been told of the end of f when another fault was detected. Mild harm is detected
// long after its onset, and must not reopen f.
func (f *fault) closedBefore(other *fault) bool {
	return f.alert != nil && other.alert != nil && f.alert.Status == detect.Resolved && other.alert.Opened.Sub(f.alert.Closed) > baseline.Propagation
}

// continues reports whether f is a later stage of an earlier fault of its owner. Detection has kept two alerts of one kind
// apart on purpose.
func (f *fault) continues(earlier *fault) bool {
	kind := f.shares[0].Kind
	if kind == harm.Missing {
		return true
	}
	if kind == earlier.shares[0].Kind && (kind == harm.Failed || !earlier.period.Overlaps(f.period)) {
		return false
	}

	if f.period.Start.Sub(earlier.period.Start) <= baseline.MaxSpread {
		return f.sharesOperation(earlier) || !earlier.failsFast() && f.sharesNamespace(earlier)
	}

	// Long after its start, a slowdown explains only the failures that wait as long, such as timeouts.
	worst := f.shares[0]
	failsSooner := kind == harm.Failed && 2*worst.Entry.Sum(worst.largestCharge().FailedSeconds, f.period) < worst.Harmed*earlier.delay().Seconds()

	return !f.failsFast() && !failsSooner && (f.sharesOperation(earlier) || f.isQueued())
}

// isBacklogOf reports whether f is time in front of a service that waits for the owner of an earlier fault. Calls that fail
// at once occupy no workers, but messages queue while they are retried.
func (f *fault) isBacklogOf(earlier *fault) bool {
	isInFront := f.shares[0].largestCharge().Part != evidence.PartSelf
	isSoon := earlier.severity() > harm.Info && f.period.Start.Sub(earlier.period.Start) <= baseline.MaxSpread && f.sharesNamespace(earlier)
	isOnPath := slices.ContainsFunc(earlier.shares, func(s share) bool { return slices.Contains(s.Entry.Reached(f.owner), earlier.owner) })

	return isInFront && earlier.period.Overlaps(f.period) && (isSoon || isOnPath && (!earlier.failsFast() || f.isQueued()))
}

// isIndependentOf reports whether the own work of the owner of f cannot be harmed by the fault of a dependency: its harm
// continues long after that has ended, or it fails at its usual speed beside a mere slowdown.
func (f *fault) isIndependentOf(dependency *fault) bool {
	if f.shares[0].largestCharge().Part != evidence.PartSelf {
		return false
	}

	outlasts := !dependency.ongoing && f.period.End.Sub(dependency.period.End) > maxRecovery
	isMereSlowdown := dependency.shares[0].Kind == harm.Slow && (dependency.delay() < harm.NoticeableDelay || f.period.Start < dependency.period.Start)

	return outlasts || f.failsFast() && isMereSlowdown
}

// isSideEffectOf reports whether f adds only as much time as sharing a machine with a far slower owner does.
func (f *fault) isSideEffectOf(major *fault) bool {
	isMinor := f.shares[0].Kind == harm.Slow && f.delay() < min(time.Duration(sideEffectShare*float64(major.delay())), maxSchedulingDelay)

	return isMinor && f.period.End.Sub(major.period.End) <= baseline.Propagation
}

// sharesNamespace reports whether the first harmed operations of two faults may be in one namespace.
func (f *fault) sharesNamespace(other *fault) bool {
	first := func(f *fault) string {
		return slices.MinFunc(f.shares, func(a, b share) int { return cmp.Compare(a.since, b.since) }).Entry.Entity
	}

	return incident.MayShareNamespace(first(f), first(other))
}

func (f *fault) sharesOperation(other *fault) bool {
	for _, own := range f.shares {
		isSame := func(s share) bool {
			return s.Entry == own.Entry && s.since.Sub(f.period.End) <= baseline.Propagation && own.since.Sub(other.period.End) <= baseline.Propagation
		}

		if slices.ContainsFunc(other.shares, isSame) {
			return true
		}
	}

	return false
}

// delay returns the most time that f adds to the mean duration of an operation.
func (f *fault) delay() time.Duration {
	var seconds float64
	for _, s := range f.shares {
		seconds = max(seconds, s.AddedSeconds/max(1, s.Requests))
	}

	return time.Duration(seconds * float64(time.Second))
}

// failsFast reports whether the requests of f fail without spending unusual time in its owner.
func (f *fault) failsFast() bool {
	return slices.ContainsFunc(f.shares, func(s share) bool {
		return s.Kind == harm.Failed && s.Entry.Sum(s.largestCharge().FailedSeconds, s.Window.Fault) <= baseline.GrossFactor*s.UsualSeconds*s.Harmed
	})
}

func (f *fault) isQueued() bool { return f.shares[0].largestCharge().Part == evidence.PartQueue }

// symptomFollows links a run that does not know the owner of its harm.
func (d *Detection) symptomFollows(effect, cause *Run) string {
	own, other := effect.Window.Fault, cause.Window.Fault

	isTogether := d.beganTogether(effect, cause)
	isDuring := own.End >= other.Start && own.Start.Sub(other.End) <= max(baseline.Propagation, effect.step(), cause.step())
	areSignals := effect.signal != nil && cause.signal != nil

	// Minor harm in the ledger must not hide a page elsewhere.
	isWorse := effect.Severity != incident.Info && cause.Severity == incident.Info && !areSignals

	switch {
	case effect.Chronic != cause.Chronic, !isDuring, d.wasDismissedBefore(cause, own.Start):
		return ""
	case effect.TelemetryLost && cause.TelemetryLost && isTogether: // systems without calls between them may share a Collector
		return "the telemetry of both stopped at the same time"
	case cause.TelemetryLost, isWorse && !d.involves(cause, effect):
		return ""
	case areSignals && d.isCallee(effect.signal.place(), cause.signal.place()): // the caller follows its callee instead
		return ""
	case !isTogether && !d.mayFollowLater(effect, cause):
		return ""
	}

	service := effect.Episodes[0].Entity

	for _, id := range cause.Impact.Entities {
		if relation := d.graph.Relation(service, id); relation != "" {
			return "the alerts overlap in time, and " + relation
		}
	}

	// A system without traces, and a store or a job that only sends logs, have no known calls.
	first := cause.Episodes[0].Entity
	mayBeConnected := !d.graph.Has(service) || !d.graph.Has(first)
	isWeak := effect.signal != nil || effect.Severity == incident.Info && isTogether

	if isWeak && mayBeConnected && !effect.Chronic && incident.MayShareNamespace(service, first) {
		return "the alerts overlap in time, in the same namespace, and the calls of their services are unknown"
	}

	return ""
}

// beganTogether reports whether a run began when another one began or returned, within the uncertainty of their times.
func (d *Detection) beganTogether(effect, cause *Run) bool {
	step := max(effect.step(), cause.step())

	var tolerance time.Duration

	switch {
	case effect.signal == nil || cause.signal == nil: // metrics and states are sent once a minute by default
		tolerance = max(baseline.Smoothing, step*3/2)
	case d.maySpread(cause.signal, effect.signal):
		tolerance = max(baseline.Propagation, step*3/2)
	default:
		tolerance = max(baseline.Propagation, step-baseline.Resolution)
	}

	start := effect.Window.Fault.Start

	return min(start.Sub(cause.Window.Fault.Start).Abs(), start.Sub(cause.Returned).Abs()) <= tolerance
}

// mayFollowLater reports whether a run that began during another one may be its effect. A fault disturbs what is around it
// for as long as it lasts, but pages elsewhere only while it spreads, or for the backlog of a service that it harms.
func (d *Detection) mayFollowLater(effect, cause *Run) bool {
	start := effect.Window.Fault.Start
	isSpreading := start.Sub(cause.Window.Fault.Start) <= max(baseline.MaxSpread, 4*effect.step())
	hasEnded := cause.signal != nil && !cause.Ongoing && cause.Window.Fault.End.Sub(start) < baseline.Propagation
	harmsRequests := effect.signal != nil && effect.signal.harms[0].Kind != harm.BadState

	switch {
	case start < cause.Window.Fault.Start, hasEnded:
		return false
	case harmsRequests && cause.signal != nil && !d.maySpread(cause.signal, effect.signal):
		return false
	case effect.Severity == incident.Info:
		return isSpreading || effect.signal == nil || cause.Severity != incident.Info
	case effect.signal == nil, cause.Severity == incident.Info && !isSpreading:
		return false
	case cause.fault != nil && effect.signal.alert != nil && effect.signal.alert.Traced: // the spans do not show its failures
		return false
	}

	return isSpreading || d.involves(cause, effect)
}

// maySpread reports whether one signal can cause a later one: in a caller, or anywhere if the calls are unknown. Detection
// has kept the alerts of one metric and kind apart on purpose.
func (d *Detection) maySpread(cause, effect *signal) bool {
	if cause.alert != nil && effect.alert != nil && cause.alert.Metric == effect.alert.Metric {
		return cause.alert.Kind != effect.alert.Kind
	}

	waits := cause.harms[0].Kind == harm.Slow || cause.alert != nil && cause.alert.Shape.TimesOut

	if !d.graph.Has(cause.place()) || !d.graph.Has(effect.Entity) {
		return waits || effect.harms[0].Kind != harm.Slow || effect.Entity == cause.Entity
	}

	// A caller that waits can run out of threads or connections for its other calls.
	return d.graph.Reaches(effect.place(), cause.place()) || waits && d.graph.Reaches(effect.Entity, cause.place())
}

func (d *Detection) isCallee(id, caller string) bool {
	return d.graph.Reaches(caller, id) && !d.graph.Reaches(id, caller)
}

// involves reports whether a run has harm in the place of another run, or in a consumer of that place.
func (d *Detection) involves(r, other *Run) bool {
	e := other.Episodes[0]

	return slices.ContainsFunc(d.responsibleFor(cmp.Or(e.Peer, e.Entity)), func(id string) bool { return slices.Contains(r.Impact.Entities, id) })
}

// responsibleFor returns an entity and, if it is a queue or a broker, the consumers of its messages.
func (d *Detection) responsibleFor(id string) []string {
	ids := []string{id}

	for _, delivery := range d.snapshot.Edges {
		isOfEntity := delivery.Caller == id || slices.Contains(d.snapshot.Edges, evidence.Edge{Caller: delivery.Caller, Callee: id})
		if delivery.Async && isOfEntity {
			ids = append(ids, delivery.Callee)
		}
	}

	return ids
}

// wasDismissedBefore reports whether a user resolved the incident of a run before a time.
func (d *Detection) wasDismissedBefore(r *Run, t evidence.Time) bool {
	return incident.WasDismissed(d.known, evidence.Range{Start: r.Window.Fault.Start, End: t}, baseline.Smoothing, r.Impact.Entities...)
}

// step returns the uncertainty of the times of r.
func (r *Run) step() time.Duration {
	if r.signal == nil {
		return baseline.Resolution
	}

	return r.signal.step
}
