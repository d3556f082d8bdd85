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
)

// attributePoolWait decides whether n or its dependency is responsible for waits for a connection.
// Calls include that wait, so the dependency appears slow in both cases. It is responsible if it
// holds the connections in long calls, or if its other callers are also affected.
func (a *analysis) attributePoolWait(n *node) {
	wait := n.find(symptom.PoolWait)
	if !wait.present() || a.byID[wait.Peer] == nil || wait.Unit != "s" || addedSeconds(&wait.Observation) < minPoolWait.Seconds() {
		return
	}
	peer := a.byID[wait.Peer]
	traces, measured := a.longHolds(n, peer)
	switch {
	case !measured || n.has(symptom.CPU) && n.has(symptom.SelfTime):
		// A stalled process also holds its connections for longer.
	case len(traces) >= minLongHolds:
		o := derived(peer, heldConnections, "In %d sampled traces, %s obtained a connection and then waited unusually long for %s.", len(traces), n.name(), peer.name())
		o.Score, o.TraceIDs = wait.Score, traces[:min(len(traces), maxExampleTraces)]
		a.addFinding(peer, o)
		n.dismiss(symptom.CriticalPath, symptom.ErrorOrigin, symptom.OwnErrors, symptom.SelfTime, symptom.CodePath)
	case !peer.affectsCallerOtherThan(n) && share(addedSeconds(&wait.Observation), peer.addedSeconds(symptom.CallLatency)) == 1:
		peer.dismiss(impactKinds...)
	}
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
	affected := func(o *symptom.Observation) bool {
		return o.Strength >= presentStrength &&
			(slices.Contains(failureKinds, o.Kind) || share(addedSeconds(o), n.addedSeconds(symptom.CallLatency)) == 1)
	}
	return slices.ContainsFunc(n.callers, func(caller *node) bool {
		return caller != excluded && slices.ContainsFunc(caller.calls[n], affected)
	})
}

// longHolds returns the IDs of the traces in which n held a connection to peer unusually long during
// the fault. measured is false if the baseline has no connections.
func (a *analysis) longHolds(n, peer *node) (ids []string, measured bool) {
	fault := evidence.Range{Start: a.window.Fault.Start.Add(-poolFillTime), End: a.window.Fault.End}
	var normal []time.Duration
	for i := range a.snapshot.Traces {
		t := &a.snapshot.Traces[i]
		if fault.Contains(t.Start) || !slices.ContainsFunc(a.window.Baseline, func(r evidence.Range) bool { return r.Contains(t.Start) }) {
			continue
		}
		if hold := longestHold(t, n.ID, peer.ID); hold > 0 {
			normal = append(normal, hold)
		}
	}
	if len(normal) == 0 {
		return nil, false
	}
	slices.Sort(normal)
	limit := longHoldFactor * max(normal[len(normal)*95/100], minPoolWait)
	for i := range a.snapshot.Traces {
		if t := &a.snapshot.Traces[i]; fault.Contains(t.Start) && longestHold(t, n.ID, peer.ID) > limit {
			ids = append(ids, t.ID)
		}
	}
	return ids, true
}

// longestHold returns the duration of the longest call from caller to peer, without waits for a
// connection. A blocked call has no span until it ends. If a connection was obtained and no call
// follows, the rest of the trace is therefore taken as its duration.
func longestHold(t *evidence.Trace, caller, peer string) time.Duration {
	var longest, connected, end time.Duration
	waits := map[int]time.Duration{} // by parent
	for i, s := range slices.Backward(t.Spans) {
		end = max(end, s.Offset+s.Duration)
		switch {
		case s.Entity != caller || s.Peer != peer:
		case s.Connect:
			waits[s.Parent] += s.Duration
			if !s.Failed {
				connected = max(connected, s.Offset+s.Duration)
			}
		default:
			longest = max(longest, s.Duration-waits[i])
		}
	}
	if connected > 0 && longest == 0 {
		return end - connected
	}
	return longest
}
