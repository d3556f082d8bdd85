package receiver

import (
	"errors"
	"net/url"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// Selector selects the incidents of a receiver. It does not apply to tests and conditions.
// An incident must match one pattern of each list that is not empty. See rules.Match.
type Selector struct {
	MinSeverity string
	// Namespaces has Kubernetes namespaces or values of service.namespace. If it is empty, all
	// incidents match. The empty string matches those without a Kubernetes namespace.
	Namespaces []string
	// Scope has the other patterns. The empty pattern matches an unset value.
	Scope event.Scope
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
		case "importance":
			if slices.ContainsFunc(list, func(v string) bool { return v != "" && !rules.IsImportance(v) }) {
				return Selector{}, errors.New("importance must be empty or one of critical, high, medium and low")
			}

			s.Scope.Importances = list
		case "team":
			s.Scope.Teams = list
		case "environment":
			s.Scope.Environments = list
		case "namespace":
			s.Namespaces = list
		case "service":
			s.Scope.Services = list
		case "route":
			s.Scope.Routes = list
		default:
			return Selector{}, errors.New("selector must contain only min-severity, team, importance, environment, namespace, service and route")
		}
	}

	for _, name := range []string{"namespace", "service", "route"} {
		if slices.Contains(values[name], "") {
			return Selector{}, errors.New(name + " must not be empty")
		}
	}
	return s, nil
}

// MatchesIncident reports whether s selects an incident.
func (s Selector) MatchesIncident(in event.Incident) bool {
	return s.matchesScope(in.Scope()) && s.matches(in.Severity, in.Location, in.Cause.Fault, in.AffectedNamespaces)
}

// FilterAlerts returns the alerts whose labels s selects.
func (s Selector) FilterAlerts(alerts []relay.Alert) []relay.Alert {
	var selected []relay.Alert
	for _, a := range alerts {
		if s.matchesScope(a.Scope) && s.matches(a.Labels.Severity, a.Labels.Location, a.Labels.Fault, a.Event.Incident.AffectedNamespaces) {
			selected = append(selected, a)
		}
	}
	return selected
}

func (s Selector) matches(severity string, location event.Location, cause event.Fault, affected []string) bool {
	if event.SeverityRank(severity) < event.SeverityRank(s.MinSeverity) {
		return false
	}
	if selects(s.Namespaces, rules.Match, location.Namespace) {
		return true
	}

	if namespace := entity.ParseService(cause.ServiceID).Namespace; namespace != "" {
		return selects(s.Namespaces, rules.Match, namespace)
	}

	// A cause without a namespace, such as a shared database, concerns every namespace that it affects.
	return selects(s.Namespaces, rules.Match, affected...)
}

func (s Selector) matchesScope(scope event.Scope) bool {
	return selects(s.Scope.Teams, rules.Match, scope.Teams...) &&
		selects(s.Scope.Importances, rules.Match, scope.Importances...) &&
		selects(s.Scope.Environments, rules.Match, scope.Environments...) &&
		selects(s.Scope.Services, rules.Match, scope.Services...) &&
		selects(s.Scope.Routes, rules.MatchRoute, scope.Routes...)
}

// selects reports whether there are no patterns, or one of them matches one of the values.
func selects(patterns []string, match func(pattern, value string) bool, values ...string) bool {
	for _, pattern := range patterns {
		if slices.ContainsFunc(values, func(value string) bool { return match(pattern, value) }) {
			return true
		}
	}
	return len(patterns) == 0
}
