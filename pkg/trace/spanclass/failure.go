package spanclass

import (
	"github.com/triflow/triflow/pkg/trace/tree"
)

// findRecovery records how the request recovered from an error of span i or of an ancestor. The parent
// must have been visited.
func findRecovery(t *tree.Tree, nodes []Node, i int32, candidates []int32) {
	n := &nodes[i]
	n.handled = n.Handling == Handled
	n.isLastStep = n.request == i
	if n.request == i {
		return
	}

	parent := &nodes[t.Parent[i]]
	n.isLastStep = parent.isLastStep && isLastChild(t, i)
	n.handled = n.handled || parent.handled
	if n.Outcome == OK || n.isFailedResolver() {
		return
	}

	for _, j := range candidates {
		if nodes[j].Outcome != OK || t.LocalRoot(j) || !follows(t, j, i) {
			continue
		}

		// All HTTP calls may have the name "GET". A call to another address is a failover only if it helps.
		if nodes[j].Peer != n.Peer && nodes[n.request].Outcome >= Error {
			continue
		}

		isSibling := t.Parent[j] == t.Parent[i]
		isNextStep := !parent.isFailedResolver() && isCousin(t, j, i)

		if nodes[j].Name == n.Name && (isSibling || isNextStep) {
			n.repaired = true
			n.handled = true
		}
	}
}

func (n *Node) isFailedResolver() bool {
	return n.Handling == InField || n.Handling == DeliberateInField
}

// hasFallback reports whether the client sent the statement of failed call i to the same database in another way.
// The error then concerns the way, and the later call has the outcome of the statement. A success of another
// statement is no evidence, because a rollback also succeeds.
func hasFallback(t *tree.Tree, nodes []Node, i int32, candidates []int32) bool {
	n := &nodes[i]
	if n.Outcome != Error || n.PeerKind != Database || n.Message == 0 || t.Parent[i] == tree.None {
		return false
	}

	for _, j := range candidates {
		later := &nodes[j]
		sameStatement := later.Message == n.Message && later.Peer == n.Peer && t.Parent[j] == t.Parent[i]
		if sameStatement && later.Name != n.Name && follows(t, j, i) {
			return true
		}
	}
	return false
}

// follows reports whether span i started after the earlier span had ended.
func follows(t *tree.Tree, i, earlier int32) bool {
	s, end := &t.Spans[i], t.Spans[earlier].End
	return s.Start+t.RoundingError(i) >= end && s.End > end
}

// isCousin reports whether two spans of one request have the same grandparent, as the tool calls in
// different steps of an agent do.
func isCousin(t *tree.Tree, i, j int32) bool {
	p, q := t.Parent[i], t.Parent[j]
	if p == tree.None || q == tree.None || t.LocalRoot(p) || t.LocalRoot(q) {
		return false
	}
	return t.Parent[p] != tree.None && t.Parent[p] == t.Parent[q]
}

// propagateError applies the error of span i to its parent and its request. The children of i must
// have been visited.
func propagateError(t *tree.Tree, nodes []Node, i int32) {
	n, request := &nodes[i], &nodes[nodes[i].request]
	if n.Outcome == OK || n.repaired || t.Parent[i] == tree.None {
		return
	}

	// A parent with an error usually repeats the error of its child.
	parent := &nodes[t.Parent[i]]
	isInternal := n != request && t.Spans[i].Kind <= tree.Internal && !t.Spans[i].Connect
	isRejection := n.Handling.isDeliberate() && !n.repeatsFailedCall
	isExpected := !n.Failed() || n.Handling == Handled || isRejection || n.repeatsExpectedError
	parent.repeatsExpectedError = parent.repeatsExpectedError || isExpected

	isFailedLastCall := t.Spans[i].Kind.Sends() && isFault(t, nodes, i) && isLastChild(t, i)
	if isFailedLastCall || n.repeatsFailedCall {
		parent.repeatsFailedCall = true
	}

	if !isInternal || isExpected || n.handled {
		return
	}

	reportsSuccess := request.Outcome == OK && !request.Canceled && request.Marks&(Excluded|Abandoned) == 0
	isRequest := t.LocalRoot(n.request) && !t.Spans[n.request].Kind.Sends()
	if !reportsSuccess || !isRequest || !t.EndsWithin(i, n.request) {
		return
	}

	if n.Handling == InResult || n.isFailedResolver() {
		request.Outcome = Error
		request.Cause = i

		return
	}

	// Other code has caught the error. It has a fallback if it continues with another step or call.
	makesLaterCall := request.lastCall != tree.None && follows(t, request.lastCall, i)
	if n.isLastStep && !makesLaterCall && n.Handling != Expected {
		request.EndsWithError = true
	}
}

// isLastChild reports whether the parent of span i did nothing after it. Siblings are sorted by their starts, which may
// be rounded to the same time.
func isLastChild(t *tree.Tree, i int32) bool {
	siblings := t.Children(t.Parent[i])
	last := siblings[len(siblings)-1]

	return t.Spans[i].End >= t.Spans[last].End
}

// reviseRejection fails request i if it was rejected after its last call had failed, and call i if its
// server failed in that way. The descendants of i must have been visited.
func reviseRejection(t *tree.Tree, nodes []Node, i int32) {
	n := &nodes[i]
	if n.Outcome != CallerError || n.excludesSubtree || n.OwnExport {
		return
	}

	cause := n.lastWait
	if t.Spans[i].Kind == tree.Client {
		cause = t.Callee(i)
	}
	if cause == tree.None || !isFault(t, nodes, cause) {
		return
	}

	n.Outcome = Error
	n.Marks &^= Excluded
	if parent := t.Parent[i]; parent != tree.None {
		n.Marks |= nodes[parent].Marks & Abandoned
	}
}

// isFault reports whether span i failed, and neither it nor a call that it wraps has an expected error.
func isFault(t *tree.Tree, nodes []Node, i int32) bool {
	n := &nodes[i]
	if !n.Failed() || n.repaired || n.Handling == Expected {
		return false
	}
	if t.Spans[i].Kind == tree.Server {
		return true
	}

	for _, c := range t.Children(i) {
		if nodes[c].Outcome == CallerError || nodes[c].Handling == Expected {
			return false
		}
	}
	return true
}

// recordWait updates the last wait of the request that waited for span i, if that request was rejected. Of
// nested spans with the same end, the outermost is visited last.
func recordWait(t *tree.Tree, nodes []Node, i int32) {
	s, parent := &t.Spans[i], t.Parent[i]
	if parent == tree.None {
		return
	}

	waiter := nodes[parent].request
	request := &nodes[waiter]
	if request.Outcome != CallerError {
		return
	}

	isCall := nodes[i].request == waiter && (s.Kind.Sends() || s.Connect)
	isBackend := s.Kind == tree.Server && parent == waiter // of a proxy without client spans
	isSuperseded := nodes[i].Canceled && !nodes[i].Failed()
	if !isCall && !isBackend || isSuperseded || !t.EndsWithin(i, waiter) {
		return
	}

	if request.lastWait == tree.None || s.End+t.RoundingError(i) >= t.Spans[request.lastWait].End {
		request.lastWait = i
	}
}

// matchRetry finds the next attempt of job i, if that failed. The candidates are the spans after it
// in breadth-first order, which must have been visited. A failure that has no error status is
// retracted if a later attempt succeeds.
func matchRetry(t *tree.Tree, nodes []Node, i int32, candidates []int32) {
	n, job := &nodes[i], &t.Spans[i]
	if job.Kind != tree.Consumer || n.Job != 0 || n.Outcome < Error || t.Parent[i] == tree.None {
		return
	}

	for _, j := range candidates {
		s, next := &t.Spans[j], &nodes[j]
		sameHandler := s.Kind == tree.Consumer && s.Service == job.Service && next.Name == n.Name
		sameMessage := t.Parent[j] == t.Parent[i] && next.Message == n.Message
		if !sameHandler || !sameMessage || !follows(t, j, i) {
			continue
		}

		next.Retry = true
		if next.Outcome == OK && !job.Error {
			n.Outcome = OK
			n.Cause = tree.None
		}
		return
	}
}
