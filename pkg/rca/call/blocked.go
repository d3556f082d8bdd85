package call

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// maxCompared bounds the harmed and the usual requests that Blocked compares.
const maxCompared = 32

// Step is a call that the requests of an entry make. The operation is empty if the callee sends spans.
type Step struct{ Caller, Callee, Operation string }

// Blocked returns the call in which the requests of an entry wait after they have reached a service. It reports false
// unless most of them agree on one.
//
// A call has no span until it ends, but the calls before it have. The blocked call is therefore the first usual one that
// a request lacks, and that no other request completes either. The search enters a service only if that is running.
func (t *Table) Blocked(entry *evidence.Entry, service string, w symptom.Window) (Step, bool) {
	var usual, harmed []*evidence.Trace

	for _, r := range slices.Backward(t.To(entry.Entity)) {
		name, end := r.Span().Name, r.Start.Add(r.Duration)

		switch {
		case !spanclass.MayBeNamed(entry.Operation, name):
		case r.Ending == Answered && w.InBaseline(end) && len(usual) < maxCompared:
			usual = append(usual, r.Trace)
		case name == entry.Operation && w.Fault.Contains(end) && r.Start >= w.Fault.Start && len(harmed) < maxCompared:
			harmed = append(harmed, r.Trace)
		}
	}

	// Without a timeout, the requests themselves have no span.
	isUnfinished := len(harmed) == 0
	if isUnfinished {
		harmed = t.snapshot.Unfinished(entry.Entity, w.Fault, entry.Reached(entry.Entity)...)
		harmed = harmed[:min(len(harmed), maxCompared)]
		slices.Reverse(harmed)
	}

	active := t.activity(evidence.Range{Start: onsetOf(harmed, w), End: t.snapshot.Range.End}, w.Fault.End)

	// A proxy has passed those requests on, even if it has sent nothing.
	if isUnfinished && len(harmed) > 0 {
		active.services[entry.Entity] = true
	}

	votes := map[Step]int{}
	total := 0

	for _, trace := range usual {
		steps := stepsBelow(newTree(trace), service)

		for _, other := range harmed {
			if step, isFound := active.firstMissing(steps, other, service); isFound {
				votes[step]++
				total++
			}
		}
	}

	return winner(votes, total)
}

// onsetOf returns the time after which calls that end show what still works.
func onsetOf(harmed []*evidence.Trace, w symptom.Window) evidence.Time {
	if len(harmed) == 0 {
		return w.Fault.Start
	}
	return harmed[len(harmed)-1].Start.Add(baseline.Resolution)
}

// winner returns the callee that most votes name, with its most frequent operation.
func winner(votes map[Step]int, total int) (best Step, hasMost bool) {
	byOrder := func(a, b Step) int {
		return cmp.Or(cmp.Compare(votes[b], votes[a]), cmp.Compare(a.Caller, b.Caller), cmp.Compare(a.Callee, b.Callee), cmp.Compare(a.Operation, b.Operation))
	}

	steps := slices.SortedFunc(maps.Keys(votes), byOrder)
	if len(steps) == 0 {
		return Step{}, false
	}

	agreeing := 0

	for _, s := range steps {
		if s.Caller == steps[0].Caller && s.Callee == steps[0].Callee {
			agreeing += votes[s]
		}
	}
	return steps[0], 2*agreeing > total
}

// activity has what ended successfully in a period.
type activity struct {
	services map[string]bool
	steps    map[Step]bool
}

func (t *Table) activity(period evidence.Range, faultEnd evidence.Time) activity {
	a := activity{services: map[string]bool{}, steps: map[Step]bool{}}

	// A window also covers the time before it, and a frozen process exports its telemetry as soon as it continues.
	inner := evidence.Range{Start: period.Start.Add(baseline.Resolution), End: faultEnd.Add(-baseline.Resolution)}

	for _, e := range t.snapshot.Entities {
		a.services[e.ID] = t.Senders().IsRunning(e.ID, inner)
	}

	for i := range t.snapshot.Traces {
		trace := &t.snapshot.Traces[i]

		for j := range trace.Spans {
			s := &trace.Spans[j]
			if !period.Contains(trace.Start.Add(s.Offset)) {
				continue
			}

			a.services[s.Entity] = true

			if s.Peer != "" && !s.Failed && !s.Connect && s.Marks == 0 {
				a.steps[stepOf(s)] = true
			}
		}
	}
	return a
}

func stepOf(s *evidence.Span) Step {
	return Step{Caller: s.Entity, Callee: s.Peer, Operation: cmp.Or(s.Query, s.Name)}
}

// stepsBelow returns the calls that a service and its callees make in a trace, in the order of their starts. It omits the
// work of messages, for which no request waits.
func stepsBelow(t *tree, service string) (steps []Step) {
	first := slices.IndexFunc(t.Spans, func(s evidence.Span) bool { return s.Entity == service })
	if first < 0 {
		return nil
	}

	var visit func(i int)

	visit = func(i int) {
		children := slices.Clone(t.children[i])
		slices.SortStableFunc(children, func(a, b int) int { return cmp.Compare(t.Spans[a].Offset, t.Spans[b].Offset) })

		for _, child := range children {
			s := &t.Spans[child]

			switch {
			case s.Kind == int(otlp.KindConsumer), s.Connect, s.Failed:
			case t.isRequest(child):
				steps = append(steps, Step{Caller: t.Spans[i].Entity, Callee: s.Entity})
				visit(child)
			case t.isCall(child) && s.Peer != "" && t.unansweredPeer(child) == s.Peer:
				steps = append(steps, stepOf(s))
			default:
				visit(child)
			}
		}
	}

	visit(first)
	return steps
}

// firstMissing returns the first of the usual steps that a trace lacks, and that is not known to work.
func (a activity) firstMissing(usual []Step, trace *evidence.Trace, service string) (Step, bool) {
	if !a.services[service] {
		return Step{}, false
	}

	for _, step := range usual {
		isToService := step.Operation == ""
		if isToService && !a.services[step.Callee] {
			return step, true
		}

		isMade := slices.ContainsFunc(trace.Spans, func(s evidence.Span) bool { return stepOf(&s) == step })
		if !isToService && !isMade && !a.steps[step] && entity.Identified(step.Callee) == step.Callee {
			return step, true
		}
	}
	return Step{}, false
}
