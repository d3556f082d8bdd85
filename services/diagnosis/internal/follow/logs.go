package follow

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// applyLogRules raises the severity of a new error log to the severity of the rules that match its messages.
func (s *step) applyLogRules(a *alert.Alert) {
	if a.Kind != detect.NewErrorLog {
		return
	}

	service := entity.ParseService(a.ServiceID)
	target := rules.Target{Environment: service.Environment, ServiceNamespace: service.Namespace, Service: service.Name}

	// Only the explanation of an incident knows the Kubernetes namespace.
	for _, c := range s.active {
		if r := c.record.GetResources()[a.ServiceID]; r != nil {
			target.KubernetesNamespace = r.GetNamespace()
		}
	}

	for _, e := range a.Errors() {
		switch max(s.view.Rules.LogSeverity(target, e.Text), s.view.Rules.LogSeverity(target, e.Template)) {
		case diagnosisv1.Severity_SEVERITY_CRITICAL:
			a.Severity = alert.Critical
		case diagnosisv1.Severity_SEVERITY_WARNING:
			a.Severity = max(a.Severity, alert.Warning)
		default:
		}
	}
}

// moveLeftoverLogs moves the error logs that outlast the fault of an incident to the incident whose failures they now report.
// A service has one alert for the errors of all its dependencies, so that alert would keep the fixed incident open.
func (s *step) moveLeftoverLogs(from *change) {
	for _, a := range from.alerts.LeftoverLogs() {
		to := s.findFailuresIn(a.ServiceID, from)
		if to == nil {
			continue
		}

		from.touch()
		from.alerts = slices.DeleteFunc(slices.Clone(from.alerts), func(other *alert.Alert) bool { return other == a })
		delete(from.record.GetGroup().GetLinks(), a.ID)

		// Its earlier records belong to the other fault.
		start, _ := to.alerts.Range()

		moved := *a
		moved.Start = max(a.Start, min(start, a.Last))

		to.add(&moved, fmt.Sprintf("%s logs the failures of this incident.", entity.ServiceName(a.ServiceID)))
	}
}

// findFailuresIn returns another incident whose failures still pass through a service, or nil.
func (s *step) findFailuresIn(serviceID string, except *change) *change {
	for _, c := range s.active {
		if c == except || c.record.GetManualEnd() != 0 {
			continue
		}

		for _, a := range c.alerts {
			isAffected := slices.Contains(a.Parties(), serviceID) || slices.Contains(c.incident().GetServiceIds(), serviceID)

			if isAffected && a.Pages() && a.IsFiring() && incident.ClassOf(a) == detect.Failed {
				return c
			}
		}
	}

	return nil
}
