package detect

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// chargedCalls returns the calls, by their client and peer, whose errors have failed an entry in the window.
func (w *window) chargedCalls() map[Operation]bool {
	charged := map[Operation]bool{}

	for _, s := range w.Samples {
		if s.Measure == summary.Charged && s.Outcome >= summary.Rejected && s.Count > 0 {
			charged[Operation{Service: s.Charge.Client, Peer: s.Peer}] = true
		}
	}

	return charged
}

func (w *window) countCall(s *summary.Sample, charged map[Operation]bool) {
	op := w.profile.operation(Operation{Class: Call, Service: s.Service, Name: s.Name, Detail: s.Detail, Peer: s.Peer}, w.End)
	if op == nil {
		return
	}

	w.add(op, s)
	w.addCallee(op, s)

	widest := op.widest()

	if request := w.requestOf(s); request != nil {
		request.calls = addCount(request.calls, nil, s.Count)
		request.calls = addCount(request.calls, widest, s.Count)

		// A request may skip its write and still read from the same database.
		if named := op.named(); named != widest && s.Peer.Kind != entity.Queue {
			request.calls = addCount(request.calls, named, s.Count)
		}
	}

	// The tests of the entries cover the errors that reach them.
	isOrigin := s.Outcome >= summary.Rejected && s.Flags&summary.Origin != 0
	if isOrigin && !isExpectedRejection(s) && !charged[Operation{Service: s.Service, Peer: s.Peer}] {
		w.addHarm(op, Harm{Kind: FailingWork, Variant: s.Status}, s, s.Count, 0)
	}

	if s.Role == summary.Call && s.Outcome == summary.OK && s.Callee.Service == "" {
		w.countUnanswered(widest, s)
	}
}

// isExpectedRejection reports whether the rejection of a call may be a normal answer to a user's request, such as a missing
// object or a duplicate key. Refused credentials and rate limits are not.
func isExpectedRejection(s *summary.Sample) bool {
	if s.Outcome != summary.Rejected || s.Flags&summary.Background != 0 {
		return false
	}

	return !slices.Contains([]string{"401", "403", "429", "UNAUTHENTICATED", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED"}, s.Status)
}

// requestOf returns the counts of the requests to which the spans of a sample belong, or nil if none has ended in the window.
func (w *window) requestOf(s *summary.Sample) *counts {
	if s.Request == "" {
		return nil
	}

	return w.find(w.profile.byKey[Operation{Class: classOf(s), Service: s.Service, Name: s.Request}])
}

// countUnanswered counts successful calls without the span of their usual callee. That has either lost the context of the
// trace, or lost its spans.
func (w *window) countUnanswered(op *operation, s *summary.Sample) {
	callee := op.usualCallee()
	if callee == "" {
		return
	}

	var handled float64
	for _, class := range []Class{Request, Job, Probe} {
		handled += w.requestsOf(Operation{Class: class, Service: callee})
	}

	kind := LostContext
	if handled == 0 {
		kind = LostTelemetry
	} else if w.requestsOf(Operation{Class: Entry, Service: callee}) == 0 {
		return // only some of its spans are missing
	}

	if service := w.profile.byService[callee]; service != nil && kind == LostTelemetry {
		service.LastLostSpans = w.End
	}

	w.addHarm(op, Harm{Kind: kind, Owner: callee}, s, s.Count, 0)
}
