package faulttype

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	maxWhySteps = 5
	// maxHops leaves one step each for the mechanism and the trigger of the cause.
	maxHops = maxWhySteps - 2
)

// chain builds a 5-Why chain. Each question asks for the reason of the previous evidence.
type chain struct {
	steps    []result.Step
	question string
}

// why follows the propagation path back to the cause, and then the knowledge base from the symptoms
// of the cause to its mechanism and trigger. A step without fresh evidence is omitted.
func (g *Graph) why(cause *Node, path []string) []result.Step {
	first := g.byID[path[len(path)-1]]
	c := chain{question: question(first, first.visibleFinding())}

	// A long path skips its outer entities.
	hops := min(len(path)-1, maxHops)
	dependent := first
	for _, id := range slices.Backward(path[:hops]) {
		n := g.byID[id]
		if wait := dependent.Find(symptom.PoolWait); n == cause && wait.Present() && wait.Peer == n.ID && hops < maxHops {
			c.add(dependent, fmt.Sprintf("Requests in %s wait for a connection to %s.", dependent.Name(), n.Name()), wait)
		}
		if f := n.findingSeenBy(dependent); f.Present() && (n != cause || len(cause.Present()) > 1) {
			c.add(n, fmt.Sprintf("%s depends on %s, which is %s.", dependent.Name(), n.Name(), f.condition()), f)
			dependent = n
		}
	}
	c.add(cause, cause.reason(cause.mechanism.fault), slices.Concat(cause.Defining(cause.mechanism.fault), cause.Present())...)
	if trigger := cause.trigger.fault; trigger != nil {
		c.add(cause, cause.reason(trigger), cause.Defining(trigger)...)
	}
	return c.steps
}

// add appends a step with the first of the findings that no earlier step used.
func (c *chain) add(n *Node, answer string, findings ...*Finding) {
	for _, f := range findings {
		if !slices.ContainsFunc(c.steps, func(s result.Step) bool { return s.Evidence.Statement == f.Statement }) {
			c.steps = append(c.steps, result.Step{Question: c.question, Answer: answer, Entity: n.ID, Evidence: f.Observation})
			c.question = question(n, f)
			return
		}
	}
}

func question(n *Node, f *Finding) string {
	if !f.Present() {
		return fmt.Sprintf("Why does %s behave unusually?", n.Name())
	}
	return fmt.Sprintf("Why is %s %s?", n.Name(), f.condition())
}

// condition describes an entity with the finding, in a phrase that follows "is".
func (f *Finding) condition() string {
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
	return "showing " + f.Definition.Description
}

// visibleFinding returns the symptom of n that its callers notice most, or nil.
func (n *Node) visibleFinding() *Finding {
	if f := n.Find(symptom.Errors); f.Present() {
		return f
	}
	if f := n.Find(symptom.CallErrors, symptom.Latency, symptom.CallLatency); f.Present() {
		return f
	}
	return n.Find(symptom.ErrorLogs, symptom.Lag)
}

// findingSeenBy returns the symptom of n that best explains those of a caller, or nil.
func (n *Node) findingSeenBy(caller *Node) *Finding {
	if f := caller.Sees(n, symptom.CallErrors); f.Present() && caller.Has(symptom.Errors) && !n.Has(HeldConnections) {
		return f
	}
	if f := caller.Sees(n, symptom.CallErrors, symptom.CallLatency); f.Present() {
		return f
	}
	return n.visibleFinding()
}

// Defining returns the present findings that a fault type requires, in the order of the knowledge
// base. The fault may be nil.
func (n *Node) Defining(fault *knowledge.Fault) []*Finding {
	if fault == nil {
		return nil
	}
	var defining []*Finding
	for _, kind := range slices.Concat(fault.Required...) {
		if f := n.Find(kind); f.Present() {
			defining = append(defining, f)
		}
	}
	return defining
}
