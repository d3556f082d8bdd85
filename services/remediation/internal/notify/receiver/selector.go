package receiver

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// Selector selects the incidents and alerts of a receiver. It does not apply to tests.
// An incident must match one pattern of each list that is not empty. See rules.Match.
type Selector struct {
	// OmitsIncidents also omits the conditions of Triflow itself. HasAlerts selects the alerts of other systems.
	OmitsIncidents, HasAlerts bool

	MinSeverity string
	// Namespaces has Kubernetes namespaces or values of service.namespace. If it is empty, all
	// incidents match. The empty string matches those without a Kubernetes namespace.
	Namespaces []string
	// Scope has the other patterns. The empty pattern matches an unset value.
	Scope event.Scope
}

// ParseSelector parses a query string such as "min-severity=critical&namespace=a&namespace=b" for a kind of receiver. The
// default severity is warning. The error does not quote the input, which is part of a secret URL.
func ParseSelector(kind Kind, query string) (Selector, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return Selector{}, errors.New("selector must have the form NAME=VALUE&NAME=VALUE")
	}

	s := Selector{MinSeverity: "warning", OmitsIncidents: kind == PagerDuty, HasAlerts: kind.Replies()}
	if kind == PagerDuty && query != "" {
		return Selector{}, errors.New("a selector is not allowed, because only the incidents that exist get a note")
	}

	for name, list := range values {
		switch name {
		case "events":
			s.OmitsIncidents = !slices.Contains(list, "incidents")
			s.HasAlerts = slices.Contains(list, "alerts")

			if slices.ContainsFunc(list, func(v string) bool { return v != "incidents" && v != "alerts" }) {
				return Selector{}, errors.New("events must be incidents or alerts")
			}
			if kind == Alertmanager && s.HasAlerts {
				return Selector{}, errors.New("events must be incidents, because an Alertmanager does not get its own alerts")
			}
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
			return Selector{}, errors.New("selector must contain only events, min-severity, team, importance, environment, namespace, service and route")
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
	return !s.OmitsIncidents && s.matchesScope(in.Scope()) && s.matches(in.Severity, in.Location, in.Cause.Fault, in.AffectedNamespaces)
}

// MatchesAlert reports whether s selects an alert of another system. A severity other than info and critical counts as a warning.
func (s Selector) MatchesAlert(a *diagnosisv1.Alert) bool {
	labels := a.GetLabels()
	service := entity.ParseService(a.GetServiceId())

	severity := labels["severity"]
	if event.SeverityRank(severity) == 0 {
		severity = "warning"
	}

	scope := event.Scope{
		Teams: []string{labels["team"]}, Importances: []string{labels["importance"]}, Services: []string{service.Name},
		Environments: []string{cmp.Or(service.Environment, a.GetDifference().GetEnvironment())}, Routes: a.GetDifference().GetRoutes(),
	}

	return s.HasAlerts && s.matchesScope(scope) && s.matches(severity, event.Location{Namespace: labels["namespace"]}, event.Fault{ServiceID: a.GetServiceId()}, nil)
}

// String returns s in the form that ParseSelector reads, with its defaults and without escapes.
func (s Selector) String() string {
	var parts []string

	add := func(name string, values ...string) {
		for _, value := range values {
			parts = append(parts, name+"="+value)
		}
	}

	if !s.OmitsIncidents {
		add("events", "incidents")
	}
	if s.HasAlerts {
		add("events", "alerts")
	}

	add("min-severity", s.MinSeverity)
	add("team", s.Scope.Teams...)
	add("importance", s.Scope.Importances...)
	add("environment", s.Scope.Environments...)
	add("namespace", slices.DeleteFunc(slices.Clone(s.Namespaces), func(n string) bool { return n == "" })...)
	add("service", s.Scope.Services...)
	add("route", s.Scope.Routes...)

	return strings.Join(parts, "&")
}

// FilterAlerts returns the alerts whose labels s selects.
func (s Selector) FilterAlerts(alerts []relay.Alert) []relay.Alert {
	var selected []relay.Alert
	for _, a := range alerts {
		if !s.OmitsIncidents && s.matchesScope(a.Scope) && s.matches(a.Labels.Severity, a.Labels.Location, a.Labels.Fault, a.Event.Incident.AffectedNamespaces) {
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
