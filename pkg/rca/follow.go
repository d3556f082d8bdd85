package rca

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// minCrowd is the number of related owners that are not harmed together by coincidence.
const minCrowd = 3

// site describes a run for its links, in the same terms for all detectors.
type site struct {
	// service has the worst harmed requests. owner is the entity in which that harm arises, as far as the detector knows.
	service, owner string
	// isCharged is true if the ledger has found the owner. client is then the caller of that owner, or empty.
	isCharged bool
	client    string
	period    evidence.Range
	// step is the uncertainty of both ends of the period.
	step time.Duration
	// isSlowdown is true if the requests succeed. waits is also true if they fail only after a long time.
	isSlowdown, waits bool
	isMinor           bool
	// alert is nil unless a sequential test has found the harm.
	alert *detect.Alert
}

func (r *Run) site() site {
	e := r.Episodes[0]

	s := site{service: e.Entity, owner: cmp.Or(e.Peer, e.Entity), period: r.Window.Fault, step: baseline.Resolution, isMinor: r.Severity == incident.Info}

	switch {
	case r.latest != nil:
		s.isCharged = true
		s.client = r.latest.shares[0].largestCharge().Client
		s.period = r.latest.period
		s.isSlowdown = r.latest.shares[0].Kind == harm.Slow
		s.waits = !r.latest.failsFast()
		s.alert = r.latest.alert
	case r.signal != nil:
		s.step = r.signal.step
		s.isSlowdown = r.signal.harms[0].Kind == harm.Slow
		s.alert = r.signal.alert
		s.waits = s.alert == nil || s.isSlowdown || s.alert.Shape.TimesOut
	}

	return s
}

// hasOwner reports whether the detector knows more than the service in which the harm shows.
func (s site) hasOwner() bool { return s.isCharged || s.owner != s.service }

// follows returns a clause that says why the harm of one run follows from the harm of another, or "". That needs both the
// timing and a relation: the same owner, a dependency on it, or else a call or a host in common.
func (d *Detection) follows(effect, cause *Run) string {
	a, b := effect.site(), cause.site()

	// A bad state is linked by its diagnosis.
	if effect.states != nil || d.areApart(effect, cause) || !a.beganWith(b) && !b.mayHaveSpreadTo(a) {
		return ""
	}

	switch {
	case effect.TelemetryLost && cause.TelemetryLost: // systems without calls between them may share a Collector
		return "the telemetry of both stopped at the same time"
	case cause.TelemetryLost:
		return ""
	case a.owner == b.owner:
		return "the harm also arises in " + entity.ServiceName(b.owner)
	case a.isCharged && !a.waits && b.isSlowdown: // requests that fail at once have not waited for anything
		return ""
	case d.graph.Reaches(a.owner, b.owner):
		return entity.ServiceName(a.owner) + " depends on " + entity.ServiceName(b.owner)
	case !d.mayShareCause(a, b):
		return ""
	}

	if relation := d.graph.Relation(a.service, b.service); relation != "" {
		return "the alerts overlap in time, and " + relation
	}

	if d.hasUnknownCalls(a, b) && !a.isCharged && !effect.Chronic && incident.MayShareNamespace(a.service, b.service) {
		return "the alerts overlap in time, in the same namespace, and the calls of their services are unknown"
	}

	return ""
}

// mayShareCause reports whether a harm can be a part of another one although its owner does not depend on the other owner.
func (d *Detection) mayShareCause(a, b site) bool {
	if a.hasOwner() {
		return a.beganWith(b) && (a.isMinor && a.isSlowdown && b.isSlowdown || d.crowdOf(b) >= minCrowd)
	}

	// Minor harm in the ledger must not hide a page, and a callee does not follow its caller.
	if !a.isMinor && (b.isCharged && b.isMinor || d.isCallee(a.owner, b.owner)) {
		return false
	}

	// Two services whose metrics rise in different steps have two faults.
	delay := a.period.Start.Sub(b.period.Start).Abs()
	isSimultaneous := delay < max(a.step, b.step) || a.beganWith(b) && (a.isCharged != b.isCharged || delay <= baseline.Propagation)

	return isSimultaneous || b.mayHaveSpreadTo(a) && (a.isMinor || d.hasUnknownCalls(a, b))
}

// hasUnknownCalls is true in a system without traces, and for a store or a job that only sends logs.
func (d *Detection) hasUnknownCalls(a, b site) bool {
	return !d.graph.Has(a.service) || !d.graph.Has(b.service)
}

// crowdOf returns the number of owners whose charged harm is related to a harm, and began with it.
func (d *Detection) crowdOf(s site) int {
	owners := map[string]bool{}

	for i := range d.Runs {
		other := d.Runs[i].site()

		if other.isCharged && !d.Runs[i].Chronic && other.beganWith(s) && d.graph.Relation(other.service, s.service) != "" {
			owners[entity.ServiceName(other.owner)] = true
		}
	}

	return len(owners)
}

// beganWith reports whether two harms began together, within the uncertainty of their times.
func (s site) beganWith(other site) bool {
	tolerance := max(baseline.Propagation, max(s.step, other.step)*3/2)

	// Metrics and states are sent once a minute by default.
	if s.isCharged != other.isCharged {
		tolerance = max(tolerance, baseline.Smoothing)
	}

	return s.period.Start.Sub(other.period.Start).Abs() <= tolerance
}

// beganDuring reports whether a harm began during another one. The ledger counts work when it ends, so a charged harm may also
// begin as the other one ends.
func (s site) beganDuring(other site) bool {
	end := other.period.End
	if s.isCharged {
		end = end.Add(baseline.Propagation)
	}

	return s.period.Start >= other.period.Start && s.period.Start < end
}

// mayHaveSpreadTo reports whether a later harm began while the harm of s could still spread. Only waiting fills the pools and
// queues around a fault, but any fault disturbs its surroundings a little for as long as it lasts.
func (s site) mayHaveSpreadTo(later site) bool {
	// A metric with a long interval needs several points to show a harm.
	const maxSteps = 4

	delay := later.period.Start.Sub(s.period.Start)
	isSoon := delay <= max(baseline.MaxSpread, maxSteps*later.step)

	switch {
	case !later.beganDuring(s):
		return false
	case later.owner == s.owner:
		// Users who have long known of a slowdown must still hear of an outage.
		isNewOutage := later.isCharged && !later.isSlowdown && !isSoon
		isNextStage := delay <= baseline.Smoothing || later.isSlowdown && s.period.End.Sub(later.period.Start) <= baseline.Propagation

		return s.waits && !isNewOutage || later.service != s.service || later.isCharged && isNextStage
	case later.isMinor:
		return isSoon || !s.isMinor
	}

	return isSoon && s.waits && !s.isMinor
}

// areApart reports whether two runs are different faults, whatever relates them.
func (d *Detection) areApart(effect, cause *Run) bool {
	a, b := effect.site(), cause.site()

	if effect.Chronic != cause.Chronic || a.closedBefore(b) || b.closedBefore(a) {
		return true
	}

	sinceCause := evidence.Range{Start: b.period.Start, End: a.period.Start}
	if incident.WasDismissed(d.known, sinceCause, baseline.Smoothing, cause.Impact.Entities...) {
		return true
	}

	if !a.isCharged {
		return false
	}

	// The harm began with a change, and the other harm is older or has a change of its own.
	own, other := d.changeAt(a), d.changeAt(b)

	return own.Entity != "" && own.Entity != other.Entity && (other.Entity != "" || !a.beganWith(b))
}

// closedBefore reports whether users had been told of the end of a harm when another one was detected. Mild harm is detected
// long after its onset.
func (s site) closedBefore(other site) bool {
	return s.alert != nil && other.alert != nil && s.alert.Status == detect.Resolved && other.alert.Opened.Sub(s.alert.Closed) > baseline.Propagation
}

// changeAt returns the last change of code or configuration with which a harm began, in its owner or its client, or the zero value.
func (d *Detection) changeAt(s site) (last evidence.Change) {
	onset := evidence.Range{Start: s.period.Start.Add(-baseline.WarmUp), End: s.period.Start.Add(baseline.Propagation)}

	for _, c := range d.snapshot.Changes {
		if c.Kind.IsEdit() && onset.Contains(c.Time) && (c.Entity == s.owner || c.Entity == s.client) {
			last = c
		}
	}

	return last
}

func (d *Detection) isCallee(id, caller string) bool {
	return d.graph.Reaches(caller, id) && !d.graph.Reaches(id, caller)
}

// failsFast reports whether the requests of f fail without spending unusual time in its owner.
func (f *fault) failsFast() bool {
	return slices.ContainsFunc(f.shares, func(s share) bool {
		return s.Kind == harm.Failed && s.Entry.Sum(s.largestCharge().FailedSeconds, s.Window.Fault) <= baseline.GrossFactor*s.UsualSeconds*s.Harmed
	})
}
