package incidentview

import (
	"slices"

	"github.com/triflow/triflow/internal/phrase"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxWorking limits the rows of the calls that still work.
const maxWorking = 8

// workingFacts returns the steady calls of the services of the incident, other than the calls to those services.
func (b *builder) workingFacts() (facts []*diagnosisv1.Fact) {
	for _, f := range b.difference.GetFlows() {
		if !b.stillWorks(f) || len(facts) == maxWorking {
			continue
		}

		// The time of a call to a service with spans is only its time in the network.
		row := b.rateRow(f)
		if b.entity(f.GetEntityId()).GetKind() != "" {
			row = b.timeRow(f)
		}

		row.Detail = phrase.Count(f.GetCounts().GetTotal()) + " " + f.GetNoun() + ", no new errors"
		facts = append(facts, factOf(f, kindUnchanged, row))
	}

	return facts
}

// stillWorks reports whether a flow has the steady calls to an entity that has no part in the incident and no notable fact.
func (b *builder) stillWorks(f *diagnosisv1.Flow) bool {
	if !f.GetSteady() || f.GetCallerId() == "" {
		return false
	}

	isCallee := func(id string) bool { return b.entity(id).GetId() == f.GetEntityId() }
	isCandidate := slices.ContainsFunc(b.causes, func(c *diagnosisv1.Cause) bool { return isCallee(c.GetServiceId()) })

	hasFact := slices.ContainsFunc(b.difference.GetFacts(), func(fact *diagnosisv1.Fact) bool {
		return fact.GetNotable() && fact.GetKind() != kindCount && subjectID(fact) == f.GetEntityId()
	})

	return !isCandidate && !hasFact && !slices.ContainsFunc(b.incident.GetServiceIds(), isCallee)
}
