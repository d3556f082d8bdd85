package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Located is an entity that is known to be the cause of a fault.
type Located struct {
	Entity string
	Kind   evidence.EntityKind
	// Node, if set, is the host to which the fault is confined.
	Node string
	// Share is the part of the harm that the entity accounts for, 0 to 1.
	Share float64
	// Observations has the evidence for the fault type. It is not empty.
	Observations []symptom.Observation
	// Title, if set, replaces that of an unknown fault type. It may have placeholders.
	Title string
	// Doubt, if set, is the check without which the cause is at most likely. It may have placeholders
	// like the texts of the knowledge base.
	Doubt string
	// OtherSuspect, if set, is another entity to which the fault may belong. Doubt names the check.
	OtherSuspect string
}

// Explain determines the fault type of a located cause, and assesses the changes. It ranks nothing, and
// does not move symptoms between entities. The result has one cause.
func Explain(s *evidence.Snapshot, w symptom.Window, cause Located, m Model) Diagnosis {
	a := &analysis{Model: m.withDefaults(), snapshot: s, window: w, byID: map[string]*node{}, isLocated: true}
	n := a.node(cause.Entity)
	n.doubt = cause.Doubt
	n.otherSuspect = cause.OtherSuspect
	n.host = cause.Node
	n.title = cause.Title

	observations := sanitize(cause.Observations)
	a.addEntities(observations)

	n.Kind = cause.Kind
	a.matchTexts(observations)
	n.discountResources()
	a.deriveInstances(n)
	a.assessChanges()

	slices.SortFunc(n.findings, compareFindings)
	newTypeModel(a.Model).classify(n)
	a.candidates = []*node{n}

	h := hypothesis{node: n, probability: maxConfidence * cause.Share}
	return a.report(Diagnosis{Window: w, Symptoms: a.symptoms()}, ranking{h})
}
