package mechanism

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// suspectBlocked returns the place in which requests wait, if that lies behind the owner. A call has no span until it
// ends, so the ledger charges its time to the last service that the spans reach.
func (a *analysis) suspectBlocked(charged symptom.Observation) suspect {
	// minHangSeconds is the time from which a call may outlast the analysis of its request.
	const minHangSeconds = 1

	if callee := a.delayedDependency(); callee != "" && charged.Kind == symptom.SelfTime && a.lacksCallsTo(callee) {
		return a.blockedCall(charged, call.Step{Caller: a.main.Owner, Callee: callee})
	}

	if a.main.Kind == harm.Unfinished && a.charge.Part == evidence.PartQueue {
		return a.suspectBlockedJobs(charged)
	}

	hangsInOwner := charged.Kind == symptom.SelfTime && a.usage.during.secondsPerCall() >= minHangSeconds && !a.hasUnfinishedRequests()
	if a.Fault.Owner == "" || !hangsInOwner && !a.mayHangInOwner() {
		return suspect{}
	}

	if hangsInOwner {
		fewer, missing := a.unfinishedCallees()
		if len(fewer) == 0 {
			return suspect{}
		}

		// The calls after a blocked one are missing too, and only traces show their order.
		step, isFound := a.Calls.Blocked(a.main.Entry, a.main.Owner, a.main.Window)
		if isFound && step.Caller == a.main.Owner && slices.Contains(fewer, step.Callee) {
			return a.blockedCall(charged, step)
		}

		if len(missing) == 1 {
			return a.blockedCall(charged, call.Step{Caller: a.main.Owner, Callee: missing[0]})
		}
		return suspect{}
	}

	// A service that completes some of its work is not frozen, so a blocked call is the better explanation.
	step, isFound := a.Calls.Blocked(a.main.Entry, a.main.Owner, a.main.Window)
	if !isFound || len(charged.Instances) > 0 {
		return suspect{}
	}
	return a.blockedStep(charged, step)
}

// suspectBlockedJobs returns the call in which the jobs of a running consumer wait, while its other messages back up.
func (a *analysis) suspectBlockedJobs(charged symptom.Observation) suspect {
	// minJobs exceeds those that are in progress by chance when a consumer stops.
	const minJobs = 3

	if a.Fault.Owner == "" || a.showsStop() || len(a.Snapshot.Unfinished(a.main.Owner, a.main.Window.Fault)) < minJobs {
		return suspect{}
	}

	for i := range a.Snapshot.Entries {
		e := &a.Snapshot.Entries[i]
		if e.Entity != a.main.Owner || e.Kind != otlp.KindConsumer {
			continue
		}

		if step, isFound := a.Calls.Blocked(e, e.Entity, a.main.Window); isFound && step.Operation != "" {
			return a.blockedStep(charged, step)
		}
	}
	return suspect{}
}

// blockedStep returns the cause of requests that wait for a call to a service or a dependency.
func (a *analysis) blockedStep(charged symptom.Observation, step call.Step) suspect {
	if step.Operation == "" {
		return a.blockedService(charged, step.Callee)
	}

	s := a.blockedCall(charged, step)
	if s.grade != cleared {
		s.grade = demonstrated
	}

	return s
}

// lacksCallsTo reports whether most harmed requests of the owner have no call to a dependency that each usual one makes.
func (a *analysis) lacksCallsTo(callee string) bool {
	isUsual := slices.ContainsFunc(harm.AllCharges(a.main.Entry), func(c *evidence.Charge) bool {
		isCall := c.Owner == callee && c.Client == a.main.Owner && c.Part != evidence.PartQueue
		return isCall && a.usageOf(c).before.calls >= a.usage.before.calls
	})

	return isUsual && a.Fault.Owner != "" && a.harmedRequestsOmit(callee)
}

// harmedRequestsOmit reports whether most harmed requests of the owner have no call to a callee.
func (a *analysis) harmedRequestsOmit(callee string) bool {
	harmed, lacking := a.calls.Harmed(), 0

	for _, r := range harmed {
		if !r.Calls(callee) {
			lacking++
		}
	}
	return 2*lacking > len(harmed)
}

// unfinishedCallees returns the dependencies without spans to which the requests of the owner lack one of their usual
// calls, and those among them that lack most.
func (a *analysis) unfinishedCallees() (fewer, missing []string) {
	for _, c := range harm.AllCharges(a.main.Entry) {
		if c.Client != a.main.Owner || c.Part != evidence.PartDependency || c.OwnerKind == evidence.Service {
			continue
		}

		u := a.usageOf(c)
		before, during := u.before.calls/a.usage.before.calls, u.during.calls/a.usage.during.calls

		// The mix of the requests to a shared route varies, so the absence must account for most slow requests.
		if absent := (before - during) * a.usage.during.calls; a.main.Kind == harm.Slow && 2*absent < a.main.Harmed {
			continue
		}

		if 2*(before-during) > min(before, 1) {
			fewer = append(fewer, c.Owner)
		}

		if minCallFactor*during < before {
			missing = append(missing, c.Owner)
		}
	}
	return fewer, missing
}

// blockedCall returns the side of a call that keeps it from ending: the statement if others end, the caller if other
// clients are served, and otherwise the callee.
func (a *analysis) blockedCall(charged symptom.Observation, step call.Step) suspect {
	name, client := entity.ServiceName(step.Callee), entity.ServiceName(step.Caller)
	calls := a.compareEdge(step.Caller, step.Callee)

	// Some instrumentation puts a query that waited for a connection into another trace.
	if all := calls.Tally(); 2*all.Harmed >= max(all.Calls, minExpectedCalls) && calls.Mostly(call.Answered) {
		s := a.dependency(step.Callee, charged, symptom.CallLatency, fmt.Sprintf("Requests wait in %s, and its calls to %s are slow.", client, name))
		s.grade = demonstrated
		s.isSlow = true
		s.Check = "Most slow requests have no span for such a call. Check whether {entity} has slow or blocked queries."

		if worst := calls.WorstOperation(); worst != nil {
			s.hotspot = describePart(worst, step.Callee, call.Delays)
		}
		return s
	}

	if stalled, others := calls.Stalled(); stalled != nil {
		s := a.dependency(step.Callee, charged, symptom.CallLatency, fmt.Sprintf("Requests hang in %s, and one of their statements to %s no longer ends.", client, name))
		s.grade = demonstrated
		s.Check = "A query has no span until it ends. Check whether {entity} has a lock on the tables of that statement."
		s.Controls = []string{fmt.Sprintf("%.0f sampled requests have completed other statements to %s since the blocked statement last ended.", others, name)}
		s.hotspot = describeStalled(stalled, step.Callee)

		return s
	}

	otherClients := a.otherClientsWork(step.Callee, step.Caller)
	hasPool := a.kindOf(step.Callee) == evidence.Database && !a.hasBadState(step.Callee)

	idle, busy := a.serverLoad(step.Callee)
	if hasPool && idle != "" {
		return a.waitingClient(charged, step, idle)
	}

	// Blocked queries fill a pool too.
	hasPool = hasPool && busy == ""

	// Other clients also work while a table is locked that only this one uses.
	if hasPool && (otherClients != "" && a.blocksSeveralStatements() || a.showsFullPool(step.Caller, charged.ErrorText)) {
		return a.waitingClient(charged, step, otherClients)
	}

	// A request that has returned its own error has no call in progress, so it waited before that call.
	if a.kindOf(step.Callee) != evidence.Database && (otherClients != "" || a.calls.HaveReturned()) {
		return suspect{}
	}

	s := a.dependency(step.Callee, charged, timedOutCalls, fmt.Sprintf("Requests hang in %s, and their usual calls to %s do not end.", client, name))
	s.Check = "Check whether {entity} answers. " + client + " may also be blocked before it makes the call."
	s.State = busy

	switch {
	case a.hasBadState(step.Callee) || a.stoppedSending(step.Callee):
		s.Observations[len(s.Observations)-1].Kind = symptom.Unanswered
	case hasPool && a.hasOneHarmedClient() && (a.blocksSeveralStatements() || calls.HaveCeased() || a.calls.HaveReturned()):
		// A frozen database and an exhausted pool look alike from one client.
		s.Share = lastReachedShare
		s.Rival = step.Caller
		s.Check = "Check whether {entity} answers another client. If it does, the connection pool of " + client + " is exhausted."
	}
	return s
}

// serverLoad returns a sentence if a database has no statement in progress while calls wait for it, or another if it has
// unusually many. The calls wait in their client in the first case, and in the server in the second.
func (a *analysis) serverLoad(database string) (idle, busy string) {
	// maxIdle counts the query of the exporter and one more. minBlocked is half of a common pool.
	const maxIdle, minBlocked = 2, 5

	// A reading at either end of the fault may precede the first blocked call, or follow the last.
	fault := a.main.Window.Fault
	inner := evidence.Range{Start: fault.Start.Add(baseline.Resolution), End: fault.End.Add(-baseline.Resolution)}

	if a.kindOf(database) != evidence.Database || inner.Duration() <= 0 {
		return "", ""
	}

	describe := func(c evidence.Concurrency) string {
		return fmt.Sprintf("The statements in progress in %s (%s) peaked at %.0f during the fault.", entity.ServiceName(database), c.Series.Name, c.During)
	}

	// Statements pile up before the first of their requests ends.
	onset := a.hangOnset()

	var earlier []evidence.Range

	for _, r := range a.Window.Baseline {
		if r.Start < onset {
			earlier = append(earlier, evidence.Range{Start: r.Start, End: min(r.End, onset)})
		}
	}

	c, isMeasured := a.Snapshot.Concurrency(database, earlier, evidence.Range{Start: onset, End: inner.End})
	if isMeasured && len(earlier) > 0 && c.During >= max(2*c.Before, c.Before+minBlocked) {
		return "", describe(c)
	}

	// By Little's law, this many calls wait at a time. Those that do not end add up.
	waiting := a.main.Harmed
	if a.main.Kind != harm.Missing {
		waiting = a.usage.during.seconds / fault.Duration().Seconds()
	}

	c, isMeasured = a.Snapshot.Concurrency(database, earlier, inner)
	if isMeasured && c.During <= maxIdle && waiting >= minBlocked {
		return describe(c), ""
	}
	return "", ""
}

// blocksSeveralStatements reports whether the harmed operations wait in different calls.
func (a *analysis) blocksSeveralStatements() bool {
	steps := map[call.Step]bool{}

	for _, s := range a.Fault.Shares {
		if step, isFound := a.Calls.Blocked(s.Entry, a.main.Owner, s.Window); isFound {
			steps[step] = true
		}
	}
	return len(steps) > 1
}

// waitingClient returns the caller of a step as a client that gets no connection.
func (a *analysis) waitingClient(charged symptom.Observation, step call.Step, control string) suspect {
	name, client := entity.ServiceName(step.Callee), entity.ServiceName(step.Caller)

	o := charged
	o.Kind = symptom.PoolWait
	o.Entity = step.Caller
	o.Peer = step.Callee
	o.Statement = fmt.Sprintf("Requests wait in %s, and do not make their usual calls to %s.", client, name)

	s := suspect{grade: demonstrated, Located: faulttype.Located{
		Entity: step.Caller, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(step.Caller), o),
		Check: "A query has no span until it ends. Check whether " + name + " has blocked queries of {entity}.",
	}}

	if control != "" {
		s.Controls = []string{control}
	}
	return s
}
