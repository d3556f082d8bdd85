package incidentview

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/detect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxOtherFaults keeps a page short. The alerts of the incident list all of them.
const maxOtherFaults = 3

// setOtherFaults states the symptoms that no candidate explains.
func (b *builder) setOtherFaults() {
	for _, id := range b.incident.GetOtherOriginIds() {
		e, a := b.entity(id), b.worstAlertOf(id)
		isCandidate := slices.ContainsFunc(b.view.GetCandidates(), func(c *diagnosisv1.Candidate) bool { return c.GetEntityId() == e.GetId() })

		if a == nil || isCandidate || len(b.view.GetOtherFaults()) == maxOtherFaults {
			continue
		}

		fault := &diagnosisv1.Candidate{Entity: e.GetName(), EntityId: e.GetId(), Title: b.stateSymptom(e.GetName(), a), Error: phrase.Innermost(a.GetError())}
		if fault.GetError() != a.GetError() {
			fault.FullError = a.GetError()
		}

		b.view.OtherFaults = append(b.view.OtherFaults, fault)
	}
}

// worstAlertOf returns the first of the most severe alerts that begin in an entity, or nil.
func (b *builder) worstAlertOf(id string) (worst *diagnosisv1.IncidentAlert) {
	for _, a := range b.incident.GetAlerts() {
		if a.GetOwnerId() == id && a.GetSeverity() > worst.GetSeverity() {
			worst = a
		}
	}

	return worst
}

// stateSymptom returns a statement about the entity in which an alert begins.
func (b *builder) stateSymptom(name string, a *diagnosisv1.IncidentAlert) string {
	switch detect.Kind(a.GetKind()) {
	case detect.Failed, detect.Rejected, detect.Degraded, detect.Unanswered, detect.FailingWork:
		return name + " " + b.tense("has errors", "had errors")
	case detect.Slow:
		return name + " " + b.tense("is slow", "was slow")
	case detect.Unfinished:
		return name + " " + b.tense("has waiting work", "had waiting work")
	case detect.NewErrorLog:
		return name + " " + b.tense("logs errors", "logged errors")
	default:
		return name + ": " + strings.ReplaceAll(a.GetKind(), "_", " ")
	}
}
