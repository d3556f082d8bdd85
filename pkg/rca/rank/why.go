package rank

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	maxWhySteps = 5
	// maxHops leaves one step each for the mechanism and the trigger of the cause.
	maxHops = maxWhySteps - 2
)

// chain builds a 5-Why chain. Each question asks for the reason of the previous evidence.
type chain struct {
	steps    []Step
	question string
}

// why follows the propagation path back to the cause, and then the knowledge base from the symptoms
// of the cause to its mechanism and trigger. A step without fresh evidence is omitted.
func (a *analysis) why(cause *node, path []string) []Step {
	first := a.byID[path[len(path)-1]]
	c := chain{question: question(first, first.visibleFinding())}

	// A long path skips its outer entities.
	hops := min(len(path)-1, maxHops)
	dependent := first
	for _, id := range slices.Backward(path[:hops]) {
		n := a.byID[id]
		if wait := dependent.find(symptom.PoolWait); n == cause && wait.present() && wait.Peer == n.ID && hops < maxHops {
			c.add(dependent, fmt.Sprintf("Requests in %s wait for a connection to %s.", dependent.name(), n.name()), wait)
		}
		if f := n.findingSeenBy(dependent); f.present() && (n != cause || len(cause.present()) > 1) {
			c.add(n, fmt.Sprintf("%s depends on %s, which is %s.", dependent.name(), n.name(), f.condition()), f)
			dependent = n
		}
	}
	c.add(cause, cause.expand(cause.mechanism.fault.Why), slices.Concat(cause.defining(cause.mechanism.fault), cause.present())...)
	if trigger := cause.trigger.fault; trigger != nil {
		c.add(cause, cause.expand(trigger.Why), cause.defining(trigger)...)
	}
	return c.steps
}

// add appends a step with the first of the findings that no earlier step used.
func (c *chain) add(n *node, answer string, findings ...*finding) {
	for _, f := range findings {
		if !slices.ContainsFunc(c.steps, func(s Step) bool { return s.Evidence.Statement == f.Statement }) {
			c.steps = append(c.steps, Step{Question: c.question, Answer: answer, Entity: n.ID, Evidence: f.Observation})
			c.question = question(n, f)
			return
		}
	}
}

func question(n *node, f *finding) string {
	if !f.present() {
		return fmt.Sprintf("Why does %s behave unusually?", n.name())
	}
	return fmt.Sprintf("Why is %s %s?", n.name(), f.condition())
}

// condition describes an entity with the finding, in a phrase that follows "is".
func (f *finding) condition() string {
	switch f.Kind {
	case symptom.Latency, symptom.CallLatency:
		return "slow"
	case symptom.Errors, symptom.CallErrors:
		return "failing"
	case symptom.OwnErrors, symptom.ErrorOrigin:
		return "producing errors"
	case symptom.Unanswered, symptom.Silence:
		return "not responding"
	case symptom.SelfTime:
		return "slow in its own code"
	case symptom.PoolWait:
		return "waiting for connections"
	}
	return "showing " + f.definition.Description
}

// visibleFinding returns the symptom of n that its callers notice most, or nil.
func (n *node) visibleFinding() *finding {
	if f := n.find(symptom.Errors); f.present() {
		return f
	}
	if f := n.find(symptom.CallErrors, symptom.Latency, symptom.CallLatency); f.present() {
		return f
	}
	return n.find(symptom.ErrorLogs, symptom.Lag)
}

// findingSeenBy returns the symptom of n that best explains those of a caller, or nil.
func (n *node) findingSeenBy(caller *node) *finding {
	if f := caller.sees(n, symptom.CallErrors); f.present() && caller.has(symptom.Errors) && !n.has(heldConnections) {
		return f
	}
	if f := caller.sees(n, symptom.CallErrors, symptom.CallLatency); f.present() {
		return f
	}
	return n.visibleFinding()
}

// defining returns the present findings that a fault type requires, in the order of the knowledge
// base. The fault may be nil.
func (n *node) defining(fault *knowledge.Fault) []*finding {
	if fault == nil {
		return nil
	}
	var defining []*finding
	for _, kind := range slices.Concat(fault.Required...) {
		if f := n.find(kind); f.present() {
			defining = append(defining, f)
		}
	}
	return defining
}
