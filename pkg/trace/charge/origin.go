package charge

import "github.com/triflow/triflow/pkg/trace/tree"

// origin returns the span that is responsible for the outcome of span i. That is the deepest span of
// a chain with the same outcome, which only a callee that disconnects or hides its error may interrupt. After a
// timeout, it is the span that took the most time.
func (d *Divider) origin(i int32) int32 {
	outcome := d.spans[i].Outcome
	for {
		next := d.lastWait(i, outcome)
		if next == tree.None && outcome == Failed {
			if call := d.failureBehindDisconnect(i); call != tree.None {
				i = call
				continue
			}

			if request := d.lastHiddenFailure(i); request != tree.None && !d.timedOut(i, next) {
				i = request
				continue
			}
		}

		if outcome == Failed && d.timedOut(i, next) {
			return d.slowest(i)
		}
		if next == tree.None {
			return i
		}

		i = next
	}
}

// lastWait returns the last span with the given outcome that span i waited for, or tree.None.
func (d *Divider) lastWait(i int32, outcome Outcome) int32 {
	last := tree.None
	for c := d.links[i].first; c != tree.None; c = d.links[c].next {
		if !d.links[c].awaited || d.spans[c].Outcome != outcome {
			continue
		}
		if last == tree.None || d.tree.Spans[c].End > d.tree.Spans[last].End {
			last = c
		}
	}
	return last
}

// failureBehindDisconnect returns the failed call that was the last action of the callee of span i, or tree.None.
// A server that closes the connection instead of responding records no error in its own span.
func (d *Divider) failureBehindDisconnect(i int32) int32 {
	callee := d.lastWait(i, OK)
	if callee == tree.None || !d.links[callee].abandoned || d.spans[callee].Role != Request {
		return tree.None
	}

	if d.spans[i].Canceled || d.outlasts(callee, i) {
		return tree.None
	}

	failed := d.lastWait(callee, Failed)
	if failed == tree.None || d.spans[failed].Canceled || !d.tree.EndsWithin(failed, callee) {
		return tree.None
	}

	// The callee had handled the error if it continued with another call.
	if other := d.lastWait(callee, OK); other != tree.None && d.tree.Spans[other].End > d.tree.Spans[failed].End {
		return tree.None
	}
	return failed
}

// lastHiddenFailure returns the request that answered the last call of span i with an error in a successful response, or
// tree.None. Proxies between the two report success.
func (d *Divider) lastHiddenFailure(i int32) int32 {
	for i = d.lastWait(i, OK); i != tree.None; i = d.lastWait(i, OK) {
		if failed := d.lastWait(i, Failed); failed != tree.None && d.spans[failed].Hidden {
			return failed
		}
	}
	return tree.None
}

// timedOut reports whether span i failed for lack of time. failed is its last failed wait, or tree.None.
func (d *Divider) timedOut(i, failed int32) bool {
	if failed != tree.None {
		// A caller that gives up has not received the error of its callee, which may fail for that reason.
		if d.spans[i].Role == Wait && d.spans[failed].Role == Request {
			return d.spans[i].Canceled || d.outlasts(failed, i) && !d.failedInTime(failed, i)
		}
		return d.spans[i].Canceled && d.spans[failed].Canceled
	}
	if d.spans[i].Canceled {
		return true
	}

	// The callee did not notice that its caller gave up.
	for c := d.links[i].first; c != tree.None; c = d.links[c].next {
		isCallee := d.links[c].awaited && d.spans[c].Role == Request
		if isCallee && (d.spans[c].Canceled || d.align(i, c).end > d.tree.Spans[i].End) {
			return true
		}
	}
	return false
}

// outlasts reports whether a request ran clearly longer than a call that is long enough to be a timeout. A
// server may end its span shortly after it has responded.
func (d *Divider) outlasts(request, call int32) bool {
	const minTimeoutNanos = 100e6

	waited := d.tree.Duration(call)
	return waited >= minTimeoutNanos && d.tree.Duration(request) > waited+waited/20
}

// failedInTime reports whether the last wait of a request had failed while its caller was still waiting. A busy server
// ends its span long after it has responded with that error.
func (d *Divider) failedInTime(request, call int32) bool {
	failed := d.lastWait(request, Failed)
	if failed == tree.None || d.spans[failed].Canceled {
		return false
	}

	deadline := d.tree.Spans[request].Start + d.tree.Duration(call)

	// The request may have handled the error, and timed out in another call.
	for c := d.links[request].first; c != tree.None; c = d.links[c].next {
		if s := &d.tree.Spans[c]; s.End > deadline && 2*d.tree.Duration(c) > d.tree.Duration(call) {
			return false
		}
	}
	return d.tree.Spans[failed].End <= deadline
}

// slowest returns the span with the largest share among span i and those below it.
func (d *Divider) slowest(i int32) int32 {
	slowest := i
	d.stack = append(d.stack[:0], i)
	for len(d.stack) > 0 {
		if c := d.pop(); d.shares[c].Nanos > d.shares[slowest].Nanos {
			slowest = c
		}
	}
	return slowest
}
