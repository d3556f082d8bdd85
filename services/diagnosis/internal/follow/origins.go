package follow

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// setOtherOrigins records the symptoms that the cause of an incident does not explain. found has the dependencies.
func (c *change) setOtherOrigins(found *explain.Result) {
	c.record.Incident.OtherOriginIds = nil

	cause := report.FirstCause(c.incident())
	if cause == nil || found.Arguments == nil {
		return
	}

	graph := alert.Graph{}

	for id, e := range found.Diagnosis.Facts.Entities {
		node := graph[id]
		node.IsTraced = e.IsTraced
		graph[id] = node

		for _, used := range e.Dependencies {
			graph.Connect(id, used)
		}
	}

	// An alert may know an entity by another name.
	for _, a := range c.alerts {
		id := found.Arguments.Comparison.Resolve(a.OwnerID, a.ClientID)

		graph.Connect(a.OwnerID, id)
		graph.Connect(id, a.OwnerID)
	}

	c.record.Incident.OtherOriginIds = c.alerts.OtherOrigins(cause.GetServiceId(), graph)
}

// splitOtherFault gives the other fault of an incident its own incident when the first fault has ended. The first incident can then
// resolve, and the other fault gets a cause and a plan.
func (s *step) splitOtherFault(from *change) {
	remaining := from.alerts.Outlasting(from.incident().GetOtherOriginIds())
	if len(remaining) == 0 || from.record.GetManualEnd() != 0 {
		return
	}

	from.touch()
	from.alerts = slices.DeleteFunc(slices.Clone(from.alerts), func(a *alert.Alert) bool { return slices.Contains(remaining, a) })
	from.record.Incident.OtherOriginIds = nil

	to := s.open(remaining[0])
	to.wasSplit = true

	for _, a := range remaining {
		to.add(a, from.record.GetGroup().GetLinks()[a.ID])
		delete(from.record.GetGroup().GetLinks(), a.ID)
	}

	reason := fmt.Sprintf("Symptoms that began with this fault and outlast it have moved to the incident %s", to.incident().GetId())
	report.AddWithheld(from.incident(), evidence.Time(s.Time), []string{reason})
}
