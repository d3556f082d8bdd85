package rank

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minPoolWait separates waits for a free connection from connections that are refused at once.
	minPoolWait = 20 * time.Millisecond
	// poolFillTime is the time before the first symptom during which a pool may have filled up.
	poolFillTime = 10 * time.Second
	// A connection is held long if it is in use for longHoldFactor times the normal 95th percentile.
	longHoldFactor   = 5
	minLongHolds     = 2
	maxExampleTraces = 3
	// smallPool is the number of concurrent calls that can exhaust a pool.
	smallPool = 4
)

// waitingKinds are the local symptoms that an entity appears to have while it waits for a call that
// has no span yet.
var waitingKinds = []symptom.Kind{
	symptom.CriticalPath, symptom.ErrorOrigin, symptom.OwnErrors, symptom.SelfTime, symptom.CodePath, symptom.Unanswered,
}

// attributePoolWait decides whether n or its dependency is responsible for waits for a connection.
// Calls include that wait, so the dependency appears slow in both cases. It is responsible if it
// holds the connections in long calls, or if its other callers are also affected.
func (a *analysis) attributePoolWait(n *node) {
	wait := n.find(symptom.PoolWait)
	if !wait.present() || wait.Unit != "s" || addedSeconds(&wait.Observation) < minPoolWait.Seconds() || n.has(stalls) {
		return
	}
	peer := a.byID[wait.Peer]
	if peer == nil || peer.Kind == evidence.Service || peer.has(heldConnections) {
		return
	}
	holds := a.longHolds(n, peer)
	switch {
	case len(holds) >= minLongHolds:
		a.addHeldConnections(n, peer, holds)
	case !peer.affectsCallerOtherThan(n) && share(addedSeconds(&wait.Observation), peer.addedSeconds(symptom.CallLatency)) == 1:
		peer.dismiss(impactKinds...)
	}
}

// attributeBlockedCalls finds the databases that have not answered calls of n. It does not need a
// measured wait for a connection, which a pool without a timeout does not report.
func (a *analysis) attributeBlockedCalls(n *node) {
	if !n.has(symptom.SelfTime, symptom.Unanswered, symptom.PoolWait) || n.has(symptom.Silence, stalls) {
		return
	}
	for _, peer := range n.callees {
		if peer.Kind != evidence.Database {
			continue
		}
		blocked := slices.DeleteFunc(a.longHolds(n, peer), func(h hold) bool { return !h.unfinished || h.duration < minHang })
		if len(blocked) >= minLongHolds {
			a.addHeldConnections(n, peer, blocked)
		}
	}
}

// attributeUntracedWait handles pools whose waits have no spans and therefore appear as self time. By
// Little's law, a slow dependency occupies as many connections as the call rate times the delay.
func (n *node) attributeUntracedWait() {
	traffic := n.find(symptom.TrafficUp)
	if traffic == nil || n.has(stalls, symptom.CPU) {
		return
	}
	for _, callee := range n.callees {
		calls := n.sees(callee, symptom.CallLatency)
		if !calls.present() || !callee.has(symptom.CriticalPath) {
			continue
		}
		if delay := addedSeconds(&calls.Observation); delay >= minHang.Seconds() && delay*traffic.Before >= smallPool && n.has(symptom.SelfTime) {
			n.dismiss(waitingKinds...)
			n.dismiss(symptom.Silence) // requests send no spans while they wait
		}
	}
}

func (a *analysis) addHeldConnections(n, peer *node, holds []hold) {
	o := derived(peer, heldConnections, "In %d sampled traces, %s obtained a connection and then waited unusually long for %s.",
		len(holds), n.name(), peer.name())
	o.Score = max(o.Score, n.find(symptom.SelfTime, symptom.Unanswered, symptom.PoolWait).Score)
	for _, h := range holds[:min(len(holds), maxExampleTraces)] {
		o.TraceIDs = append(o.TraceIDs, h.traceID)
	}
	a.addFinding(peer, o)
	n.dismiss(waitingKinds...)
}

// dismiss marks symptoms as absent because they belong to another entity.
func (n *node) dismiss(kinds ...symptom.Kind) {
	for _, f := range n.findings {
		if slices.Contains(kinds, f.Kind) {
			f.Strength = 0
		}
	}
}

// affectsCallerOtherThan reports whether another caller of n sees errors or a comparable delay.
func (n *node) affectsCallerOtherThan(excluded *node) bool {
	affected := func(f *finding) bool {
		return f.present() &&
			(slices.Contains(failureKinds, f.Kind) || share(addedSeconds(&f.Observation), n.addedSeconds(symptom.CallLatency)) == 1)
	}
	return slices.ContainsFunc(n.callers, func(caller *node) bool {
		return caller != excluded && slices.ContainsFunc(caller.calls[n], affected)
	})
}

// hold is the use of a connection by one call.
type hold struct {
	traceID  string
	duration time.Duration
	// unfinished is true if the call has no span because it has not ended.
	unfinished bool
}

// longHolds returns the unusually long uses of connections from n to peer during the fault.
func (a *analysis) longHolds(n, peer *node) []hold {
	fault := evidence.Range{Start: a.window.Fault.Start.Add(-poolFillTime), End: a.window.Fault.End}
	var normal []time.Duration
	var holds []hold
	for i := range a.snapshot.Traces {
		t := &a.snapshot.Traces[i]
		switch h := longestHold(t, n.ID, peer.ID); {
		case h.duration == 0:
		case fault.Contains(t.Start):
			holds = append(holds, h)
		case a.inBaseline(t.Start):
			normal = append(normal, h.duration)
		}
	}
	usual := minPoolWait
	if len(normal) > 0 {
		slices.Sort(normal)
		usual = max(usual, normal[len(normal)*95/100])
	}
	return slices.DeleteFunc(holds, func(h hold) bool { return h.duration <= longHoldFactor*usual })
}

// longestHold returns the longest call from caller to peer, without waits for a connection. If a
// connection was obtained and no call follows, the call is taken to last for the rest of the trace.
func longestHold(t *evidence.Trace, caller, peer string) hold {
	var longest, connected, end time.Duration
	waits := map[int]time.Duration{} // by parent
	failed := false
	for i, s := range slices.Backward(t.Spans) {
		end = max(end, s.Offset+s.Duration)
		switch {
		case s.Entity != caller || s.Peer != peer:
		case s.Connect:
			waits[s.Parent] += s.Duration
			connected, failed = max(connected, s.Offset+s.Duration), failed || s.Failed
		default:
			longest = max(longest, s.Duration-waits[i])
		}
	}
	if connected > 0 && !failed && longest == 0 {
		return hold{traceID: t.ID, duration: end - connected, unfinished: true}
	}
	return hold{traceID: t.ID, duration: longest}
}
