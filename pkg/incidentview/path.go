package incidentview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// A path has at most maxNodes, of which keptAtStart precede the omitted ones.
const (
	maxNodes    = 5
	keptAtStart = 2
)

// setPath leads from the affected requests to the candidate that is farthest from them.
func (b *builder) setPath() {
	var (
		nodes    []*diagnosisv1.PathNode
		previous string
	)

	for _, id := range b.pathIDs() {
		nodes = append(nodes, b.nodeOf(previous, id))
		previous = id
	}

	if len(nodes) > 0 && b.countsRequestsTo(nodes[0].GetEntityId()) {
		start := &diagnosisv1.PathNode{Entity: "Clients", Kind: "clients"}
		if b.affected.GetNoun() == "jobs" {
			start.Entity = "Jobs"
		}

		b.label(nodes[0], b.affected, b.affected)
		nodes = slices.Insert(nodes, 0, start)
	}

	if omitted := len(nodes) - maxNodes; omitted > 0 {
		nodes = slices.Delete(nodes, keptAtStart, keptAtStart+omitted)
		nodes[keptAtStart].Omitted = int32(omitted)
	}

	if len(nodes) > 1 {
		b.view.Path = nodes
	}
}

// pathIDs returns the longest propagation path of the candidates, from the affected entity on.
func (b *builder) pathIDs() (ids []string) {
	var longest []string

	for _, c := range b.causes {
		if len(c.GetPropagationPath()) > len(longest) {
			longest = c.GetPropagationPath()
		}
	}

	for _, id := range slices.Backward(longest) {
		if id = b.entity(entity.Identified(id)).GetId(); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}

	return ids
}

// nodeOf returns the node of an entity, with the calls from the previous entity, which may be "".
func (b *builder) nodeOf(previous, id string) *diagnosisv1.PathNode {
	e := b.entity(id)
	node := &diagnosisv1.PathNode{Entity: e.GetName(), EntityId: id, Kind: cmp.Or(e.GetKind(), "service")}
	node.Candidate = int32(1 + slices.IndexFunc(b.view.GetCandidates(), func(c *diagnosisv1.Candidate) bool { return c.GetEntityId() == id }))

	for _, f := range b.difference.GetFlows() {
		if name := b.name(f.GetEntityId()); f.GetCallerId() == id && b.stillWorks(f) && !slices.Contains(node.GetWorking(), name) {
			node.Working = append(node.Working, name)
		}
	}

	if previous == "" {
		return node
	}

	calls := b.largest(anyAmount, func(f *diagnosisv1.Flow) bool { return f.GetCallerId() == previous && f.GetEntityId() == id })
	b.label(node, calls, b.largest(anyAmount, requestsTo(id)))

	return node
}

// label sets the fact of a node: the failures of the calls to it or of its requests, else their time, else its first notable fact.
// Both flows may be nil.
func (b *builder) label(node *diagnosisv1.PathNode, calls, requests *diagnosisv1.Flow) {
	flows := []*diagnosisv1.Flow{calls, requests}
	isSlowdown := b.view.GetImpact().GetTone() == diagnosisv1.Tone_TONE_SLOW

	slow := slices.IndexFunc(flows, func(f *diagnosisv1.Flow) bool { return isSlower(f) && slowOf(f) > failedOf(f) })
	failing := slices.IndexFunc(flows, func(f *diagnosisv1.Flow) bool { return failedOf(f) > 0 })

	// The time of a call to a service with spans is only its time in the network.
	if isSlower(requests) && slowOf(requests) > failedOf(requests) {
		slow = 1
	}

	switch {
	case slow >= 0 && (isSlowdown || failing < 0 || failedOf(flows[failing]) < slowOf(flows[slow])):
		mean := b.timeRow(flows[slow])

		node.Figure = mean.GetNow()
		node.Caption = "per " + strings.TrimSuffix(flows[slow].GetNoun(), "s") + ", before " + mean.GetBefore()
		node.Tone = diagnosisv1.Tone_TONE_SLOW
	case failing >= 0:
		f := flows[failing]
		verb, _ := b.failureVerb(f)

		node.Figure = b.failuresOf(f)
		node.Caption = f.GetNoun() + " " + verb
		node.Tone = diagnosisv1.Tone_TONE_FAILED
	default:
		b.labelWithFact(node)
	}
}

// failuresOf returns the figure that the page has elsewhere for the failures of a flow.
func (b *builder) failuresOf(f *diagnosisv1.Flow) string {
	if f == b.affected {
		return b.failureRow(f).GetNow()
	}

	for _, fact := range b.difference.GetFacts() {
		isOfEdge := subjectID(fact) == f.GetEntityId() && slices.Contains(fact.GetEntityIds(), f.GetCallerId())
		isSame := isOfEdge && fact.GetKind() == kindFailure && fact.GetFigure().GetValue() == failedOf(f)

		if isSame && fact.GetRow() != nil {
			return fact.GetRow().GetNow()
		}
	}

	// The total would include the calls for other routes.
	if b.affected.GetRoute() != "" {
		return phrase.Count(failedOf(f))
	}

	return b.failureRow(f).GetNow()
}

func (b *builder) labelWithFact(node *diagnosisv1.PathNode) {
	for _, g := range b.view.GetGroups() {
		for _, f := range g.GetFacts() {
			row := f.GetRow()
			isMeasured := g.GetKind() != diagnosisv1.FactGroupKind_FACT_GROUP_KIND_CHANGED && row.GetNow() != ""
			isRelevant := f.GetNotable() || isTelling(f)

			if !isMeasured || !isRelevant || subjectID(f) != node.GetEntityId() {
				continue
			}

			signal := lowerFirst(row.GetSignal())
			if f.GetKind() == diagnosisv1.FactKind_FACT_KIND_METRIC {
				signal = "for " + row.GetQuote()
			}

			node.Figure = row.GetNow()
			node.Caption = phrase.Join(", before ", signal, row.GetBefore())
			node.Tone = row.GetTone()

			return
		}
	}
}

// lowerFirst is for our own words, which are in ASCII. s must not be empty.
func lowerFirst(s string) string { return strings.ToLower(s[:1]) + s[1:] }
