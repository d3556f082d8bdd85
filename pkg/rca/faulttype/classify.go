package faulttype

import (
	"fmt"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

const (
	// leak is the probability of a symptom that the fault type does not list.
	leak = 0.05
	// priorExamples is the number of confirmed incidents that the knowledge base is worth for each
	// fault type.
	priorExamples = 5
	// maxExampleOdds bounds the factor by which one example changes the odds of a fault type. Without
	// it, small updates of many correlated symptoms multiply and outweigh the defining evidence.
	maxExampleOdds = 2
)

// typeResult is the most probable fault type of an entity, given that the entity is the cause.
type typeResult struct {
	fault       *knowledge.Fault
	probability float64
}

// typeModel has the parameters of the network in which the fault type is the parent of all symptoms.
type typeModel struct {
	base     *knowledge.Base
	examples map[knowledge.Kind][]Example
	outcomes []Outcome
}

func newTypeModel(m Model) typeModel {
	t := typeModel{m.Knowledge, map[knowledge.Kind][]Example{}, m.Outcomes}
	for _, e := range m.Examples {
		t.examples[e.Kind] = append(t.examples[e.Kind], e)
	}
	return t
}

// classify sets the mechanism and the trigger of n.
func (t typeModel) classify(n *Node) {
	var mechanisms, triggers []*knowledge.Fault
	for _, f := range t.base.Faults {
		switch {
		case f.Kind == knowledge.Unknown || !f.AppliesTo(n.Kind) || objection(t.base, f, n) != "":
		case f.Trigger:
			triggers = append(triggers, f)
		default:
			mechanisms = append(mechanisms, f)
		}
	}

	n.mechanism = typeResult{t.base.Fault(knowledge.Unknown), 1}
	if len(mechanisms) > 0 {
		n.mechanism = t.mostProbable(n, mechanisms)
	}
	if len(triggers) > 0 {
		n.trigger = t.mostProbable(n, triggers)
		n.trigger.probability *= n.Defining(n.trigger.fault)[0].Strength
	}
}

// objection returns the reason why n cannot have a fault, or "" if it has the defining evidence.
func objection(base *knowledge.Base, f *knowledge.Fault, n *Node) string {
	for _, group := range f.Required {
		if found := n.Find(group...); found == nil {
			return fmt.Sprintf("No data shows %s.", base.Symptom(group[0]).Description)
		} else if !found.Present() {
			return found.Statement + " This does not account for the incident." // it may report a discounted rise
		} else if found.sideEffect {
			return fmt.Sprintf("Another symptom explains the %s.", found.Definition.Description)
		}
	}
	if found := n.Find(f.Contradicting...); found.Present() {
		return fmt.Sprintf("It is contradicted by %s.", found.Definition.Description)
	}
	return ""
}

// mostProbable chooses among fault types by variable elimination.
func (t typeModel) mostProbable(n *Node, faults []*knowledge.Fault) typeResult {
	faults = prefer(faults, n.matchesPattern)
	faults = prefer(faults, func(f *knowledge.Fault) bool { return n.matchesPattern(f) && knowledge.Default().Fault(f.Kind) == nil })
	prior := make([]float64, len(faults))
	for i, f := range faults {
		prior[i] = f.Prior * t.learnedOdds(n, f) * OutcomeOdds(t.outcomes, func(o Outcome) bool { return o.Entity == n.ID && o.Kind == f.Kind })
	}
	var network bayesnet.Network
	kind := must(network.Add(nil, [][]float64{Normalize(prior)}))
	observed := bayesnet.Evidence{}
	for _, found := range n.Findings {
		table := make([][]float64, len(faults))
		for i, f := range faults {
			table[i] = expected(f, found.Kind)
		}

		observed[must(network.Add([]bayesnet.Variable{kind}, table))] = bernoulli(found.Strength)
	}

	posterior := must(network.Posterior(kind, observed))
	best := argmax(posterior)
	return typeResult{faults[best], posterior[best]}
}

// prefer returns the fault types that keep accepts, or all if it accepts none.
func prefer(faults []*knowledge.Fault, keep func(*knowledge.Fault) bool) []*knowledge.Fault {
	if !slices.ContainsFunc(faults, keep) {
		return faults
	}
	return slices.DeleteFunc(faults, func(f *knowledge.Fault) bool { return !keep(f) })
}

// matchesPattern reports whether n has a required symptom that is a bad state or is defined by a text
// or metric name. Such a fault type is more specific than the others and takes precedence, above all
// if a user defined it.
func (n *Node) matchesPattern(fault *knowledge.Fault) bool {
	return slices.ContainsFunc(n.Defining(fault), func(f *Finding) bool {
		return f.Definition.Text != nil || f.Definition.Metric != nil || f.Definition.Severity != ""
	})
}

// learnedOdds returns the factor by which the examples change the odds that n has a fault type.
func (t typeModel) learnedOdds(n *Node, f *knowledge.Fault) float64 {
	count := float64(len(t.examples[f.Kind]))
	if count == 0 {
		return 1
	}

	odds := 1 + count/(f.Prior*priorExamples)
	for _, found := range n.Findings {
		likelihood := func(p []float64) float64 { return p[0]*(1-found.Strength) + p[1]*found.Strength }
		odds *= likelihood(t.learned(f, found.Kind)) / likelihood(expected(f, found.Kind))
	}

	limit := math.Pow(maxExampleOdds, count)
	return max(1/limit, min(odds, limit))
}

// expected returns the probabilities that a symptom is absent and present given a fault type.
func expected(f *knowledge.Fault, kind symptom.Kind) []float64 {
	p, listed := f.Expected[kind]
	if !listed {
		p = leak
	}
	return bernoulli(p)
}

// learned returns the result of expected, updated with the examples.
func (t typeModel) learned(f *knowledge.Fault, kind symptom.Kind) []float64 {
	counts := make([]float64, 2)
	for _, e := range t.examples[f.Kind] {
		if strength, measured := e.Symptoms[kind]; measured && strength >= PresentStrength {
			counts[1]++
		} else if measured {
			counts[0]++
		}
	}
	return bayesnet.Estimate(expected(f, kind), priorExamples, counts)
}

// fault returns the most specific type of a candidate.
func (n *Node) fault() typeResult {
	if n.trigger.fault != nil {
		return n.trigger
	}
	return n.mechanism
}

func bernoulli(p float64) []float64 { return []float64{1 - p, p} }

func argmax(values []float64) int { return slices.Index(values, slices.Max(values)) }

// Normalize scales values in place so that they sum to 1, and returns them.
func Normalize(values []float64) []float64 {
	total := 0.0
	for _, v := range values {
		total += v
	}

	for i := range values {
		values[i] /= total
	}
	return values
}
