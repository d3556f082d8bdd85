package mechanism

import (
	"cmp"
	"fmt"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// suspectOwner returns the owner of the charge. It is cleared only if the fault has several owners.
func (a *analysis) suspectOwner(charged symptom.Observation) suspect {
	if a.Fault.Owner == "" {
		return suspect{}
	}

	s := suspect{Located: a.owner(charged), grade: possible, isCharged: true, isSlow: a.isDelay() && !a.isUnanswered()}

	isWorking := charged.Kind == symptom.SelfTime && a.isWorking()
	if isWorking || a.hasBadState(s.Entity) || a.stoppedSending(s.Entity) || a.changeAtOnset(s.Entity) != nil {
		s.grade = indicated
	}
	return s
}

// owner returns the owner as the cause, with its symptoms and its controls.
func (a *analysis) owner(charged symptom.Observation) faulttype.Located {
	c := a.charge
	cause := faulttype.Located{Entity: c.Owner, Kind: c.OwnerKind, Share: a.share(), Observations: append(a.evidenceOf(c.Owner), charged)}

	cause.Observations = append(cause.Observations, a.symptomsOfCalls(charged)...)
	cause.Cluster, cause.Controls = a.controlsOfOwner()

	if charged.Kind == symptom.Unanswered && a.Calls.Senders().FailsScrapes(c.Owner, a.Fault.Range) {
		cause.State = "The scrapes of " + entity.ServiceName(c.Owner) + " fail."
	}

	// The instances of another cluster also have other dependencies.
	if cause.Cluster != "" && a.failsWithoutReason() {
		cause.Rival = entity.Unidentified(c.Owner, "")
	}

	if _, busy := a.serverLoad(c.Owner); busy != "" && a.isDelay() {
		cause.State = busy
	}

	if refusal := cmp.Or(a.otherClientRefused(), a.severalClientsRefused()); refusal != "" {
		cause.State = refusal
	}

	if cause.Check = a.missingSpans(charged); cause.Check == "" {
		cause.Charge = a.describeShare()
	}

	switch {
	case a.main.Kind == harm.Degraded:
		cause.Advice = "The requests report success. Check whether users see the errors of {entity}, or which work is lost."
	case charged.Kind == symptom.SelfTime && !a.isWorking() && a.measures(c.Owner, symptom.CPU):
		cause.Advice = "The CPU usage of {entity} did not rise, so it waits for something that is not traced. Instrument its clients, pools and locks."
	case a.isFailure() && a.succeedsLate(charged):
		cause.Advice = "Requests time out before {entity} answers. Check whether it is paused, locked or overloaded."
	}
	return cause
}

// controlsOfOwner returns the calls that work although a fault of the callers would harm them too. It also returns the
// cluster to which they confine the fault, if any.
func (a *analysis) controlsOfOwner() (cluster string, controls []string) {
	cluster, otherClusters := a.harmedCluster()
	_, otherInstances := a.harmedInstances(a.charge.Owner)

	// With a single client, these would also work if its pool were exhausted.
	var otherCallees string
	if a.charge.Client != "" && (a.leftClient() || !a.hasOneHarmedClient()) && !a.hasUntestedStore() {
		otherCallees = a.otherCalleesWork(a.charge.Client, a.charge.Owner)
	}

	// An operation also fails or waits alone if it needs a dependency that is not traced.
	var otherOperations string
	if a.charge.Part != evidence.PartSelf {
		otherOperations = a.otherOperationsWork()
	}

	// An owner that serves other clients is running, so it refuses the credentials or the new connections of this one.
	var otherClients string
	if example := a.calls.Example(); a.calls.Mostly(call.Denied) || example != nil && a.isErrorOf(connectionLimit, example.Error) {
		otherClients = a.otherClientsWork(a.charge.Owner, a.client())
	}

	for _, control := range []string{otherClusters, otherInstances, otherOperations, otherClients, otherCallees} {
		if control != "" {
			controls = append(controls, control)
		}
	}
	return cluster, controls
}

// symptomsOfCalls returns what the endings of the calls add to the symptom of the charge.
func (a *analysis) symptomsOfCalls(charged symptom.Observation) (symptoms []symptom.Observation) {
	c := a.charge
	name := entity.ServiceName(c.Owner)

	if a.answersWithError(charged) {
		answered := charged
		answered.Kind = failedCalls
		answered.Statement = name + " is running, and answers the calls with an error."

		if symptom.IsUnprocessed(charged.ErrorText) && a.calls.ByOperation() == nil {
			answered.Statement = name + " or its gateway answers the calls with an error."
		}

		if c.OwnerKind == evidence.External && a.calls.Mostly(call.Denied) {
			answered.Kind = accessErrors
			answered.Statement = name + " is running, and refuses the credentials of " + entity.ServiceName(c.Client) + "."
		}

		symptoms = append(symptoms, answered)
	}

	// Some clients have no span for a failed login.
	if charged.Kind == symptom.ErrorOrigin && a.isOwnFailure() && symptom.IsDenied(charged.ErrorText) {
		denied := charged
		denied.Kind = deniedAccess
		denied.Statement = "The errors of " + name + " report a refused login or permission."
		symptoms = append(symptoms, denied)
	}

	if charged.Kind == symptom.CallLatency && c.Part == evidence.PartPool {
		symptoms = append(symptoms, a.observation(faulttype.HeldConnections, c.Owner, "Its calls hold their connections for longer."))
	}

	// A dependency that answers some calls has not stopped. Nor need a database have, because a lock can block all of them.
	mayBeRunning := c.OwnerKind == evidence.Database || a.calls.AnsweredShare() > almostNone
	timesOut := a.calls.Mostly(call.TimedOut) && mayBeRunning
	failsSlowly := a.calls.Mostly(call.Failed) && !symptom.IsUnprocessed(charged.ErrorText)

	waitsInVain := c.OwnerKind != evidence.Service && a.isDelay() && (timesOut || failsSlowly) && !a.showsStop() && a.otherClientRefused() == ""

	if waitsInVain {
		symptoms = append(symptoms, a.observation(timedOutCalls, c.Owner, fmt.Sprintf("The calls from %s to %s wait, and then fail.", entity.ServiceName(c.Client), name)))
	}

	if a.isFailure() && c.Client != "" && !a.succeedsLate(charged) && !waitsInVain {
		edge := charged
		edge.Kind = symptom.CallErrors
		edge.Entity = c.Client
		edge.Peer = c.Owner
		edge.During = a.main.Harmed / a.main.Requests
		symptoms = append(symptoms, edge)
	}

	if dependency := a.delayedDependency(); dependency != "" && charged.Kind != symptom.CallLatency {
		statement := fmt.Sprintf("The calls from %s to %s became slower at the same time.", name, entity.ServiceName(dependency))
		symptoms = append(symptoms, a.observation(faulttype.Stalls, c.Owner, statement))
	}
	return symptoms
}

// succeedsLate reports whether the calls to a dependency succeed after their request has timed out. They are then slow,
// and have not failed.
func (a *analysis) succeedsLate(charged symptom.Observation) bool {
	if !a.isDelay() || a.charge.OwnerKind == evidence.Service || a.example() == nil {
		return false
	}
	return charged.ErrorText == "" || a.calls.Mostly(call.Answered)
}

// answersWithError reports whether a dependency without spans fails calls with an error that neither shows
// an outage nor is in the knowledge base.
func (a *analysis) answersWithError(charged symptom.Observation) bool {
	isFailedCall := charged.Kind == symptom.ErrorOrigin && a.charge.OwnerKind != evidence.Service && a.isFailure()
	if !isFailedCall || charged.ErrorText == "" || a.hasBadState(a.charge.Owner) {
		return false
	}

	// A status such as 503 shows that an API is reachable, and so do its other routes.
	isReachable := symptom.HasHTTPStatus(charged.ErrorText) || a.calls.ByOperation() != nil
	isResponse := a.charge.OwnerKind == evidence.External && a.calls.Mostly(call.Failed) && isReachable

	if symptom.IsUnprocessed(charged.ErrorText) && !isResponse {
		return false
	}

	for _, s := range a.Knowledge.Symptoms {
		if s.Text != nil && s.Text.MatchString(charged.ErrorText) {
			return false
		}
	}
	return true
}

// delayedDependency returns an owner whose calls from the main owner are part of the fault, or "".
func (a *analysis) delayedDependency() string {
	for _, s := range a.Fault.Shares {
		if s.Kind == harm.Slow && s.Owner != a.main.Owner && s.LargestCharge().Client == a.main.Owner && s.LargestCharge().Part != evidence.PartQueue {
			return s.Owner
		}
	}
	return ""
}

// leftClient reports whether the harmed calls were refused, or answered with an error of a dependency. Others may only
// wait for the pool of their client, and the error of a service without spans may be that of a proxy.
func (a *analysis) leftClient() bool {
	isAnswered := a.charge.OwnerKind != evidence.Service && !a.isDelay() && a.calls.Mostly(call.Failed)
	return isAnswered || a.calls.Mostly(call.Refused)
}
