package rca

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/cohort"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/mechanism"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// explainFaults returns the origin of the faults of one incident, and the other origins that do not follow from it.
func (d *Detection) explainFaults(faults, parts []*owner.Fault) (main *answered, others []*answered) {
	for _, origin := range d.relations.Origins(faults, parts) {
		if d.only.Duration() > 0 {
			origin = origin.During(d.only)
		}

		others = append(others, d.answer(origin))
	}

	// Among equals, the earliest comes first.
	priority := func(a *answered) []int {
		isEffect := slices.ContainsFunc(others, func(cause *answered) bool { return a.follows(cause) != "" && cause.follows(a) == "" })
		return []int{oneIf(!isEffect), oneIf(a.fault.Severity() > harm.Info), oneIf(a.fault.Ongoing)}
	}
	main = slices.MaxFunc(others, func(a, b *answered) int { return slices.Compare(priority(a), priority(b)) })

	all := others
	others = nil

	for _, a := range all {
		switch {
		case a == main:
		case a.follows(main) != "":
			main.fault.Add(a.fault.Shares...)
		default:
			others = append(others, a)
		}
	}

	if hasGrown := len(others) < len(all)-1; hasGrown {
		main = d.answer(main.fault)
	}

	return main, others
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func (d *Detection) answer(f *owner.Fault) *answered {
	s := d.snapshot
	w := symptom.Window{Fault: f.Range, Baseline: baseline.Before(f.Range, firstTime(s), timesOfRelated(f, d.faults))}

	return &answered{f, w, mechanism.Find(mechanism.Input{
		Snapshot: s, Calls: d.calls(), Fault: f, Window: w, Knowledge: cmp.Or(d.model.Knowledge, knowledge.Default()),
		Observations: slices.Concat(
			observe(s, d.prepared, w, d.model), d.states.leadingTo(w.Fault).observations(),
			lastMemoryUsage(d.prepared, f), series.Saturation(d.prepared, untilNow(s, f)),
		),
	})}
}

// describe returns the incident of an answer.
func (d *Detection) describe(a *answered) Incident {
	if a.Origin != nil && !slices.Contains(a.fault.Owners(), a.Origin.Owner) {
		a.fault.Shares = append(a.fault.Shares, *a.Origin)
	}

	found := Incident{Incident: incidentOf(a.fault, a.window, a.Path), Diagnosis: tell(d.snapshot, a.window, a.fault, a.Result, d.model)}
	found.Diagnosis = cohort.Explain(d.snapshot, a.fault, found.Diagnosis)

	for i := range found.Diagnosis.Causes {
		found.Diagnosis.Causes[i].Affected = found.Impact.Entities
	}

	return found
}

// lastMemoryUsage returns the growth of the memory of an owner that has stopped. The next export of one that works is only
// not due yet.
func lastMemoryUsage(prepared []series.Prepared, f *owner.Fault) []symptom.Observation {
	if part := f.Shares[0].LargestCharge().Part; part == evidence.PartSelf || part == evidence.PartTransit {
		return nil
	}
	return series.LastMemoryUsage(prepared, f.Owner, f.Range)
}

// untilNow returns the range of f, which extends to the end of s if f is ongoing.
func untilNow(s *evidence.Snapshot, f *owner.Fault) evidence.Range {
	if f.Ongoing {
		return evidence.Range{Start: f.Range.Start, End: max(f.Range.End, s.Range.End)}
	}
	return f.Range
}

// timesOfRelated returns the times of the faults that have an owner or a harmed service in common with f. Other
// faults do not shorten its baseline.
func timesOfRelated(f *owner.Fault, faults []*owner.Fault) (times []evidence.Range) {
	own := map[string]bool{}
	for _, share := range f.Shares {
		own[share.Owner] = true
		own[share.Entry.Entity] = true
	}

	for _, other := range faults {
		isRelated := slices.ContainsFunc(other.Shares, func(s owner.Share) bool { return own[s.Owner] || own[s.Entry.Entity] })
		isLastingBackground := other.IsBackgroundOf(f) && other.Range.Overlaps(f.Range)

		if isRelated && !isLastingBackground {
			times = append(times, other.Range)
		}
	}
	return times
}

// isShutdown reports whether f is the end of the requests to a service that was stopped on purpose.
func isShutdown(s *evidence.Snapshot, all states, f *owner.Fault) bool {
	worst := f.Shares[0]
	return worst.Stopped == worst.Entry.Entity && all.wasStopped(s, worst.Stopped, f.Range)
}

// answered is a fault with its mechanism.
type answered struct {
	fault  *owner.Fault
	window symptom.Window
	mechanism.Result
}

// follows returns a clause that says why the mechanisms of two faults show that a follows from the other, or "".
func (a *answered) follows(cause *answered) string {
	if a == cause {
		return ""
	}

	name := entity.ServiceName(cmp.Or(cause.Cause.Entity, cause.fault.Owner))
	isTogether := owner.BeganTogether(a.fault, cause.fault)

	// Rare operations show the fault of a dependency later than the services that are charged in its place.
	isSameDependency := cause.SharesCause(a.Result) && cause.Cause.Kind != evidence.Service && a.fault.Owner != cause.fault.Owner
	hasSpread := isSameDependency && a.fault.Range.Start.Sub(cause.fault.Range.Start) <= baseline.MaxSpread

	// A service in front of an owner is charged while the spans of that are late, or its circuit breaker is open.
	isSame := a.MayBelongTo(cause.fault.Owner) || cause.SharesOutage(a.Result) || hasSpread

	switch {
	case isTogether && a.Quotes(cause.Result, a.fault.SharesNamespace(cause.fault)):
		return "the errors of " + entity.ServiceName(a.fault.Owner) + " quote the errors of " + name
	case isTogether && cause.SharesCause(a.Result):
		return "the diagnosis traces the harm to " + name
	case a.endsIn(cause) && a.fault.Reaches(cause.fault):
		return "the spans that were missing show the harm in " + name
	case isSame && !cause.fault.IsBackgroundOf(a.fault) && cause.fault.Reaches(a.fault) && !cause.endsIn(a):
		return "the diagnosis traces the harm to " + cmp.Or(name, "one cause")
	}

	return ""
}

// endsIn reports whether a later fault has the spans that the requests of a lack.
func (a *answered) endsIn(later *answered) bool {
	first := a.fault.Shares[0]

	hasEntry := slices.ContainsFunc(later.fault.Shares, func(s owner.Share) bool { return s.Entry == first.Entry })
	if !hasEntry || !a.MayBelongTo(later.fault.Owner) {
		return false
	}

	if first.Hanging {
		return later.Charged.Kind != symptom.ErrorOrigin
	}

	isReplaced := a.fault.Range.End.Sub(later.fault.Range.Start) <= baseline.Propagation
	return a.LacksSpans && isReplaced && later.fault.Shares[0].Kind == first.Kind
}

// firstTime returns a time before all series of s.
func firstTime(s *evidence.Snapshot) evidence.Time {
	first := s.Range.End
	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			first = min(first, times[0].Add(-baseline.Resolution))
		}
	}
	return first
}

// incidentOf returns the answer to the first question. path has the entities between the cause and the entry.
func incidentOf(f *owner.Fault, w symptom.Window, path []string) incident.Incident {
	out := incident.Of(f.Harms())
	out.Window = w
	out.Severity = incident.Severity(f.Severity().String())
	out.Chronic = f.Chronic
	out.Adopted = f.Adopted && !f.Ongoing
	out.Ongoing = f.Ongoing

	for _, share := range f.Shares {
		out.Episodes = addEpisode(out.Episodes, share)
		out.AddOperation(share.Harm, share.OwnGrade)

		if c := share.LargestCharge(); c.Client != "" && c.Part != evidence.PartQueue {
			out.Impact.Add(c.Client)
		}
	}

	for _, id := range append(f.Owners(), path...) {
		out.Impact.Add(entity.Identified(id))
	}
	return out
}

// addEpisode keeps one episode for each entry, kind of harm and owner.
func addEpisode(episodes []symptom.Episode, s owner.Share) []symptom.Episode {
	for i := range episodes {
		e := &episodes[i]
		if e.Entity == s.Entry.Entity && e.Operation == s.Entry.Operation && e.Harm == string(s.Kind) && e.Peer == s.Owner {
			e.Range.Start = min(e.Range.Start, s.Period().Start)
			e.Range.End = max(e.Range.End, s.Window.Fault.End)
			e.Ongoing = e.Ongoing || s.Ongoing
			e.Minor = e.Minor && min(s.Grade, s.Severity()) == harm.Info
			return episodes
		}
	}

	return append(episodes, symptom.Episode{
		Kind: s.Kind.Symptom(), Entity: s.Entry.Entity, Peer: s.Owner, Harm: string(s.Kind), Operation: s.Entry.Operation,
		Range: s.Period(), Ongoing: s.Ongoing, Minor: min(s.Grade, s.Severity()) == harm.Info,
	})
}

// tell returns a diagnosis whose title, explanation, example and why-chain all come from the same answers.
func tell(s *evidence.Snapshot, w symptom.Window, f *owner.Fault, answer mechanism.Result, m Model) Diagnosis {
	if answer.Cause.Entity == "" {
		return Diagnosis{Window: w, Verdict: result.Inconclusive, Title: sharedTitle(f)}
	}

	d := faulttype.Explain(s, w, answer.Cause, m.Types())
	c := &d.Causes[0]
	c.Path = answer.Path
	c.HarmShare = answer.Share
	c.ErrorText = symptom.WithReason(c.ErrorText, answer.CallerErrors)

	if !strings.Contains(c.Explanation, answer.Charged.Statement) {
		c.Explanation += " " + answer.Charged.Statement
	}

	if h := answer.Hotspot; h != nil {
		c.Hotspot = h

		if !strings.Contains(c.Explanation, h.Description) {
			c.Explanation += " " + h.Description
		}

		if isQuery := h.Kind == string(call.Statement) && strings.Contains(h.Name, " "); isQuery && c.Kind == knowledge.SlowDependency {
			const advice = "Read the query plan of the statement, and check its tables for locks and missing indexes."
			c.NextSteps = slices.Insert(c.NextSteps, 0, knowledge.Step{View: knowledge.TracesView, Text: advice})
		}
	}

	// The charge has the example request, so no other observation of the same symptom may replace it.
	if !slices.ContainsFunc(c.Evidence, func(o symptom.Observation) bool { return o.Statement == answer.Charged.Statement }) {
		c.Evidence = append(c.Evidence, answer.Charged)
	}

	worst := f.Harms()[0]
	harmed := symptom.Observation{Kind: worst.Kind.Symptom(), Entity: worst.Entry.Entity, Statement: worst.String(), Series: worst.Series(harm.AllCharges(worst.Entry))}

	share := answer.Charged
	share.Statement = answer.Share

	if len(c.Why) > 0 {
		c.Why[0].Question = "How does it arise?"
	}

	steps := []result.Step{
		{Question: "Who is harmed?", Answer: "The callers of " + worst.Entry.Name() + ".", Entity: worst.Entry.Entity, Evidence: harmed},
		{Question: "Where does the harm arise?", Answer: answer.Where, Entity: share.Entity, Evidence: share},
	}
	c.Why = append(steps, c.Why...)
	return d
}

// sharedTitle names what is known of a fault without an owner, and the telemetry that would show it.
func sharedTitle(f *owner.Fault) string {
	switch kind := f.Shares[0].Kind; {
	case f.Stalled > 0:
	case kind == harm.Unfinished:
		return fmt.Sprintf("%d consumers stopped together; send the metrics of their broker", len(f.Owners()))
	case kind == harm.Failed, kind == harm.Degraded:
		return fmt.Sprintf("%d dependencies began to fail together; send the metrics of their hosts and network", len(f.Owners()))
	}
	return fmt.Sprintf("%d services slowed down together; send the metrics of their hosts and shared stores", cmp.Or(f.Stalled, len(f.Owners())))
}
