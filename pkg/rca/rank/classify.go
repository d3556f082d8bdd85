package rank

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/bayesnet"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// leak is the probability of a symptom that the fault type does not list.
	leak = 0.05
	// priorExamples is the number of confirmed incidents that the knowledge base is worth for each
	// fault type.
	priorExamples = 5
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
}

func newTypeModel(m Model) typeModel {
	t := typeModel{m.Knowledge, map[knowledge.Kind][]Example{}}
	for _, e := range m.Examples {
		t.examples[e.Kind] = append(t.examples[e.Kind], e)
	}
	return t
}

// classify sets the mechanism and the trigger of n.
func (t typeModel) classify(n *node) {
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
		n.trigger.probability *= n.defining(n.trigger.fault)[0].Strength
	}
}

// objection returns the reason why n cannot have a fault, or "" if it has the defining evidence.
func objection(base *knowledge.Base, f *knowledge.Fault, n *node) string {
	for _, group := range f.Required {
		if found := n.find(group...); found == nil {
			return fmt.Sprintf("No data shows %s.", base.Symptom(group[0]).Description)
		} else if !found.present() {
			return fmt.Sprintf("The data does not support %s as the reason. %s", found.definition.Description, found.Statement)
		}
	}
	if found := n.find(f.Contradicting...); found.present() {
		return fmt.Sprintf("It is contradicted by %s.", found.definition.Description)
	}
	return ""
}

// mostProbable chooses among fault types by variable elimination.
func (t typeModel) mostProbable(n *node, faults []*knowledge.Fault) typeResult {
	if slices.ContainsFunc(faults, n.matchesPattern) {
		faults = slices.DeleteFunc(faults, func(f *knowledge.Fault) bool { return !n.matchesPattern(f) })
	}
	prior := make([]float64, len(faults))
	for i, f := range faults {
		prior[i] = f.Prior*priorExamples + float64(len(t.examples[f.Kind]))
	}
	var network bayesnet.Network
	kind := must(network.Add(nil, [][]float64{normalize(prior)}))
	observed := bayesnet.Evidence{}
	for _, found := range n.findings {
		table := make([][]float64, len(faults))
		for i, f := range faults {
			table[i] = t.distribution(f, found.Kind)
		}
		observed[must(network.Add([]bayesnet.Variable{kind}, table))] = bernoulli(found.Strength)
	}
	posterior := must(network.Posterior(kind, observed))
	best := argmax(posterior)
	return typeResult{faults[best], posterior[best]}
}

// matchesPattern reports whether n has a required symptom that is defined by a text or metric name.
// Such a fault type is more specific than the others and takes precedence.
func (n *node) matchesPattern(fault *knowledge.Fault) bool {
	return slices.ContainsFunc(n.defining(fault), func(f *finding) bool { return f.definition.Text != nil || f.definition.Metric != nil })
}

// distribution returns the probabilities that a symptom is absent and present given a fault type.
func (t typeModel) distribution(f *knowledge.Fault, kind symptom.Kind) []float64 {
	p, listed := f.Expected[kind]
	if !listed {
		p = leak
	}
	counts := make([]float64, 2)
	for _, e := range t.examples[f.Kind] {
		if strength, measured := e.Symptoms[kind]; measured && strength >= presentStrength {
			counts[1]++
		} else if measured {
			counts[0]++
		}
	}
	return bayesnet.Estimate(bernoulli(p), priorExamples, counts)
}

// fault returns the most specific type of a candidate.
func (n *node) fault() typeResult {
	if n.trigger.fault != nil {
		return n.trigger
	}
	return n.mechanism
}

func bernoulli(p float64) []float64 { return []float64{1 - p, p} }

func argmax(values []float64) int { return slices.Index(values, slices.Max(values)) }

// normalize scales values in place so that they sum to 1, and returns them.
func normalize(values []float64) []float64 {
	total := 0.0
	for _, v := range values {
		total += v
	}
	for i := range values {
		values[i] /= total
	}
	return values
}
