package mechanism

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/rank"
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

// repeatsCalls reports whether successful requests became slow because they make more calls to the owner.
func (a *analysis) repeatsCalls() bool {
	isCall := a.charge.Part != evidence.PartQueue && !a.lacksSpans()
	return a.main.Kind == harm.Slow && isCall && a.hasCostlyCalls() && a.client() != "" && !a.has(a.client(), symptom.Retries)
}

// hasCostlyCalls reports whether requests make more calls, and that accounts for their delay. A profile takes days to
// learn calls that a new version has added, so they count only if they are no slower or would delay requests anyway.
func (a *analysis) hasCostlyCalls() bool {
	u := a.usage
	addedSeconds := (u.during.callsPerRequest() - u.before.callsPerRequest()) * u.before.secondsPerCall()
	isRelevant := addedSeconds >= (baseline.LatencyFactor-1)*a.main.UsualSeconds

	return u.hasMoreCalls() && (isRelevant || !u.hasSlowerCalls())
}

// firstRepeater returns the service nearest to the owner that makes more calls without receiving more.
func (a *analysis) firstRepeater() string {
	path := a.path(a.main.Owner)
	for _, id := range path[1:] {
		receivesMore := slices.ContainsFunc(harm.AllCharges(a.main.Entry), func(c *evidence.Charge) bool {
			return c.Owner == id && c.Part == evidence.PartSelf && a.usageOf(c).hasMoreCalls()
		})
		if !receivesMore {
			return id
		}
	}
	return path[len(path)-1]
}

func (a *analysis) repeatingClient(charged symptom.Observation) rank.Located {
	client := a.firstRepeater()
	o := charged
	o.Kind = symptom.CodePath
	o.Entity = client
	o.Instances = nil
	o.Statement = a.callsStatement()

	// The additional calls use CPU time, which is not a fault of its own.
	var observations []symptom.Observation
	for _, other := range a.evidenceOf(client) {
		if other.Kind != symptom.CPU {
			observations = append(observations, other)
		}
	}

	cause := rank.Located{Entity: client, Kind: evidence.Service, Share: 1, Observations: append(observations, o)}
	if a.changeAtOnset(client) == nil {
		cause.Doubt = "Check the hit ratio of the caches of {entity}, and whether its requests have become larger."
	}
	return cause
}

// retriesOverloadOwner reports whether the retries of a client multiply the load on a service that is slow.
// Retries to an owner that fails at its usual speed only follow from its fault.
func (a *analysis) retriesOverloadOwner() bool {
	// ordinaryAmplification is slightly above the three attempts of common retry policies.
	const ordinaryAmplification = 3.5

	isAmplified := a.usage.during.callsPerRequest() >= ordinaryAmplification*a.usage.before.callsPerRequest()
	isSlow := a.isDelay() || a.has(a.main.Owner, symptom.Latency, symptom.SelfTime)
	return a.charge.OwnerKind == evidence.Service && isAmplified && isSlow && a.has(a.client(), symptom.Retries)
}

func (a *analysis) retryingClient(charged symptom.Observation) rank.Located {
	retries := charged
	retries.Kind = symptom.Retries
	retries.Entity = a.client()
	retries.Peer = a.main.Owner
	retries.Instances = nil
	retries.Statement = a.callsStatement()

	load := retries
	load.Kind = amplification
	return rank.Located{
		Entity: retries.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(retries.Entity), retries, load),
	}
}

func (a *analysis) callsStatement() string {
	return fmt.Sprintf("A request makes %.3g calls from %s to %s instead of %.3g.",
		a.usage.during.callsPerRequest(), entity.ServiceName(a.client()), entity.ServiceName(a.main.Owner), a.usage.before.callsPerRequest())
}

// exhaustsPool reports whether a client waits for connections although its calls are as fast as before.
func (a *analysis) exhaustsPool() bool {
	if a.charge.Part != evidence.PartPool || !a.isDelay() {
		return false
	}

	for _, c := range a.main.Charges {
		if c.Part == evidence.PartDependency && a.usageOf(c).hasSlowerCalls() {
			return false
		}
	}
	return !a.hasBadState(a.main.Owner)
}

func (a *analysis) waitingClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = symptom.PoolWait
	o.Entity = a.charge.Client
	o.Peer = a.charge.Owner
	return rank.Located{Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o)}
}

// followsChangeOfOnlyClient reports whether the calls of one client began to fail with its own change,
// while nothing else shows a fault of the owner.
func (a *analysis) followsChangeOfOnlyClient() bool {
	c := a.charge
	isRefused := a.isFailure() && c.Client != "" && c.Part != evidence.PartTransit
	if !isRefused || a.changeAtOnset(c.Client) == nil || a.changeAtOnset(c.Owner) != nil {
		return false
	}

	return a.hasOneHarmedClient() && !a.hasBadState(c.Owner) && !a.stoppedSending(c.Owner)
}

// beganWithNewClientInstance reports whether the calls of one client began to fail when it started an instance
// without a known change, while nothing else shows a fault of the owner.
func (a *analysis) beganWithNewClientInstance() bool {
	owner := a.charge.Owner
	if a.hasBadState(owner) || a.stoppedSending(owner) || a.changeAtOnset(owner) != nil || !a.hasOneHarmedClient() {
		return false
	}

	for _, c := range a.Snapshot.Changes {
		isNewInstance := c.Entity == a.charge.Client && c.Kind == evidence.Scale && c.Instance != ""
		if isNewInstance && c.Time.Sub(a.Fault.Range.Start).Abs() <= 2*baseline.Resolution {
			return true
		}
	}
	return false
}

// failsRequestsOfNewClient reports whether a service began to fail when its only harmed client was edited, and
// nothing else shows a fault of that service. It must not fail the requests of older instances of the client.
func (a *analysis) failsRequestsOfNewClient() bool {
	owner, client := a.main.Owner, a.client()
	if !a.isOwnFailure() || a.isDelay() || !a.wasEditedAtOnset(client) {
		return false
	}

	edit := a.changeAtOnset(client)
	hasOwnFault := a.wasChangingAtOnset(owner) || a.hasBadState(owner) || a.isWorking() || len(a.harmedInstances(owner)) > 0
	if hasOwnFault || edit.Time.Sub(a.Fault.Range.Start) > baseline.Resolution {
		return false
	}

	for _, s := range a.Fault.Shares {
		if s.Owner == owner && analyze(a.Input, s).client() != client {
			return false
		}
	}
	return !a.harmsOtherVersion(client, edit.Version)
}

func (a *analysis) changedClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = symptom.ErrorOrigin
	o.Entity = a.client()
	o.Instances = nil
	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Check whether other clients can use " + entity.ServiceName(a.charge.Owner) + ", and the requests, address and credentials of {entity}.",
	}
}

// harmsSomeClientInstances reports whether the owner serves the other instances of its only harmed client as usual.
func (a *analysis) harmsSomeClientInstances(charged symptom.Observation) bool {
	isCall := a.charge.Client != "" && a.charge.Part != evidence.PartQueue
	return isCall && len(charged.Instances) == 0 && !a.hasBadState(a.main.Owner) && len(a.harmedInstances(a.charge.Client)) > 0 && a.hasOneHarmedClient()
}

func (a *analysis) hasOneHarmedClient() bool {
	for _, s := range a.Fault.Shares {
		if c := s.LargestCharge(); s.Owner == a.main.Owner && c.Client != "" && c.Client != a.charge.Client {
			return false
		}
	}
	return true
}

func (a *analysis) clientInstances(charged symptom.Observation) rank.Located {
	o := charged
	o.Entity = a.charge.Client
	o.Instances = a.harmedInstances(o.Entity)
	o.Kind = symptom.ErrorOrigin
	if a.isDelay() {
		o.Kind = symptom.Latency
	}

	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Compare the version, node and zone of the harmed instances of {entity} with those that " + entity.ServiceName(a.main.Owner) + " serves as usual.",
	}
}

// starvesClient reports whether calls are delayed because their client lacks the CPU time to send them and
// to read the responses. Their transit time includes that wait.
func (a *analysis) starvesClient() bool {
	c := a.charge
	isTransit := a.isDelay() && c.Part == evidence.PartTransit && !a.isUnanswered()
	if !isTransit || !a.has(c.Client, symptom.CPU) || a.has(c.Owner, symptom.CPU) {
		return false
	}

	for _, s := range a.Fault.Shares {
		isRelevant := s.Owner == c.Owner || a.Fault.Owner == "" && s.Owner != c.Client
		if isRelevant && s.LargestCharge().Client != c.Client {
			return false
		}
	}
	return true
}

func (a *analysis) starvedClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = stalls
	o.Entity = a.charge.Client
	o.Instances = nil
	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Check whether {entity} is throttled, or the network delays its calls.",
	}
}

// stallsClient reports whether a dependency only appears slow because the process of its client is not scheduled.
// That also delays the calls to the client and its own work, but not the other clients of the dependency.
func (a *analysis) stallsClient() bool {
	c := a.charge
	if !a.isDelay() || c.Part != evidence.PartDependency || a.hasBadState(c.Owner) {
		return false
	}

	var isSlowToAnswer, isSlowToWork, servesOthers bool
	for _, other := range harm.AllCharges(a.main.Entry) {
		u := a.usageOf(other)

		switch {
		case other.Owner == c.Client && other.Part == evidence.PartTransit:
			isSlowToAnswer = isSlowToAnswer || u.isGrosslyDelayed()
		case other.Owner == c.Client && other.Part == evidence.PartSelf:
			isSlowToWork = u.isGrosslyDelayed()
		case other.Owner == c.Owner && other.Client != c.Client && u.during.calls > 0:
			if u.isGrosslyDelayed() {
				return false
			}

			servesOthers = true
		}
	}
	return isSlowToAnswer && isSlowToWork && servesOthers
}

func (a *analysis) stalledClient(charged symptom.Observation) rank.Located {
	cause := a.starvedClient(charged)
	cause.Share = 1
	cause.Doubt = "The other clients of " + entity.ServiceName(a.charge.Owner) + " are not delayed. Check whether {entity} is throttled or paused."
	return cause
}
