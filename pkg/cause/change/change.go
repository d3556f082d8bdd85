package change

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

// Lookback is the age up to which a change is assessed by its timing and reported.
const Lookback = 30 * time.Minute

// maxProblemLead is how long before a fault a problem may begin and still explain it.
const maxProblemLead = 15 * time.Minute

// analysis holds the state of one call to Explain.
type analysis struct {
	snapshot  *evidence.Snapshot
	diagnosis result.Diagnosis
	cause     result.Cause
	// problem is the one that explains the fault of the cause, or nil.
	problem *evidence.Problem
	// errors has the error messages in the evidence of the cause, one per line.
	errors string
	// onset is the first sign of the fault.
	onset evidence.Time
	// samples has the sampled spans of the entities whose edits were assessed.
	samples map[string]*sample
	// addresses has the destinations of the harmed calls.
	addresses []address
	// proxy is the destination of the failed calls to the cause, including those that it has answered.
	proxy address
}

// Explain returns d with the answer for its first cause. s is the result of WithEdits from which d was computed.
// It does not modify its arguments.
func Explain(s *evidence.Snapshot, d result.Diagnosis) result.Diagnosis {
	if len(d.Causes) == 0 {
		d.Changes = nearest(withoutRepeats(d.Changes), d.Window.Fault.Start)
		return d
	}

	explained, edit := explainFirst(s, d)

	if edit != nil && explained.Verdict == result.Inconclusive {
		if merged := mergeEffects(s, d, edit); len(merged.Causes) < len(d.Causes) {
			explained, _ = explainFirst(s, merged)
		}
	}

	return explained
}

// mergeEffects returns d without the other causes that the edit of the first cause explains as well. They are no alternatives
// to the first cause, which gets their confidence.
func mergeEffects(s *evidence.Snapshot, d result.Diagnosis, edit *evidence.Edit) result.Diagnosis {
	first := d.Causes[0]
	hasTie := false

	var others []result.Cause

	for n, c := range d.Causes[1:] {
		alone := d
		alone.Causes = d.Causes[n+1:]

		if _, own := explainFirst(s, alone); own != nil && own.Object == edit.Object && own.Time.Equal(edit.Time) {
			first.Confidence += c.Confidence
		} else {
			others = append(others, c)
			hasTie = hasTie || c.Tied
		}
	}

	first.Tied = first.Tied && hasTie
	d.Causes = append([]result.Cause{first}, others...)

	return d.Reassessed()
}

// explainFirst is like Explain for a diagnosis with a cause, and also returns the edit that it suspects most, or nil.
func explainFirst(s *evidence.Snapshot, d result.Diagnosis) (result.Diagnosis, *evidence.Edit) {
	a := &analysis{
		snapshot: s, diagnosis: d, cause: d.Causes[0], errors: errorsOf(d.Causes[0]), onset: d.Window.Fault.Start, samples: map[string]*sample{},
	}

	if len(s.Edits)+len(s.Problems) > 0 {
		a.addresses = a.harmedAddresses()
		a.proxy = a.entryAddress()
	}

	a.problem = a.findProblem()
	if a.problem != nil {
		a.onset = min(a.onset, a.problem.Range.Start)
		clear(a.samples)
	}

	reach := a.reach()
	assessed := a.assessEdits(reach)
	suspects := a.origins(a.mostSupported(assessed))

	// reassess replaces the analysis with one from a later time, if the first suspect of the later analysis is accepted.
	reassess := func(later *analysis, accepts func(assessment) bool) {
		assessedLater := later.assessEdits(reach)

		if found := later.origins(later.mostSupported(assessedLater)); len(found) > 0 && accepts(found[0]) {
			a, assessed, suspects = later, assessedLater, found
		}
	}

	// An incident can begin with an unrelated slowdown.
	if later, required := a.fromLaterOnset(); len(suspects) == 0 && later != nil {
		reassess(later, func(first assessment) bool { return first.support >= required })
	}

	// A deletion does not explain the harm that continues when the object exists again.
	if later, creation := a.fromRecreation(assessed, suspects); later != nil {
		reassess(later, func(first assessment) bool { return isSameChange(first.edit, creation) })
	}

	d.Changes = a.list(reach, assessed, suspects)
	d.Causes = slices.Clone(d.Causes)

	if len(suspects) == 0 && a.problem == nil {
		if a.tellOtherSuspects(&d.Causes[0], assessed, nil) && d.Verdict == result.Confirmed {
			return d.Reassessed(), nil
		}
		return d, nil
	}

	d.Causes[0] = a.tell(suspects, assessed)

	if len(suspects) == 0 {
		return d.Reassessed(), nil
	}

	return d.Reassessed(), suspects[0].edit
}

func errorsOf(c result.Cause) string {
	texts := []string{c.ErrorText}
	for _, o := range c.Evidence {
		texts = append(texts, o.Quote)
	}
	return strings.Join(texts, "\n")
}

// findProblem returns the problem that explains the mechanism of the cause, or nil. Of several, an established
// one is preferred, and then the one that began nearest to the fault.
func (a *analysis) findProblem() (best *evidence.Problem) {
	fault := a.diagnosis.Window.Fault
	distance := func(p *evidence.Problem) time.Duration { return p.Range.Start.Sub(fault.Start).Abs() }

	for i := range a.snapshot.Problems {
		p := &a.snapshot.Problems[i]
		isCurrent := p.Range.Overlaps(fault) && fault.Start.Sub(p.Range.Start) <= maxProblemLead
		if !isCurrent || !a.explainsFault(p) {
			continue
		}

		// Pods that do not start are normal for some time, and harm no requests while others run.
		isPending := !p.Established && !stopsTraffic(p.Reason) && distance(p) > evidence.WarmUp
		if isPending {
			continue
		}

		if best == nil || p.Established && !best.Established || p.Established == best.Established && distance(p) < distance(best) {
			best = p
		}
	}
	return best
}

// explainsFault reports whether p is a problem of a workload that the harmed calls do not reach.
func (a *analysis) explainsFault(p *evidence.Problem) bool {
	switch {
	case p.Resolver && a.failsLookups(p.Workload):
		return true
	case p.Entity == a.cause.Entity:
		return isOutage(a.cause.Mechanism)
	}
	return a.isAddressed(p.Entity, p.Workload) && fact.IsUnprocessed(a.cause.ErrorText)
}

// reach returns the entities whose changes can reach the cause: itself, its hosts, its callers, its dependencies, and the
// workloads that have another relation to it. No call graph excludes a workload without telemetry in its namespace.
func (a *analysis) reach() map[string]bool {
	id := entity.Identified(a.cause.Entity)
	reach := map[string]bool{id: true, a.cause.Node: true}
	namespace := cmp.Or(a.entity(id).Namespace, a.entity(a.client()).Namespace)

	for i := range a.snapshot.Edits {
		e := &a.snapshot.Edits[i]
		isNeighbor := e.Workload.Unobserved && namespace != "" && e.Object.Namespace == namespace
		reach[e.Entity] = reach[e.Entity] || isNeighbor || a.relationOf(e) != unrelated
	}

	for _, onPath := range a.cause.Path {
		reach[onPath] = true
	}

	for _, e := range a.snapshot.Edges {
		if e.Caller == id || e.Callee == id {
			reach[e.Caller] = true
			reach[e.Callee] = true
		}
	}

	for _, e := range a.snapshot.Entities {
		// Without a call graph, any entity may depend on any other.
		reach[e.ID] = reach[e.ID] || len(a.snapshot.Edges) == 0 && slices.Contains(a.cause.Affected, e.ID)

		for _, i := range e.Instances {
			reach[i.Host] = reach[i.Host] || e.ID == id
		}
	}
	return reach
}
