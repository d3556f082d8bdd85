package report

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// addOperation keeps the most severe harm of each operation.
func addOperation(record *diagnosisv1.IncidentRecord, op *diagnosisv1.HarmedOperation) {
	at := slices.IndexFunc(record.GetOperations(), func(known *diagnosisv1.HarmedOperation) bool {
		return known.GetServiceId() == op.GetServiceId() && known.GetOperation() == op.GetOperation()
	})

	switch {
	case at < 0:
		record.Operations = append(record.Operations, op)
	case op.GetSeverity() > record.GetOperations()[at].GetSeverity():
		record.Operations[at] = op
	}
}

// Graded returns a copy of the incident of a record with its grade. It returns nil for a nil record.
func Graded(record *diagnosisv1.IncidentRecord) *diagnosisv1.Incident {
	i := proto.CloneOf(record.GetIncident())
	if grade := record.GetGrade(); grade != nil {
		proto.Merge(i, grade)
	}

	if impact := i.GetImpact(); impact != nil {
		impact.Namespace = record.GetResources()[impact.GetServiceId()].GetNamespace()
	}

	if op := incidentreport.OutrankingOperation(i); op != nil && i.GetImpact() != nil {
		i.Impact.Summary = op.GetSummary() + " " + i.GetImpact().GetSummary()
	}
	return i
}

// addResources adds the attributes of all entities, because a user may name any entity as the cause.
func addResources(record *diagnosisv1.IncidentRecord, s *evidence.Snapshot) {
	if record.GetResources() == nil {
		record.Resources = map[string]*diagnosisv1.IncidentRecord_Resource{}
	}

	for _, e := range s.Entities {
		if e.Namespace != "" || e.Criticality != "" {
			record.Resources[e.ID] = &diagnosisv1.IncidentRecord_Resource{Namespace: e.Namespace, Criticality: e.Criticality}
		}
	}
}
