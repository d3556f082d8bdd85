package rank

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minHang is the added time from which requests may have been abandoned by their callers.
	minHang = 500 * time.Millisecond
	// minMissingCalls is the expected number of traces with a call from which none is significant.
	minMissingCalls = 10
	// minPoolWait separates waits for a free connection from connections that are refused at once.
	minPoolWait = 20 * time.Millisecond
	// poolFillTime is the time before the first symptom during which a pool may have filled up.
	poolFillTime = 10 * time.Second
	// smallPool is the number of concurrent calls that can exhaust a pool.
	smallPool = 4
	// A connection is held long if it is in use for longHoldFactor times the usual quantile. A single
	// long call may be chance.
	longHoldFactor, usualQuantile, minLongHolds = 5, 0.95, 2
	// minRejectionGrowth separates new rejections from routine ones, such as lookups of missing keys.
	minRejectionGrowth = 4
	// uncertainShare is the part at each end of a fault that may have normal requests.
	uncertainShare = 0.25
	// maxExampleTraces is the number of traces that a finding links to.
	maxExampleTraces = 3
)

// malformedRequest matches the response codes that report a defect of the caller.
var malformedRequest = regexp.MustCompile(`^(HTTP (400|41[345]|422)|gRPC status (3|11)|invalid request)$`)

// waitingKinds are the local symptoms that an entity appears to have while it waits for a call that
// has no span yet.
var waitingKinds = []symptom.Kind{
	symptom.CriticalPath, symptom.ErrorOrigin, symptom.OwnErrors, symptom.SelfTime, symptom.CodePath, symptom.Unanswered,
}

// attribute decides for each dependency of n which side of the calls is responsible, where spans
// show the symptoms on the other side. Of several dependencies, the one that is called first decides.
func (a *analysis) attribute(n *node) {
	changed := a.changedAtOnset(n)
	hasFailingCallee := slices.ContainsFunc(n.callees, func(callee *node) bool { return callee.has(symptom.ErrorOrigin) })
	if !changed && !hasFailingCallee && !n.has(waitingKinds...) && !n.has(symptom.PoolWait) {
		return
	}
	var all []*calls
	for _, callee := range n.callees {
		all = append(all, a.sampleCalls(n, callee))
	}
	slices.SortStableFunc(all, func(x, y *calls) int { return cmp.Compare(x.offset, y.offset) })

	for _, c := range all {
		callee, isTraced := c.callee, c.callee.Kind == evidence.Service
		isNewAndFailing := !isTraced && c.before.all > 0 && c.before.called == 0 && callee.has(symptom.ErrorOrigin)
		switch holds := c.blockingHolds(); {
		case isNewAndFailing && changed:
			a.blameNewAddress(n, callee)
		case isNewAndFailing:
			callee.doubt = "Check why " + n.name() + " calls {entity}. No sampled trace shows such a call before the fault."
		case !isTraced && len(holds) >= minLongHolds:
			o := derived(callee, heldConnections, "In %d sampled traces, %s obtained a connection and then waited unusually long for %s.",
				len(holds), n.name(), callee.name())
			o.Score = max(o.Score, n.find(symptom.SelfTime, symptom.Unanswered, symptom.PoolWait).Score)
			o.TraceIDs = holds[:min(len(holds), maxExampleTraces)]
			a.addFinding(callee, o)
			n.dismiss(waitingKinds...)
		case !isTraced && c.waitsOnlyForPool():
			callee.dismiss(impactKinds...)
		case c.fillsPool():
			n.dismiss(waitingKinds...)
			n.dismiss(symptom.Silence) // requests send no spans while they wait
		case !isTraced && callee.badState() != nil && (n.hangs() || n.sees(callee, calleeKinds...).present()):
			n.dismiss(waitingKinds...)
		case !isTraced && n.hangs() && c.settled.called == 0 && c.expected() >= minMissingCalls:
			// Calls without a timeout never end, so they have no spans.
			a.addFinding(callee, derived(callee, symptom.Silence,
				"Requests hang in %s, and no call to %s completes in the sampled traces, where about %.0f were expected.",
				n.name(), callee.name(), c.expected()))
			n.dismiss(waitingKinds...)
		case !changed && c.areRejected():
			a.blameRejections(c)
		}
	}
}

// blameNewAddress blames n for calls to a failing address that it had not called before it was changed.
// Its previous callee is idle, not down.
func (a *analysis) blameNewAddress(n, callee *node) {
	origin := callee.find(symptom.ErrorOrigin)
	o := derived(n, symptom.ErrorOrigin, "Calls from %s to %s fail.", n.name(), callee.name())
	o.ErrorText, o.TraceIDs = origin.ErrorText, origin.TraceIDs
	a.addFinding(n, o)
	a.addFinding(n, derived(n, newConfig, "%s began to call the new address %s when it was restarted or changed.", n.name(), callee.name()))
	callee.dismiss(impactKinds...)

	for _, previous := range n.callees {
		previous.dismiss(symptom.Silence)
	}
}

// blameRejections moves errors to the callee. Responses such as HTTP 403 are not failures, so the
// errors appear to begin in the caller.
func (a *analysis) blameRejections(c *calls) {
	origin := c.caller.find(symptom.ErrorOrigin)
	o := derived(c.callee, symptom.ErrorOrigin, "%s rejects a call with %s in %d of %d sampled traces in which %s fails.",
		c.callee.name(), c.during.response, c.during.failedAndRejected, c.during.failed, c.caller.name())
	o.Score = origin.Score
	o.Onset = origin.Onset
	o.TraceIDs = origin.TraceIDs
	o.ErrorText = c.during.response
	a.addFinding(c.callee, o)
	c.callee.doubt = "Check whether the rejected requests are valid, for example whether their credentials have expired."
	c.caller.dismiss(symptom.ErrorOrigin, symptom.OwnErrors, symptom.CodePath)
}

// hangs reports whether requests stay in n for long although it runs and shows no reason of its own.
func (n *node) hangs() bool {
	return n.addedSeconds(symptom.SelfTime) >= minHang.Seconds() &&
		!n.has(symptom.Silence, symptom.CPU, symptom.Memory, symptom.PoolWait, symptom.OwnErrors)
}

// affectsCallerOtherThan reports whether another caller of n sees errors or a comparable delay.
func (n *node) affectsCallerOtherThan(excluded *node) bool {
	affected := func(f *finding) bool {
		return f.present() && (slices.Contains(failureKinds, f.Kind) || share(f.addedSeconds(), n.addedSeconds(symptom.CallLatency)) == 1)
	}
	return slices.ContainsFunc(n.callers, func(caller *node) bool {
		return caller != excluded && slices.ContainsFunc(caller.calls[n], affected)
	})
}

// calls describes the calls from one entity to another in the sampled traces.
type calls struct {
	caller, callee *node
	// settled omits both ends of the fault.
	before, during, settled traceCounts
	// offset is the time from the start of a normal trace to its first call.
	offset time.Duration
	// holds has the unusually long uses of a connection during the fault.
	holds []hold
}

// traceCounts counts the traces in which the callee was called or rejected a call, or the caller failed.
type traceCounts struct {
	all, called, rejected, failed, failedAndRejected int
	// response is one of the rejections.
	response string
}

// hold is the use of a connection by one call.
type hold struct {
	traceID  string
	duration time.Duration
	// unfinished is true if the call has no span because it has not ended.
	unfinished bool
}

func (a *analysis) sampleCalls(caller, callee *node) *calls {
	fault := a.window.Fault
	margin := time.Duration(uncertainShare * float64(fault.Duration()))
	settled := evidence.Range{Start: fault.Start.Add(margin), End: fault.End.Add(-margin)}
	fault.Start = fault.Start.Add(-poolFillTime)
	c := &calls{caller: caller, callee: callee}
	var normal []time.Duration
	for i := range a.snapshot.Traces {
		t := &a.snapshot.Traces[i]
		h := longestHold(t, caller.ID, callee.ID)
		if fault.Contains(t.Start) {
			c.holds = append(c.holds, h)
		}
		if settled.Contains(t.Start) {
			c.count(&c.settled, t)
		}
		if a.window.Fault.Contains(t.Start) {
			c.count(&c.during, t)
		} else if a.window.InBaseline(t.Start) && c.count(&c.before, t) && !fault.Contains(t.Start) {
			normal = append(normal, h.duration)
		}
	}

	usual := minPoolWait
	if len(normal) > 0 {
		slices.Sort(normal)
		usual = max(usual, normal[int(usualQuantile*float64(len(normal)))])
	}

	c.holds = slices.DeleteFunc(c.holds, func(h hold) bool { return h.duration <= longHoldFactor*usual })
	return c
}

// count adds a trace to counts and reports whether it has a call.
func (c *calls) count(counts *traceCounts, t *evidence.Trace) (called bool) {
	var failed bool
	var response string
	for _, s := range t.Spans {
		failed = failed || s.Failed && s.Entity == c.caller.ID
		if s.Peer != c.callee.ID || s.Connect {
			continue
		}
		if !called && counts == &c.before {
			c.offset += (s.Offset - c.offset) / time.Duration(counts.called+1)
		}

		called = true
		if s.Entity == c.caller.ID && s.Error != "" && !s.Failed && !malformedRequest.MatchString(s.Error) {
			response = s.Error
		}
	}
	counts.all++
	if called {
		counts.called++
	}
	if response != "" {
		counts.rejected++
	}
	if failed {
		counts.failed++
	}
	if failed && response != "" {
		counts.failedAndRejected++
		counts.response = response
	}
	return called
}

// expected returns the usual number of traces with a call in the settled part of the fault.
func (c *calls) expected() float64 {
	return float64(c.settled.all*c.before.called) / float64(max(1, c.before.all))
}

// areRejected reports whether most failures of the caller come with a rejection that was rare before.
func (c *calls) areRejected() bool {
	ratio := func(t traceCounts) float64 { return float64(t.rejected) / float64(max(1, t.called)) }
	return c.caller.has(symptom.ErrorOrigin) && 2*c.during.failedAndRejected > c.during.failed &&
		ratio(c.during) > minRejectionGrowth*ratio(c.before)
}

// poolWait returns the added seconds for which the caller waits for a connection to the callee, or 0.
func (c *calls) poolWait() float64 {
	wait := c.caller.find(symptom.PoolWait)
	if !wait.present() || wait.Peer != c.callee.ID || wait.Unit != "s" || wait.addedSeconds() < minPoolWait.Seconds() || c.caller.has(stalls) {
		return 0
	}
	return wait.addedSeconds()
}

// blockingHolds returns the traces in which the callee holds connections for which the caller waits.
// A pool without a timeout reports no wait, so calls to a database that never end count without one.
func (c *calls) blockingHolds() (traceIDs []string) {
	blocked := c.callee.Kind == evidence.Database && !c.caller.has(symptom.Silence, stalls) &&
		c.caller.has(symptom.SelfTime, symptom.Unanswered, symptom.PoolWait)
	for _, h := range c.holds {
		if c.poolWait() > 0 || blocked && h.unfinished && h.duration >= minHang {
			traceIDs = append(traceIDs, h.traceID)
		}
	}
	return traceIDs
}

// waitsOnlyForPool reports whether the callee only appears slow because calls include the wait for a
// connection.
func (c *calls) waitsOnlyForPool() bool {
	return c.poolWait() > 0 && !c.callee.has(heldConnections) && !c.callee.affectsCallerOtherThan(c.caller) &&
		share(c.poolWait(), c.callee.addedSeconds(symptom.CallLatency)) == 1
}

// fillsPool reports whether the self time of the caller is a wait for a connection that has no span.
// By Little's law, a slow callee occupies as many connections as the call rate times the delay.
func (c *calls) fillsPool() bool {
	traffic, latency := c.caller.find(symptom.TrafficUp), c.caller.sees(c.callee, symptom.CallLatency)
	if traffic == nil || !latency.present() || !c.callee.has(symptom.CriticalPath) || c.caller.has(stalls, symptom.CPU) {
		return false
	}

	delay := latency.addedSeconds()
	return c.caller.has(symptom.SelfTime) && delay >= minHang.Seconds() && delay*traffic.Before >= smallPool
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
