package spanclass

import (
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Some job engines give the span that enqueues a job the kind client, and the job the kind server. Only their
// behavior distinguishes them from calls. All tests of it compare durations, so clock skew does not affect them.

const (
	// minOverrun is the time by which a server span must exceed its call, besides a tenth of that call, to outlast
	// it. It covers timestamps in whole milliseconds.
	minOverrun = uint64(time.Millisecond)
	// maxHandover is the time that an engine may take to deliver a short job and to return its result.
	maxHandover = uint64(250 * time.Millisecond)
)

// Job describes a server span that behaves as a job. It is the zero value for other spans.
type Job uint8

const (
	// Inferred is set for all such spans.
	Inferred Job = 1 << iota
	// Awaited means that the request or job that started the job waited for its end.
	Awaited
	// Workflow means that the job starts other jobs. It waits for them and for timers by design.
	Workflow
	// Repeated means that the job reports success, but had a further attempt.
	Repeated
)

// TimedOut reports whether an engine repeated a job because it took too long. A workflow has no such limit.
func (j Job) TimedOut() bool { return j&(Repeated|Workflow) == Repeated }

// JobSample is the behavior of a server span that may be a job, from which a History learns.
type JobSample struct {
	// Call is the parent of the span, and Request the local root of Call.
	Call, Request int32
	// Outlasts reports that the span took longer than Call.
	Outlasts bool
	// RequestSucceeded reports that Request is a request or job without an error. RequestWaited reports that it
	// ended just after the span.
	RequestSucceeded, RequestWaited bool
}

// SampleJob returns the behavior of span i. ok is false unless the span and its parent lack a protocol, and that
// parent is a successful call. nodes must have been marked.
func SampleJob(t *tree.Tree, nodes []Node, i int32) (sample JobSample, ok bool) {
	call := t.Parent[i]
	if !nodes[i].LacksProtocol || !t.Spans[i].Kind.Receives() || !mayStartJob(t, nodes, call) {
		return JobSample{}, false
	}

	// A call that times out also ends before its server span.
	if nodes[call].Outcome != OK || nodes[call].Canceled || !t.Timed(call) || !t.Timed(i) {
		return JobSample{}, false
	}

	request := nodes[call].request
	duration, remaining := t.Duration(i), timeAfterStart(t, call, request)

	return JobSample{
		Call:             call,
		Request:          request,
		Outlasts:         duration > t.Duration(call)+t.Duration(call)/10+minOverrun,
		RequestSucceeded: request != call && t.LocalRoot(request) && nodes[request].Outcome == OK && !nodes[request].Canceled,
		RequestWaited:    duration <= remaining && remaining-duration <= max(duration, maxHandover),
	}, true
}

// mayStartJob reports whether span i, which may be tree.None, is a call without a protocol.
func mayStartJob(t *tree.Tree, nodes []Node, i int32) bool {
	return i != tree.None && nodes[i].LacksProtocol && t.Spans[i].Kind.Sends()
}

// timeAfterStart returns the time for which a request continued after the start of its call.
func timeAfterStart(t *tree.Tree, call, request int32) uint64 {
	end := t.Spans[request].End
	return end - min(end, t.Spans[call].Start)
}

// roleInJob returns Request for the name of an internal span that is a job, Call for one that starts a job, and otherwise
// Internal.
func roleInJob(name []byte) Role {
	switch {
	case hasAnyPrefixFold(name, known.JobPrefixes):
		return Request
	case hasAnyPrefixFold(name, known.JobStartPrefixes):
		return Call
	}
	return Internal
}

// inferJob corrects the kind of span i, which lacks a protocol, if it is a job or starts one. Its ancestors must have
// been visited.
func inferJob(t *tree.Tree, nodes []Node, i int32, history History) {
	s, parent := &t.Spans[i], t.Parent[i]

	if s.Kind == tree.Internal {
		if role := roleInJob([]byte(nodes[i].Name)); role == Request {
			markJob(t, nodes, i, history)
		} else if role == Call {
			startsJob(t, nodes, i)
		}
		return
	}

	// The child of a call decides its kind, because a generic name may be used for both calls and jobs.
	if s.Kind.Sends() {
		if t.Callee(i) == tree.None && history.IsAsynchronous(i) {
			startsJob(t, nodes, i)
		}
		return
	}

	isOrphan := parent == tree.None && !s.Parent.IsZero()
	if (isOrphan || mayStartJob(t, nodes, parent)) && history.IsAsynchronous(i) {
		markJob(t, nodes, i, history)
	}
}

// markJob records that span i is a job.
func markJob(t *tree.Tree, nodes []Node, i int32, history History) {
	t.Spans[i].Kind = tree.Consumer
	nodes[i].Job = Inferred
	nodes[i].request = i

	parent := t.Parent[i]
	if !mayStartJob(t, nodes, parent) {
		return
	}

	startsJob(t, nodes, parent)
	if isAwaited(t, nodes, i, history) {
		nodes[i].Job |= Awaited
	}
}

// startsJob records that call i enqueues a job.
func startsJob(t *tree.Tree, nodes []Node, i int32) {
	t.Spans[i].Kind = tree.Producer

	if request := &nodes[nodes[i].request]; request.Job != 0 {
		request.Job |= Workflow
	}
}

// isAwaited reports whether the request that started job i waited for it. A workflow does so unless it ends sooner.
func isAwaited(t *tree.Tree, nodes []Node, i int32, history History) bool {
	call := t.Parent[i]
	request := nodes[call].request
	if request == call || !t.LocalRoot(request) {
		return false
	}

	waiter := &nodes[request]
	mayHaveGivenUp := waiter.Outcome >= Error || waiter.Canceled
	if !mayHaveGivenUp && t.Duration(i) > timeAfterStart(t, call, request) {
		return false
	}
	return waiter.Job != 0 || history.Awaits(request, call)
}

// markAttempts counts the repeats of job i under one parent as one job. The first attempt represents it, and has failed
// if there is another. The others are excluded.
func markAttempts(t *tree.Tree, nodes []Node, i int32, candidates []int32) {
	n := &nodes[i]
	if n.Job&Workflow != 0 {
		n.Marks |= LongRunning
	}
	if t.Parent[i] == tree.None {
		return
	}

	for _, j := range candidates {
		other := &nodes[j]
		sameJob := other.Job != 0 && t.Parent[j] == t.Parent[i] && t.Spans[j].Service == t.Spans[i].Service && other.Name == n.Name

		switch {
		case !sameJob || j == i:
		case isEarlierAttempt(t, j, i):
			n.Marks |= Excluded
			n.Retry = true
		case n.Outcome == OK:
			n.Outcome = Error
			n.Job |= Repeated
		}
	}
}

// isEarlierAttempt orders two attempts by their end, because an engine may give all of them the same start.
func isEarlierAttempt(t *tree.Tree, i, j int32) bool {
	a, b := &t.Spans[i], &t.Spans[j]
	if a.End != b.End {
		return a.End < b.End
	}
	return string(a.ID[:]) < string(b.ID[:])
}
