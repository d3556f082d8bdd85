package follow

import (
	"github.com/triflow/triflow/pkg/alert"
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
