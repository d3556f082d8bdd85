package event

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Scope has the values by which receivers select an incident, besides its severity and namespaces. Each list is
// sorted. The empty string stands for an unset value.
type Scope struct {
	Teams, Importances, Environments, Services, Routes []string
}

// Operation is a harmed entry operation or, without Route, a harmed entity.
type Operation struct {
	Service     string `json:"service"`
	Environment string `json:"environment,omitempty"`
	Route       string `json:"route,omitempty"`
}

// summarizeOperations returns Incident.Operations.
func summarizeOperations(in *diagnosisv1.Incident) (all []Operation) {
	minSeverity := min(in.GetSeverity(), diagnosisv1.Severity_SEVERITY_WARNING)

	for _, op := range in.GetHarmedOperations() {
		if op.GetSeverity() >= minSeverity {
			service := entity.ParseService(op.GetServiceId())
			all = append(all, Operation{Service: Clip(service.Name), Environment: Clip(service.Environment), Route: Clip(op.GetOperation())})
		}
	}
	return all
}

// Scope returns the current values of i.
func (i Incident) Scope() Scope {
	s := Scope{Teams: []string{i.Team}, Importances: []string{i.Importance}, Environments: []string{i.Environment}, Services: []string{i.Cause.Service}}

	harmed := Scope{Teams: i.OtherTeams, Services: slices.Clone(i.OtherServices)}
	for _, op := range i.Operations {
		harmed.Services = append(harmed.Services, op.Service)
		harmed.Routes = append(harmed.Routes, op.Route)

		if op.Environment != "" {
			harmed.Environments = append(harmed.Environments, op.Environment)
		}
	}
	return s.Union(harmed)
}

// Union modifies neither scope.
func (s Scope) Union(other Scope) Scope {
	merge := func(a, b []string) []string {
		all := slices.Concat(a, b)
		slices.Sort(all)
		return slices.Compact(all)
	}

	return Scope{
		Teams:        merge(s.Teams, other.Teams),
		Importances:  merge(s.Importances, other.Importances),
		Environments: merge(s.Environments, other.Environments),
		Services:     merge(s.Services, other.Services),
		Routes:       merge(s.Routes, other.Routes),
	}
}
