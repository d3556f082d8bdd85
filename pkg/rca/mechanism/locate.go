package mechanism

import (
	"cmp"
	"fmt"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that the knowledge base defines.
const (
	stalls          symptom.Kind = "stalls"
	heldConnections symptom.Kind = "held_connections"
	amplification   symptom.Kind = "amplification"
	dnsErrors       symptom.Kind = "dns_errors"
	accessErrors    symptom.Kind = "access_errors"
	oneNode         symptom.Kind = "one_node"
	failedCalls     symptom.Kind = "failed_calls"
)

// locate returns the entity whose fault gives the owner its charge, which is usually the owner.
func (a *analysis) locate(charged symptom.Observation) rank.Located {
	switch {
	case a.Fault.Owner == "" && a.isLookupError(charged.ErrorText):
		return a.resolver(charged)
	case a.Fault.Owner != "" && a.respondsWithoutSpans:
		return a.ownerWithoutSpans(charged)
	case a.Fault.Owner != "" && a.hangsAtProxy():
		return a.hangingBackend(charged)
	case a.retriesOverloadOwner():
		return a.retryingClient(charged)
	case a.repeatsCalls():
		return a.repeatingClient(charged)
	case len(a.confinedToOneHost()) > 1:
		return a.faultyHost(charged)
	case a.starvesClient():
		return a.starvedClient(charged)
	case a.stallsClient():
		return a.stalledClient(charged)
	case a.Fault.Owner == "":
		return a.untracedCause(a.Fault.Owners(), charged)
	case a.exhaustsPool():
		return a.waitingClient(charged)
	case a.followsChangeOfOnlyClient():
		return a.changedClient(charged)
	case a.harmsSomeClientInstances(charged):
		return a.clientInstances(charged)
	}

	if text := a.connectionError(charged); text != "" {
		return a.unreachableDependency(charged, text)
	}
	if call := a.rejectedCall(); call != nil && a.changeAtOnset(a.main.Owner) == nil {
		return a.rejectingCallee(charged, call)
	}
	if a.failsRequestsOfNewClient() {
		return a.changedClient(charged)
	}

	cause := a.owner(charged)
	if charged.Kind != symptom.SelfTime || a.isWorking() {
		return cause
	}

	if missing := a.unfinishedCallees(); len(missing) == 1 {
		return a.hangingDependency(charged, missing[0])
	}

	if untraced := a.untracedCause([]string{a.main.Owner}, charged); untraced.Entity != "" {
		return untraced
	}

	if a.measures(a.main.Owner, symptom.CPU) {
		cause.Doubt = "The CPU usage of {entity} did not rise, so it waits for something that is not traced. Instrument its clients, pools and locks."
	}
	return cause
}

// owner returns the owner as the cause.
func (a *analysis) owner(charged symptom.Observation) rank.Located {
	c := a.charge
	cause := rank.Located{Entity: c.Owner, Kind: c.OwnerKind, Share: a.share(), Observations: append(a.evidenceOf(c.Owner), charged)}

	switch {
	case a.Fault.FaultyDependency != "":
		cause.Doubt = "Check whether this follows from the fault of " + entity.ServiceName(a.Fault.FaultyDependency) + ", on which {entity} depends."
		cause.OtherSuspect = a.Fault.FaultyDependency
	case charged.Kind == symptom.Lag && a.main.Kind == harm.Unfinished:
		cause.Doubt = "Check whether {entity} has stopped consuming, or only its spans are missing."
	case a.main.Kind == harm.Degraded && a.isErrorOf(accessErrors, charged.ErrorText):
		cause.Doubt = "The requests report success. Check which work is lost when {entity} denies their calls."
	case a.main.Kind == harm.Degraded:
		cause.Doubt = "The requests report success. Check whether users see the errors of {entity}, or a fallback hides them."
	case a.main.Kind == harm.Rejected:
		cause.Doubt = "Check whether the callers of {entity} began to send invalid requests."
	case a.isOwnFailure() && a.wasChangingAtOnset(a.client()) && a.changeAtOnset(c.Owner) == nil:
		cause.Doubt = "The errors began when " + entity.ServiceName(a.client()) + " was changed. Check whether its requests to {entity} have changed."
		cause.OtherSuspect = a.client()
	case charged.Kind == symptom.Unanswered && a.beganWithNewClientInstance():
		cause.Share /= 2
		cause.Doubt = "The failures began with a new instance of " + entity.ServiceName(c.Client) +
			", which may have read another address, as from a Secret. Check that before you restart {entity}."
		cause.OtherSuspect = c.Client
	case charged.Kind == symptom.Unanswered && a.answersScrapes(c.Owner):
		cause.Doubt = "{entity} still answers scrapes. Check the address that " + entity.ServiceName(a.client()) + " uses, and any proxy between them."
	case a.spansMayArrive():
		cause.Doubt = "The spans of {entity} may still arrive. Check whether it handles the calls, and only its spans are late."
	case charged.Kind == symptom.Unanswered && a.mayStillBeWorking(charged):
		cause.Doubt = "{entity} still writes logs. Check whether it is unreachable, or its requests outlast the timeout of their callers."
	case a.rejectedCall() != nil:
		callee := entity.ServiceName(a.rejectedCall().Peer)
		cause.Doubt = "Check why " + callee + " rejects the calls from {entity}, and whether it was changed too."
		cause.OtherSuspect = a.rejectedCall().Peer
	case a.answersWithError(charged):
		answered := charged
		answered.Kind = failedCalls
		answered.Statement = entity.ServiceName(c.Owner) + " is running, and answers the calls with an error."
		cause.Observations = append(cause.Observations, answered)
		cause.Doubt = "The error can be a fault of {entity} or of its client. Check which of them was changed."
	case charged.Kind == symptom.CallLatency && c.Part == evidence.PartPool:
		cause.Observations = append(cause.Observations, a.observation(heldConnections, c.Owner, "Its calls hold their connections for longer."))
	}

	// A call that succeeds after its request has timed out is slow, and not failed.
	succeedsLate := a.isDelay() && c.OwnerKind != evidence.Service && len(charged.TraceIDs) > 0 && charged.ErrorText == ""
	if a.isFailure() && succeedsLate {
		cause.Doubt = cmp.Or(cause.Doubt, "Requests time out before {entity} answers. Check whether it is paused, locked or overloaded.")
	} else if a.isFailure() && c.Client != "" {
		edge := charged
		edge.Kind = symptom.CallErrors
		edge.Entity = c.Client
		edge.Peer = c.Owner
		edge.Statement = a.main.String()
		edge.During = a.main.Harmed / a.main.Requests
		cause.Observations = append(cause.Observations, edge)
	}

	if dependency := a.delayedDependency(); dependency != "" && charged.Kind != symptom.CallLatency {
		statement := fmt.Sprintf("The calls from %s to %s became slower at the same time.", entity.ServiceName(c.Owner), entity.ServiceName(dependency))
		cause.Observations = append(cause.Observations, a.observation(stalls, c.Owner, statement))
	}
	return cause
}

// answersWithError reports whether a dependency without spans fails calls with an error that neither shows
// an outage nor is in the knowledge base.
func (a *analysis) answersWithError(charged symptom.Observation) bool {
	isFailedCall := charged.Kind == symptom.ErrorOrigin && a.charge.OwnerKind != evidence.Service && a.isFailure()
	if !isFailedCall || charged.ErrorText == "" || symptom.IsUnprocessed(charged.ErrorText) || a.hasBadState(a.charge.Owner) {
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
