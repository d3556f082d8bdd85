package spanclass

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Marks tells anomaly detection and diagnosis how to count a span. An unmarked span counts toward
// both errors and latency.
type Marks uint8

const (
	// Excluded spans count toward neither: probes and superseded calls with their descendants,
	// requests that were rejected as the caller's mistake, the exports of an SDK, optional
	// handshakes that failed, failed calls that have a fallback, and the further attempts of an inferred job.
	Excluded Marks = 1 << iota
	// Abandoned spans were canceled without a failure, as when a user leaves a page. They count only
	// toward latency, which shows if users leave because responses are slow.
	Abandoned
	// LongRunning spans wait by design. They count only toward errors.
	LongRunning
)

// cancelDelay bounds the time that a cancellation takes within a process: a few time slices.
const cancelDelay = uint64(20 * time.Millisecond)

// Node is a span for Mark.
type Node struct {
	// Name is the span name. The following fields are those of the Class.
	Name          string
	Message       uint32
	Purpose       Purpose
	Outcome       Outcome
	Handling      Handling
	Canceled      bool
	LacksProtocol bool
	IsBatch       bool
	PeerKind      PeerKind
	// Peer is the result of Peer.AppendName.
	Peer string
	// GraphQL is the result of AppendGraphQL.
	GraphQL string

	// The remaining fields are results.
	Marks Marks
	Job   Job
	// Retry reports that the span processes a message again after a failed attempt.
	Retry bool
	// OwnExport is set for an export of the SDK and the spans of the same request below it.
	OwnExport bool
	// EndsWithError is set for a request that reports success although its last step has an unexpected error. Its
	// spans do not show whether the response has that error, or the step was optional.
	EndsWithError bool
	// Cause is the internal span whose error failed a request that reports success, or tree.None.
	Cause int32

	request         int32 // the local root
	excludesSubtree bool
	// repaired means that a later attempt succeeded. handled also applies to descendants.
	repaired, handled bool
	// repeatsExpectedError is set if a child has an expected error.
	repeatsExpectedError bool
	// repeatsFailedCall is set if the last child is a failed call, or a child has the error of one.
	repeatsFailedCall bool
	// isLastStep is set for a request, and for the last child of each such span.
	isLastStep bool
	// waitsForCall is set for a request that spent most of its time in an ordinary call.
	waitsForCall bool
	// forwardsPoll is set for a span that does little else than wait for the server of a long poll.
	forwardsPoll bool
	// inExecution is set for a span with a GraphQL operation, and those of the same request below it.
	inExecution bool
	// lastCall is the call or message of a request that starts last, or tree.None.
	lastCall int32
	// lastWait is the call, connection wait or backend of a request that ends last within it, or tree.None.
	lastWait int32
	// backend is the first server span that a request calls, tree.None or several.
	backend int32
	// execution is the span with the GraphQL operation of a request, tree.None or several.
	execution int32
}

// History answers questions about a span that its trace cannot answer.
type History interface {
	// ReceivesTelemetry reports whether the service of span i has server spans with the purpose Export.
	ReceivesTelemetry(i int32) bool
	// PollTimeout returns the timeout that the calls of the operation of span i have shown, if any.
	PollTimeout(i int32) PollTimeout
	// IsAsynchronous reports whether JobSample.Outlasts is usual for the operation of server or client span i.
	IsAsynchronous(i int32) bool
	// Awaits reports whether JobSample.RequestWaited is usual for the operations of a request and its call.
	Awaits(request, call int32) bool
}

// NewNode returns the node of a span.
func NewNode(name string, c *Class) Node {
	return Node{
		Name: name, Message: c.Message, Purpose: c.Purpose, Outcome: c.Outcome, Handling: c.Handling, IsBatch: c.IsBatch,
		Canceled: c.Canceled, LacksProtocol: c.LacksProtocol, PeerKind: c.Peer.Kind, Peer: string(c.Peer.AppendName(nil)),
	}
}

// Failed reports whether the span counts as an error.
func (n *Node) Failed() bool { return n.Outcome >= Error && n.Marks&(Excluded|Abandoned) == 0 }

// Request returns the local root of the span, or its highest ancestor if that is missing.
func (n *Node) Request() int32 { return n.request }

// Repaired reports whether a later attempt of the same request succeeded in place of the span.
func (n *Node) Repaired() bool { return n.repaired }

// Mark sets the results of nodes, which is parallel to t.Spans, and corrects the outcomes of requests.
// A request fails if it is overdue, if it is rejected because a call failed, or if a framework put the
// error of an internal span into its result. A job without an error status succeeds if a later attempt does.
//
// In t, a server span that usually outlasts its call gets the kind Consumer, and that call the kind Producer.
// A call that only waits for a batch of its own service gets the kind Internal.
//
// topDown lists all spans in breadth-first order. Mark takes linear time.
func Mark(t *tree.Tree, topDown []int32, nodes []Node, history History) {
	const maxDistance = 64 // in topDown, between the attempts of an operation
	intendedWait := longestIntendedWait(t, nodes)

	hasBatch := false

	// The next step also reads the requests of later spans.
	for _, i := range topDown {
		n := &nodes[i]
		n.request = i
		n.Cause = tree.None
		n.lastCall = tree.None
		n.lastWait = tree.None
		n.backend = tree.None
		n.execution = tree.None
		if parent := t.Parent[i]; parent != tree.None && !t.LocalRoot(i) {
			n.request = nodes[parent].request
		}

		if n.LacksProtocol {
			inferJob(t, nodes, i, history)
		}

		hasBatch = hasBatch || n.IsBatch
	}

	if hasBatch {
		inferLoads(t, topDown, nodes)
	}

	for at, i := range topDown {
		n := &nodes[i]
		if parent := t.Parent[i]; parent != tree.None {
			n.excludesSubtree = nodes[parent].excludesSubtree
		}

		nearby := topDown[max(0, at-maxDistance):min(len(topDown), at+maxDistance)]
		findRecovery(t, nodes, i, nearby)
		n.OwnExport = isOwnExport(t, nodes, i, history)

		switch request := &nodes[n.request]; {
		case n.excludesSubtree, n.Purpose == Probe, n.Canceled && isSuperseded(t, nodes, i, nearby):
			n.Marks = Excluded
			n.excludesSubtree = true
		case n.OwnExport, isFailedHandshake(t, nodes, i), hasFallback(t, nodes, i, nearby):
			n.Marks = Excluded
		case n.Outcome == CallerError, request.Outcome == CallerError && t.Spans[i].Kind <= tree.Internal:
			n.Marks = Excluded // but a call that fails may be the reason for a rejection
		case n.Handling == Overdue && 2*intendedWait < t.Duration(i):
			n.Outcome = NoResponse
		case n.Canceled && isAbandoned(t, nodes, i):
			n.Marks = Abandoned
		case t.Spans[i].Kind == tree.Server && t.Parent[i] != tree.None:
			n.Marks = nodes[t.Parent[i]].Marks & Abandoned // many servers report a cancellation as 500 or 200
		}

		if n.Job != 0 {
			markAttempts(t, nodes, i, nearby)
		}

		recordCall(t, nodes, i)
		recordBackend(t, nodes, i)
		recordExecution(t, nodes, i)
	}

	for at, i := range slices.Backward(topDown) {
		matchRetry(t, nodes, i, topDown[at+1:min(len(topDown), at+maxDistance)])
		reviseRejection(t, nodes, i)
		recordWait(t, nodes, i)
		propagateError(t, nodes, i)
		findLongPoll(t, nodes, i, history)
		findServedPoll(t, nodes, i, history)
		markLongRunning(t, nodes, i)
	}
}

// longestIntendedWait returns the duration of the longest span that waits by design. The span of a proxy
// does not show that its backend serves a long poll.
func longestIntendedWait(t *tree.Tree, nodes []Node) (nanos uint64) {
	for i := range nodes {
		if nodes[i].Purpose.waits() {
			nanos = max(nanos, t.Duration(int32(i)))
		}
	}
	return nanos
}

// isOwnExport reports whether span i belongs to a call with which a process sends its own telemetry.
// Exporting is work if a request or job waits for it, or if the service receives telemetry.
func isOwnExport(t *tree.Tree, nodes []Node, i int32, history History) bool {
	n := &nodes[i]
	isNested := n.request != i
	if isNested && nodes[t.Parent[i]].OwnExport {
		return true
	}
	if n.Purpose != Export || t.Spans[i].Kind != tree.Client {
		return false
	}

	isAwaited := isNested && t.EndsWithin(i, n.request)
	return !isAwaited && !history.ReceivesTelemetry(i)
}

// isFailedHandshake reports whether span i is a database command that the client could do without.
// A client sends its handshake within the first command on a connection, which fails if it is required.
func isFailedHandshake(t *tree.Tree, nodes []Node, i int32) bool {
	n := &nodes[i]
	if n.Purpose == Handshake {
		return true
	}
	if n.PeerKind != Database || n.Outcome != Error || n.request == i || t.Spans[i].Connect {
		return false
	}

	command := t.Parent[i]
	return nodes[command].PeerKind == Database && nodes[command].Outcome == OK && t.EndsWithin(i, command)
}

// isSuperseded reports whether call i was canceled because a concurrent call decided the outcome of its
// request: a hedged call succeeded, or a required call had an unusable result. A call that is canceled long after the
// others, or before its retry, has timed out.
func isSuperseded(t *tree.Tree, nodes []Node, i int32, candidates []int32) bool {
	canceled, request := &t.Spans[i], &nodes[nodes[i].request]
	failed := request.Outcome != OK && !request.Canceled
	if canceled.Kind != tree.Client {
		return false
	}

	for _, j := range candidates {
		s := &t.Spans[j]
		isCall := s.Kind == tree.Client && !s.Connect && t.Parent[j] != tree.None
		decidesOutcome := !nodes[j].Canceled && (nodes[j].Outcome == OK || failed)
		if !isCall || !decidesOutcome {
			continue
		}

		isSibling := t.Parent[j] == t.Parent[i]
		sameRequest := nodes[t.Parent[j]].request == nodes[i].request && t.Parent[i] != j
		if !isSibling && !sameRequest {
			continue
		}

		half := t.Duration(j) / 2
		delay := max(half, cancelDelay)
		if failed && nodes[j].Outcome == OK { // a timeout is as likely, unless the two end together
			delay = cancelDelay
		}

		isConcurrent := canceled.Start < s.End && s.Start+half < canceled.End
		if isConcurrent && canceled.End <= s.End+delay {
			return true
		}
	}
	return false
}

// isAbandoned reports whether the cancellation of span i is not the result of a timeout in its trace.
func isAbandoned(t *tree.Tree, nodes []Node, i int32) bool {
	n, request := &nodes[i], &nodes[nodes[i].request]
	switch kind := t.Spans[i].Kind; {
	case kind == tree.Server, n.Handling == Disconnected:
		return t.Parent[i] == tree.None || !nodes[t.Parent[i]].Failed()
	case n.Purpose.waits(): // cancellation is the normal end of a stream
		return n == request || !request.Failed()
	case kind <= tree.Internal:
		return !request.Failed()
	case request.Marks&Abandoned != 0, t.Duration(i) < cancelDelay: // the callee had no time to answer
		return true
	}

	// Node.js reports 200 for a request that the client aborts, and then aborts its calls without an
	// error. After a timeout, the order is reversed: the request continues after the call.
	call, server := &t.Spans[i], &t.Spans[n.request]
	endsWithRequest := server.End <= call.End+t.RoundingError(i) && call.End <= server.End+cancelDelay
	endsWithoutError := endsWithRequest && !call.Error && !request.Failed()
	return endsWithoutError && server.Kind == tree.Server && isAbandoned(t, nodes, n.request)
}

// markLongRunning marks span i, whose children have been visited. The mark extends to the call of a
// server span, and to the spans of the same service that consist mostly of a wait.
func markLongRunning(t *tree.Tree, nodes []Node, i int32) {
	n, parent := &nodes[i], t.Parent[i]
	if !n.Purpose.waits() {
		return
	}

	n.Marks |= LongRunning
	switch {
	case parent == tree.None:
	case t.Spans[i].Kind == tree.Server && t.Spans[parent].Kind == tree.Client:
		nodes[parent].Purpose = Stream
	case n.Purpose == Wait && !t.LocalRoot(i) && 2*t.Duration(i) > t.Duration(parent):
		nodes[parent].Purpose = Wait
	}
}
