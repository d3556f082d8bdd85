package mechanism

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// addExample adds a harmed call to the owner, with its error.
func (a *analysis) addExample(o *symptom.Observation) {
	if a.main.Kind == harm.Unanswered || a.main.Kind == harm.Unfinished {
		o.TraceIDs = a.requestWithoutOwner()
		return
	}

	r := a.example()
	if r == nil {
		o.ErrorText = a.errorOfEntry()
		return
	}

	o.ErrorText = r.Error
	o.Frame = r.Frame

	if !r.Trace.Dropped {
		o.TraceIDs = []string{r.Trace.ID}
	}
}

// errorOfEntry returns an error of the main entry if its own service has rejected it, or "". A gateway that has only
// client spans receives no calls that could be an example.
func (a *analysis) errorOfEntry() string {
	if a.main.Kind != harm.Rejected {
		return ""
	}

	for _, t := range a.Snapshot.Traces {
		for i := range t.Spans {
			s := &t.Spans[i]

			isEntry := s.Entity == a.charge.Owner && s.Name == a.main.Entry.Operation
			if isEntry && isRejected(s) && a.main.Window.Fault.Contains(t.Start) {
				return s.Error
			}
		}
	}

	return ""
}

// example returns a harmed call to the owner, or nil.
func (a *analysis) example() *call.Row { return a.harmedCalls().Example() }

// harmedCalls returns the comparison that has the calls of the main charge. A proxy without client spans has only its
// requests.
func (a *analysis) harmedCalls() *call.Comparison {
	isForwarded := a.charge.Client == a.main.Entry.Entity && a.main.Entry.Forwards()
	isOfClient := func(r *call.Row) bool { return r.Span().Entity == a.charge.Client }

	// The calls with a span of the owner belong to its other charges.
	harmed := a.calls.Harmed()
	hasOwnCalls := len(harmed) > 0 && (!a.lacksSpans() || slices.ContainsFunc(harmed, isOfClient))

	if isForwarded && !hasOwnCalls {
		return a.compareRequests()
	}
	return a.calls
}

// requestWithoutOwner returns the trace ID of the longest request of the main entry that lacks a span of the owner, if
// there is one.
func (a *analysis) requestWithoutOwner() (ids []string) {
	var longest time.Duration

	for _, r := range a.Calls.To(a.main.Entry.Entity) {
		isHarmed := r.Span().Name == a.main.Entry.Operation && a.main.Window.Fault.Contains(r.Start.Add(r.Duration))
		hasOwner := func(s evidence.Span) bool { return s.Entity == a.charge.Owner }

		if isHarmed && !r.Trace.Dropped && r.Duration >= longest && !slices.ContainsFunc(r.Trace.Spans, hasOwner) {
			ids = []string{r.Trace.ID}
			longest = r.Duration
		}
	}
	return ids
}

// rejectedCall returns a call of the owner, or one behind it, that is rejected in most of its failed requests, and was rarely
// rejected before, or nil. A response such as HTTP 403 is not a failure, so the ledger charges the caller.
func (a *analysis) rejectedCall() *evidence.Span {
	const rarely = 0.1

	if !a.isOwnFailure() {
		return nil
	}

	examples := a.calls.Harmed()
	var found *evidence.Span
	var rejected int
	for _, e := range examples {
		if s := originOfRejection(e.Trace, a.charge.Owner); s != nil {
			found = s
			rejected++
		}
	}
	if 2*rejected <= len(examples) {
		return nil
	}

	var calls, usual float64
	for _, t := range a.Snapshot.Traces {
		for _, s := range t.Spans {
			if s.Entity != found.Entity || s.Peer != found.Peer || s.Name != found.Name || !a.Window.InBaseline(t.Start) {
				continue
			}

			calls++
			if s.Error == found.Error {
				usual++
			}
		}
	}
	if usual > rarely*calls {
		return nil
	}
	return found
}

func isRejected(s *evidence.Span) bool { return !s.Failed && s.Error != "" }

// originOfRejection returns the last rejected call of a service in a trace, which is the one that it did not handle, or
// nil. If the callee was itself denied access, it returns that call instead.
func originOfRejection(t *evidence.Trace, service string) (origin *evidence.Span) {
	for i := range t.Spans {
		s := &t.Spans[i]
		isPassedOn := origin != nil && s.Entity == origin.Peer && s.Denied

		if s.Peer != "" && isRejected(s) && (s.Entity == service || isPassedOn) {
			origin = s
		}
	}
	return origin
}

// callerErrors returns the errors that the service of the example has in its trace, innermost first.
func (a *analysis) callerErrors() (texts []string) {
	r := a.example()
	if r == nil {
		return nil
	}

	for _, s := range slices.Backward(r.Trace.Spans) {
		if s.Failed && s.Entity == r.Span().Entity {
			texts = append(texts, s.Error)
		}
	}
	return texts
}
