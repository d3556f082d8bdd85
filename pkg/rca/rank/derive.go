package rank

import (
	"fmt"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that this package derives. The knowledge base describes them.
const (
	amplification   symptom.Kind = "amplification"
	heldConnections symptom.Kind = "held_connections"
	stalls          symptom.Kind = "stalls"
	precedence      symptom.Kind = "precedence"
	someInstances   symptom.Kind = "some_instances"
	oneNode         symptom.Kind = "one_node"
	newVersion      symptom.Kind = "new_version"
	newConfig       symptom.Kind = "new_config"
)

const (
	// ordinaryAmplification is slightly above the three attempts of common retry policies.
	ordinaryAmplification = 3.5
	// mostCalls is the error ratio from which failures are the rule.
	mostCalls = 0.5
)

// derived returns a certain observation without a magnitude.
func derived(n *node, kind symptom.Kind, format string, args ...any) symptom.Observation {
	return symptom.Observation{Kind: kind, Entity: n.ID, Strength: 1, Score: clearScore, Statement: fmt.Sprintf(format, args...)}
}

// deriveRetries infers retries from rates if no trace shows them: most calls to a callee fail, and it
// receives more of them although the traffic of n is unchanged.
func (a *analysis) deriveRetries(n *node) {
	if n.Kind != evidence.Service || n.find(symptom.Retries) != nil || !n.lacks(symptom.TrafficUp) {
		return
	}

	for _, callee := range n.callees {
		if failed := n.sees(callee, symptom.CallErrors); failed.present() && failed.During > mostCalls && callee.has(symptom.TrafficUp) {
			o := derived(n, symptom.Retries, "Most calls from %s to %s fail, and their number rose without more requests to %[1]s.", n.name(), callee.name())
			o.Peer = callee.ID
			a.addFinding(n, o)
		}
	}
}

// deriveAmplification distinguishes a retry storm from retries that follow a fault of the callee. In
// a storm the callee receives the additional calls, and does not fail them without being slow.
func (a *analysis) deriveAmplification(n *node) {
	retries := n.find(symptom.Retries)
	if !retries.present() || a.byID[retries.Peer] == nil {
		return
	}

	callee := a.byID[retries.Peer]
	traffic := callee.find(symptom.TrafficUp)
	failsFast := callee.has(symptom.OwnErrors) && !callee.has(slowKinds...) && !timeoutText.MatchString(retries.ErrorText)
	unavailable := callee.Kind != evidence.Service && callee.has(failureKinds...)
	if !traffic.present() || n.has(symptom.TrafficUp) {
		return
	}

	ordinary := callee.has(symptom.SelfTime, symptom.Latency) && traffic.During < ordinaryAmplification*traffic.Before
	if failsFast || unavailable || ordinary {
		callee.dismiss(symptom.TrafficUp) // the load is a result of its fault
		return
	}

	o := traffic.Observation
	o.Kind = amplification
	o.Entity = n.ID
	o.Peer = callee.ID
	o.Instances = nil
	a.addFinding(n, o)
}

// deriveStalls recognizes a process that is blocked or not scheduled, without runtime metrics. Its
// own work is slow, and so are its calls to several dependencies that other callers find normal.
func (a *analysis) deriveStalls(n *node) {
	slow := 0
	for _, callee := range n.callees {
		if n.sees(callee, symptom.CallLatency).present() && !callee.has(symptom.SelfTime) && !callee.affectsCallerOtherThan(n) {
			slow++
		}
	}
	if slow >= minCoincidence && 2*slow > len(n.callees) && n.has(symptom.SelfTime, symptom.CPU) {
		a.addFinding(n, derived(n, stalls, "%s is late in reading the responses of %d dependencies that are otherwise normal.", n.name(), slow))
	}
}
