package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// Part is the harm of a run that belongs to an incident.
type Part struct {
	// Run is an index of Detection.Runs.
	Run int
	// Start is the onset of its alerts. Earlier harm of the run was another fault.
	Start evidence.Time
}

// Finding is the explanation of one incident.
type Finding struct {
	Incident
	// lead is the run by whose signal the incident is explained.
	lead   *Run
	states []*stateGroup
}

// Describe returns what the detectors have measured of some parts, which are sorted by run. The result has no cause.
func (d *Detection) Describe(parts []Part) *Finding {
	lead := d.leadOf(parts)

	f := &Finding{lead: lead}
	f.Incident.Incident = lead.Incident
	f.Diagnosis = Diagnosis{Window: lead.Window, Verdict: result.Inconclusive}
	f.addOthers(d, parts, func(r *Run) bool { return r == lead })

	return f
}

// Explain is like Describe, but finds the cause.
func (d *Detection) Explain(parts []Part) *Finding {
	f := &Finding{lead: d.leadOf(parts)}
	if f.lead.TelemetryLost {
		f.Incident.Incident = d.describeSignals(d.signalsOf(parts), 0)
		f.Diagnosis = Diagnosis{Window: f.Window, Verdict: result.Inconclusive}

		return f
	}

	charged := d.faultOf(parts)
	isDescribed := func(r *Run) bool { return r == f.lead }

	switch lead := f.lead; {
	case lead.fault != nil:
		isDescribed = func(r *Run) bool { return r.fault != nil }
		f.Incident.Incident = charged.describe(d.baselineOf(charged))
	case lead.signal != nil:
		isDescribed = func(r *Run) bool { return r.signal != nil }
		f.Incident.Incident = d.describeSignals(d.signalsOf(parts), f.returnTime(parts))
	default:
		f.Incident.Incident = lead.Incident
	}

	f.Diagnosis = d.diagnose(f, parts, charged)

	if f.lead.fault != nil && len(f.Diagnosis.Causes) > 0 {
		f.Diagnosis = cohort.Explain(d.snapshot, cohortHarm(charged.harms()[0]), charged.owners(), f.Diagnosis)

		for _, id := range f.Diagnosis.Causes[0].Path {
			f.Impact.Add(entity.Identified(id))
		}
	}

	for i := range f.Diagnosis.Causes {
		f.Diagnosis.Causes[i].Affected = f.Impact.Entities
	}

	f.addOthers(d, parts, isDescribed)
	f.Diagnosis = change.Explain(d.snapshot, f.Diagnosis)
	describeChronic(&f.Incident)

	return f
}

// leadOf returns the run whose signal says most about the cause of some parts. Among equals, it returns the earliest.
func (d *Detection) leadOf(parts []Part) *Run {
	hasState := slices.ContainsFunc(parts, func(p Part) bool { return d.Runs[p.Run].states != nil })

	priority := func(p Part) []int {
		r := &d.Runs[p.Run]
		hasRequests := r.fault != nil || r.signal != nil && r.signal.harms[0].IsMeasured()

		// The requests that a bad state harms show its mechanism, even if they are few.
		pages := r.Severity != incident.Info || hasRequests && hasState

		return []int{
			oneIf(hasRequests && pages), oneIf(r.fault != nil && pages), oneIf(pages && r.Detected == 0), oneIf(r.fault != nil), oneIf(pages),
			oneIf(hasRequests), oneIf(r.Detected == 0 && !r.TelemetryLost), -int(r.Window.Fault.Start / 1000),
		}
	}

	return &d.Runs[slices.MaxFunc(parts, func(a, b Part) int { return slices.Compare(priority(a), priority(b)) }).Run]
}

// faultOf returns the harm that the ledger has in some parts as one fault, or nil.
func (d *Detection) faultOf(parts []Part) (all *fault) {
	for _, p := range parts {
		f := d.Runs[p.Run].fault
		if f == nil {
			continue
		}

		if p.Start.Sub(f.period.Start) > alert.OnsetTolerance {
			f = d.measureSince(f, p.Start)
		}

		if all == nil {
			all = &fault{owner: f.owner, period: f.period, alert: f.alert}
		}

		all.add(f.shares...)
	}

	if all != nil && d.only.Duration() > 0 {
		return all.during(d.only)
	}

	return all
}

// signalsOf returns the signals of some parts. Lost telemetry counts only if there is nothing else.
func (d *Detection) signalsOf(parts []Part) []*signal {
	var harmed, lost []*signal

	for _, p := range parts {
		switch s := d.Runs[p.Run].signal; {
		case s == nil:
		case s.isLost:
			lost = append(lost, s)
		default:
			harmed = append(harmed, s)
		}
	}

	if len(harmed) == 0 {
		return lost
	}

	return harmed
}

// addOthers adds the harm of the parts that f does not describe yet.
func (f *Finding) addOthers(d *Detection, parts []Part, isDescribed func(*Run) bool) {
	for _, p := range parts {
		r := &d.Runs[p.Run]
		if r.states != nil {
			f.states = append(f.states, r.states)
		}

		// The state of another entity and a minor symptom are only effects.
		isOfCause := r.states != nil && r.states.own[0].Entity == causeOf(f.Incident)
		if isDescribed(r) || r.Severity == incident.Info && !isOfCause {
			continue
		}

		f.add(r.Incident)

		// The verification of a fix waits only for requests, or for the states of an incident that has no others.
		if r.fault != nil || r.signal != nil || r.states != nil && f.lead.states != nil {
			f.Episodes = slices.Concat(f.Episodes, r.Episodes)
		}
	}

	f.Window.Fault.Start = max(f.Window.Fault.Start, f.returnTime(parts))
}

// returnTime returns the start of some parts if their leading run also has the harm of an earlier incident, and otherwise 0.
func (f *Finding) returnTime(parts []Part) evidence.Time {
	start := slices.MinFunc(parts, func(a, b Part) int { return cmp.Compare(a.Start, b.Start) }).Start
	if f.lead.Returned == 0 || start.Sub(f.lead.Window.Fault.Start) <= alert.OnsetTolerance {
		return 0
	}

	return start
}

// add adds the time, the operations and the counts of other harm to f.
func (f *Finding) add(other incident.Incident) {
	// The harms of two periods concern different requests.
	if !f.Window.Fault.Overlaps(other.Window.Fault) {
		f.Impact.Requests += other.Impact.Requests
	}

	f.Impact.Failed += other.Impact.Failed
	f.Impact.Slowed += other.Impact.Slowed
	f.Impact.Requests = max(f.Impact.Requests, other.Impact.Requests, f.Impact.Failed)

	f.Operations = slices.Concat(f.Harmed(), other.Harmed())
	f.Impact.Entities = slices.Clone(f.Impact.Entities)
	f.Impact.Add(other.Impact.Entities...)

	f.Window.Fault.Start = min(f.Window.Fault.Start, other.Window.Fault.Start)
	f.Window.Fault.End = max(f.Window.Fault.End, other.Window.Fault.End)
	f.Ongoing = f.Ongoing || other.Ongoing
	f.Adopted = f.Adopted && !f.Ongoing

	if severity := incident.MaxSeverity(f.Severity, other.Severity); severity != f.Severity {
		f.Severity = severity

		if other.Impact.Worst != nil {
			f.Impact.Summary = other.Impact.Summary
			f.Impact.Series = other.Impact.Series
			f.Impact.Worst = other.Impact.Worst
		}
	}
}

func cohortHarm(h harm.Harm) cohort.Harm {
	kinds := map[harm.Kind]detect.Kind{harm.Failed: detect.Failed, harm.Degraded: detect.Degraded, harm.Rejected: detect.Rejected, harm.Slow: detect.Slow}

	return cohort.Harm{
		Entry: cohort.Entry{Entity: h.Entry.Entity, Operation: h.Entry.Operation}, Kind: kinds[h.Kind], Window: h.Window,
		Requests: h.Requests, Harmed: h.Harmed, AddedSeconds: h.AddedSeconds,
	}
}
