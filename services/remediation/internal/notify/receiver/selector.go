package receiver

import (
	"errors"
	"net/url"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/services/remediation/internal/notify/event"
)

// Selector selects the incidents of a receiver. It does not apply to tests and conditions.
type Selector struct {
	MinSeverity string
	// Namespaces has Kubernetes namespaces or values of service.namespace. If it is empty, all
	// incidents match. The empty string matches those without a Kubernetes namespace.
	Namespaces []string
}

// ParseSelector parses a query string such as "min-severity=critical&namespace=a&namespace=b". The
// default severity is warning. The error does not quote the input, which is part of a secret URL.
func ParseSelector(query string) (Selector, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return Selector{}, errors.New("selector must have the form NAME=VALUE&NAME=VALUE")
	}

	s := Selector{MinSeverity: "warning"}
	for name, list := range values {
		switch name {
		case "min-severity":
			if len(list) > 1 || event.SeverityRank(list[0]) == 0 {
				return Selector{}, errors.New("min-severity must be one of info, warning and critical")
			}

			s.MinSeverity = list[0]
		case "namespace":
			if slices.Contains(list, "") {
				return Selector{}, errors.New("namespace must not be empty")
			}

			s.Namespaces = list
		default:
			return Selector{}, errors.New("selector must contain only min-severity and namespace")
		}
	}
	return s, nil
}

// MatchesIncident reports whether s selects an incident.
func (s Selector) MatchesIncident(in event.Incident) bool {
	return s.matches(in.Severity, in.Location, in.Cause.Fault, in.AffectedNamespaces)
}

// FilterAlerts returns the alerts whose labels s selects.
func (s Selector) FilterAlerts(alerts []event.Alert) []event.Alert {
	var selected []event.Alert
	for _, a := range alerts {
		if s.matches(a.Labels.Severity, a.Labels.Location, a.Labels.Fault, a.Event.Incident.AffectedNamespaces) {
			selected = append(selected, a)
		}
	}
	return selected
}

func (s Selector) matches(severity string, location event.Location, cause event.Fault, affected []string) bool {
	if event.SeverityRank(severity) < event.SeverityRank(s.MinSeverity) {
		return false
	}
	if len(s.Namespaces) == 0 || slices.Contains(s.Namespaces, location.Namespace) {
		return true
	}

	if namespace := entity.ParseService(cause.ServiceID).Namespace; namespace != "" {
		return slices.Contains(s.Namespaces, namespace)
	}

	// A cause without a namespace, such as a shared database, concerns every namespace that it affects.
	return slices.ContainsFunc(affected, func(namespace string) bool { return slices.Contains(s.Namespaces, namespace) })
}
