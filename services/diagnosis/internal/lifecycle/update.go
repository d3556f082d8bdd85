// Package lifecycle applies the decisions of users and the outcomes of remediations to stored incidents.
package lifecycle

import (
	"github.com/triflow/triflow/pkg/cause/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Update is a change to one incident. Old is nil for a new incident, and New for one that is removed.
type Update struct {
	Old, New *diagnosisv1.IncidentRecord
}

// ID returns the ID of the incident.
func (u Update) ID() string {
	if u.New != nil {
		return u.New.GetIncident().GetId()
	}
	return u.Old.GetIncident().GetId()
}

// HasUserInput reports whether a user or a remediation has done anything to an incident.
func HasUserInput(record *diagnosisv1.IncidentRecord) bool {
	i := record.GetIncident()

	return i.GetAcknowledgement() != nil || len(i.GetNotes()) > 0 || isActedOn(record)
}

// IsPinned reports whether an incident keeps its diagnosis. That is so if it has been acted on, and after the deletion of
// the telemetry, whose absence a new diagnosis would take for a gap in the instrumentation.
func IsPinned(record *diagnosisv1.IncidentRecord) bool {
	return isActedOn(record) || report.IsRedacted(record.GetIncident())
}

// isActedOn reports whether a user or a remediation has acted on the diagnosis of an incident.
func isActedOn(record *diagnosisv1.IncidentRecord) bool {
	isReviewed := record.GetIncident().GetFeedback() != nil || record.GetIncident().GetDisposition() != nil

	return isReviewed || record.GetManualEnd() != 0 || len(record.GetRemediations()) > 0
}

func fault(record *diagnosisv1.IncidentRecord) evidence.Range {
	return report.Fault(record.GetIncident())
}
