package mechanism

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// client returns the service that calls the owner for the main entry, or "".
func (a *analysis) client() string {
	if a.charge.Client != "" {
		return a.charge.Client
	}

	for _, c := range a.main.Charges {
		if c.Part == evidence.PartTransit {
			return c.Client
		}
	}
	return ""
}

// hasOneHarmedClient reports whether all harmed calls to the owner come from one service.
func (a *analysis) hasOneHarmedClient() bool {
	for _, s := range a.Fault.Shares {
		if c := s.LargestCharge(); s.Owner == a.main.Owner && c.Client != "" && c.Client != a.charge.Client {
			return false
		}
	}
	return true
}

// suspectsInCaller returns the parts of the client of the owner: its process, its pool, its timeout, some of its instances,
// its access to the owner, its statements and its change.
func (a *analysis) suspectsInCaller(charged symptom.Observation) []suspect {
	if a.client() == "" || a.charge.Part == evidence.PartQueue {
		return nil
	}

	if a.Fault.Owner == "" || a.hasBadState(a.main.Owner) {
		return []suspect{a.suspectProcess(charged)}
	}

	return []suspect{
		a.suspectProcess(charged), a.suspectPool(charged), a.suspectTimeout(charged), a.suspectInstances(charged),
		a.suspectAccess(charged), a.suspectStatement(charged), a.suspectChange(charged),
	}
}

// caller returns the client as a suspect that has the charged symptom with another kind. A control demonstrates it.
func (a *analysis) caller(charged symptom.Observation, kind symptom.Kind, control string) suspect {
	o := charged
	o.Kind = kind
	o.Entity = a.client()
	o.Instances = nil

	if slices.Contains([]symptom.Kind{symptom.PoolWait, symptom.ErrorOrigin, blockedCalls, failedStatement}, kind) {
		o.Peer = a.charge.Owner
	}

	s := suspect{grade: indicated}
	s.Located = faulttype.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o), Charge: a.describeShareOfCalls(),
	}

	if control != "" {
		s.grade = demonstrated
		s.Controls = []string{control}
	}
	return s
}

// suspectProcess returns a client that lacks the CPU time to send its calls and to read the responses.
func (a *analysis) suspectProcess(charged symptom.Observation) suspect {
	c := a.charge

	var s suspect

	switch {
	case !a.isDelay() || c.Client == "":
		return suspect{}
	case c.Part == evidence.PartDependency && !a.hasBadState(c.Owner) && a.isStalled(c.Client):
		s = a.caller(charged, faulttype.Stalls, a.otherClientsWork(c.Owner, c.Client))
		s.Share = 1

		// A client that waits for a slow dependency also lets its requests queue.
		if s.grade != demonstrated {
			s.grade = possible
		}
	case c.Part == evidence.PartTransit && a.isStarved(c.Client):
		s = a.caller(charged, faulttype.Stalls, "")
	}

	s.Check = "Check whether {entity} is throttled or paused, or the network delays its calls."
	s.RivalCheck = "Check whether " + entity.ServiceName(c.Client) + " is throttled."

	return s
}

// isStarved reports whether a client is short of CPU while the owner is not, and makes all delayed calls.
func (a *analysis) isStarved(client string) bool {
	if a.isUnanswered() || !a.has(client, symptom.CPU) || a.has(a.charge.Owner, symptom.CPU) {
		return false
	}

	for _, s := range a.Fault.Shares {
		isRelevant := s.Owner == a.charge.Owner || a.Fault.Owner == "" && s.Owner != client
		if isRelevant && s.LargestCharge().Client != client {
			return false
		}
	}
	return true
}

// isStalled reports whether the calls to a service and its own work are both much slower, as when it is not scheduled.
func (a *analysis) isStalled(service string) bool {
	var isSlowToAnswer, isSlowToWork bool

	for _, c := range harm.AllCharges(a.main.Entry) {
		if c.Owner == service && a.usageOf(c).isGrosslyDelayed() {
			isSlowToAnswer = isSlowToAnswer || c.Part == evidence.PartTransit
			isSlowToWork = isSlowToWork || c.Part == evidence.PartSelf
		}
	}
	return isSlowToAnswer && isSlowToWork
}

// suspectPool returns a client that waits for connections. Slow calls fill a pool too, so any that the owner answers
// slowly or that stall contradict it.
func (a *analysis) suspectPool(charged symptom.Observation) suspect {
	c := a.charge
	if !a.isDelay() || c.OwnerKind == evidence.Service && c.Part != evidence.PartPool || a.holdsConnections(c.Owner, c.Client) {
		return suspect{}
	}

	idle, _ := a.serverLoad(c.Owner)
	otherClients := a.otherClientsWork(c.Owner, c.Client)

	var s suspect

	switch {
	case c.Part == evidence.PartPool:
		s = a.caller(charged, symptom.PoolWait, cmp.Or(otherClients, idle))
		s.grade = demonstrated
		s.isSlow = true
	case idle != "" && a.hasOneHarmedClient() && !a.showsFullPool(c.Client, charged.ErrorText):
		// A network that drops the calls also leaves the server idle.
		s = a.caller(charged, symptom.PoolWait, idle)
		s.Rival = c.Owner
	case a.showsFullPool(c.Client, charged.ErrorText) && a.hasOneHarmedClient() && a.calls.ByOperation() == nil:
		// The spans of the calls include the wait.
		s = a.caller(charged, symptom.PoolWait, cmp.Or(otherClients, idle))
	}

	s.Check = "Check whether other clients can use " + entity.ServiceName(c.Owner) + ", and whether it has blocked queries."
	s.RivalCheck = "Check whether the connection pool of " + entity.ServiceName(c.Client) + " is exhausted."

	return s
}

// holdsConnections reports whether the calls of a client to a callee keep their connections for much longer than before.
func (a *analysis) holdsConnections(callee, client string) bool {
	if stalled, _ := a.compareEdge(client, callee).Stalled(); stalled != nil {
		return true
	}

	if _, busy := a.serverLoad(callee); busy != "" {
		return true
	}

	if a.charge.Part != evidence.PartPool {
		return a.calls.Mostly(call.Answered, call.Failed)
	}

	for _, c := range a.main.Charges {
		if c.Part == evidence.PartDependency && a.usageOf(c).hasSlowerCalls() {
			return true
		}
	}
	return false
}

// compareEdge compares the durations of the sampled calls from a client to a callee.
func (a *analysis) compareEdge(client, callee string) *call.Comparison {
	return call.Compare(a.Calls.To(callee), call.Criteria{Window: a.main.Window, Harm: call.Delays, Keep: call.From(client)})
}

// compareEdgeFailures compares the endings of the sampled calls from a client to a callee.
func (a *analysis) compareEdgeFailures(client, callee string) *call.Comparison {
	return call.Compare(a.Calls.To(callee), call.Criteria{Window: a.main.Window, Harm: call.Failures, Keep: call.From(client)})
}

// showsFullPool reports whether a metric or a log of a client, or the error of its calls, shows a wait for connections.
func (a *analysis) showsFullPool(client, errorText string) bool {
	for _, o := range a.evidenceOf(client) {
		if o.Strength >= present && (o.Kind == symptom.PoolWait || a.isErrorOf(poolTimeout, o.ErrorText)) {
			return true
		}
	}
	return a.isErrorOf(poolTimeout, errorText)
}

// suspectTimeout returns a service on the path to the owner that gives up although its callee is as fast as before. The
// ledger charges such a request to the owner that took the most time, which may be far behind that callee.
func (a *analysis) suspectTimeout(charged symptom.Observation) suspect {
	const minCalls = 5

	if !a.isFailure() || a.isDelay() {
		return suspect{}
	}

	path := a.path(a.main.Owner)

	for i, client := range path[1:] {
		callee := path[i]

		calls := a.calls.From(client)
		if i > 0 {
			calls = a.compareEdgeFailures(client, callee)
		}

		timedOut := calls.TimedOutAtUsualSpeed()
		if timedOut < minCalls || 2*timedOut <= len(a.calls.Harmed()) {
			continue
		}

		name := entity.ServiceName(callee)

		o := charged
		o.Kind = shortTimeout
		o.Entity = client
		o.Peer = callee
		o.Instances = nil
		o.ErrorText = calls.Example().Error
		o.Statement = fmt.Sprintf("%s gives up before %s answers.", entity.ServiceName(client), name)

		return suspect{grade: demonstrated, Located: faulttype.Located{
			Entity: client, Kind: evidence.Service, Share: 1, Observations: append(a.evidenceOf(client), o), Charge: a.describeShareOfCalls(),
			Controls: []string{fmt.Sprintf("%s handled %d sampled calls that timed out in its usual time.", name, timedOut)},
		}}
	}
	return suspect{}
}

// suspectInstances returns some instances of the client, if the owner serves its other instances as usual. Those of
// another cluster may call another server under the same name.
func (a *analysis) suspectInstances(charged symptom.Observation) suspect {
	if a.charge.Client == "" || len(charged.Instances) > 0 || !a.hasOneHarmedClient() {
		return suspect{}
	}

	// The instances that hold the connections of a full server are no control for those that it refuses.
	if a.isErrorOf(connectionLimit, charged.ErrorText) {
		return suspect{}
	}

	instances, _ := a.harmedInstances(a.charge.Client)
	if cluster, _ := a.harmedCluster(); len(instances) == 0 || cluster != "" {
		return suspect{}
	}
	return a.callerInstances(charged)
}

func (a *analysis) callerInstances(charged symptom.Observation) suspect {
	instances, control := a.harmedInstances(a.charge.Client)

	kind := symptom.ErrorOrigin
	if a.isDelay() {
		kind = symptom.Latency
	}

	s := a.caller(charged, kind, control)
	s.Observations[len(s.Observations)-1].Instances = instances
	s.Check = "Compare the version, node and zone of the harmed instances of {entity} with those that " + entity.ServiceName(a.main.Owner) + " serves as usual."

	return s
}

// suspectAccess returns a client whose calls are refused, while the owner serves its other clients.
func (a *analysis) suspectAccess(charged symptom.Observation) suspect {
	c := a.charge

	// The account of a database belongs to its client, whereas the provider of an API manages its keys.
	isDenied := c.OwnerKind == evidence.Database && a.calls.Mostly(call.Denied)
	if c.Client == "" || !a.calls.Mostly(call.Refused) && !isDenied || len(charged.Instances) > 0 {
		return suspect{}
	}

	// A part of the calls is refused while one instance of the owner is down, or while it has reached a limit.
	if all := a.compareEdgeFailures(c.Client, c.Owner).Tally(); 2*all.Harmed < all.Calls || a.changeAtOnset(c.Owner) != nil {
		return suspect{}
	}

	control := a.otherClientsWork(c.Owner, c.Client)
	if cluster, _ := a.harmedCluster(); control == "" || cluster != "" {
		return suspect{}
	}
	return a.caller(charged, blockedCalls, control)
}

// suspectStatement returns a client whose statement the database refuses, although that is running.
func (a *analysis) suspectStatement(charged symptom.Observation) suspect {
	example := a.calls.Example()
	if example == nil || example.Kind != call.Statement || !a.answersWithError(charged) {
		return suspect{}
	}

	control := a.otherOperationsWork()

	s := a.caller(charged, failedStatement, control)
	if control == "" && !symptom.IsSchemaError(charged.ErrorText) {
		if !a.hasOneHarmedClient() {
			return suspect{}
		}

		s.grade = possible
	}

	s.Check = "Check whether other statements to " + entity.ServiceName(a.charge.Owner) + " work, and which side was changed."
	s.RivalCheck = "Check whether the statements of " + entity.ServiceName(a.client()) + " match the schema."

	return s
}

// suspectChange returns the only harmed client, if the failures began with its change.
func (a *analysis) suspectChange(charged symptom.Observation) suspect {
	client, owner := a.client(), a.main.Owner
	if !a.isFailure() || a.charge.Part == evidence.PartTransit || !a.hasOneHarmedClient() {
		return suspect{}
	}

	// The restarts of a client that exits follow from its failures.
	for _, share := range a.Fault.Shares {
		if share.Stopped == client && !a.wasEditedAtOnset(client) {
			return suspect{}
		}
	}

	s := a.caller(charged, symptom.ErrorOrigin, "")
	s.Check = "Check whether other clients can use " + entity.ServiceName(owner) + ", and the requests, address and credentials of {entity}."

	switch change := a.changeAtOnset(client); {
	case a.charge.Client != "" && change != nil && !a.harmsOtherVersion(change), a.failsRequestsOfNewClient():
		s.RivalCheck = "The failures began when " + entity.ServiceName(client) + " was changed. Check its requests, address and credentials."

		if a.workedAfter(change, charged.ErrorText) {
			s.grade = possible
		}
	case a.isOwnFailure() && a.wasChangingAtOnset(client) && a.changeAtOnset(owner) == nil:
		s.grade = possible
		s.RivalCheck = "The errors began when " + entity.ServiceName(client) + " was changed. Check whether its requests to {entity} have changed."
	case charged.Kind == symptom.Unanswered && a.beganWithNewInstanceOf(client):
		s.grade = possible
		s.isAlike = true
		s.RivalCheck = "The failures began with a new instance of " + entity.ServiceName(client) +
			", which may have read another address, as from a Secret. Check that before you restart {entity}."
	case charged.Kind == symptom.Unanswered && a.answersScrapes(owner):
		s.grade = possible
		s.RivalCheck = "{entity} still answers scrapes. Check the address that " + entity.ServiceName(client) + " uses, and any proxy between them."
	default:
		return suspect{}
	}
	return s
}

// workedAfter reports whether the instances that a change of a client started had more successful calls before the first
// failure than chance explains. That clears only of the errors of a server, because a client needs time to exhaust a limit.
func (a *analysis) workedAfter(c *evidence.Change, errorText string) bool {
	const maxChance, maxShare = 0.001, 0.8

	harmed := a.calls.Harmed()
	if len(harmed) == 0 || !symptom.HasHTTPStatus(errorText) && !symptom.IsFailedConnection(errorText) {
		return false
	}

	first := harmed[0]

	var successes float64

	for _, r := range a.Calls.To(a.main.Owner) {
		hasChange := r.Caller.Entity == c.Entity && r.Caller.Seen.Start.Sub(c.Time) >= -baseline.Resolution
		isSameCall := r.Caller.ID == first.Caller.ID && r.Operation == first.Operation

		if hasChange && isSameCall && r.Start < first.Start && r.Ending == call.Answered {
			successes++
		}
	}

	all := a.calls.From(c.Entity).Tally()
	share := min(float64(all.Harmed)/float64(max(1, all.Calls)), maxShare)

	return math.Pow(1-share, successes) < maxChance
}

// wasScaledDownAtOnset reports whether the harm began as an edit removed replicas of a service. An autoscaler does
// that all the time.
func (a *analysis) wasScaledDownAtOnset(id string) bool {
	onset := evidence.Range{Start: a.Fault.Range.Start.Add(-baseline.WarmUp), End: a.Fault.Range.Start.Add(baseline.Resolution)}

	return slices.ContainsFunc(a.Snapshot.Edits, func(e evidence.Edit) bool {
		return e.Entity == id && onset.Contains(e.At()) && e.RemovesReplicas() && e.Controller.Kind == ""
	})
}

// beganWithNewInstanceOf reports whether the harm began when a client started an instance without a known change, while
// nothing else shows a fault of the owner.
func (a *analysis) beganWithNewInstanceOf(client string) bool {
	if a.showsStop() || a.changeAtOnset(a.charge.Owner) != nil {
		return false
	}

	return slices.ContainsFunc(a.Snapshot.Changes, func(c evidence.Change) bool {
		isNewInstance := c.Entity == client && c.Kind == evidence.Scale && c.Instance != ""
		return isNewInstance && c.Time.Sub(a.Fault.Range.Start).Abs() <= 2*baseline.Resolution
	})
}

// failsRequestsOfNewClient reports whether a service began to fail when its only harmed client was edited, and
// nothing else shows a fault of that service. It must not fail the requests of older instances of the client.
func (a *analysis) failsRequestsOfNewClient() bool {
	owner, client := a.main.Owner, a.client()
	if !a.isOwnFailure() || a.isDelay() || !a.wasEditedAtOnset(client) {
		return false
	}

	edit := a.changeAtOnset(client)
	instances, _ := a.harmedInstances(owner)

	hasOwnFault := a.wasChangingAtOnset(owner) || a.wasScaledDownAtOnset(owner) || a.isWorking() || len(instances) > 0
	if hasOwnFault || edit.Time.Sub(a.Fault.Range.Start) > baseline.Resolution {
		return false
	}

	for _, s := range a.Fault.Shares {
		if s.Owner == owner && analyze(a.Input, s).client() != client {
			return false
		}
	}

	return !a.harmsOtherVersion(edit)
}

// harmsOtherVersion reports whether calls also fail in another version of the owner or its client than the one that a
// change deployed. Their share falls as the rollout proceeds, so several failures to connect suffice too.
func (a *analysis) harmsOtherVersion(c *evidence.Change) bool {
	const minRefused = 5

	var harmed, others, refused float64

	for _, r := range a.calls.Harmed() {
		party := r.Caller
		if c.Entity == a.main.Owner {
			party = r.Callee
		}

		if party.Entity != c.Entity {
			continue
		}

		harmed++

		if party.Version == "" || c.Version == "" || party.Version == c.Version {
			continue
		}

		others++

		if symptom.IsFailedConnection(r.Error) {
			refused++
		}
	}
	return others > almostNone*harmed || refused >= minRefused
}
