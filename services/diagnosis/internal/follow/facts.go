package follow

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/detect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/query"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// readFacts returns the facts of an incident up to a time. previous is as in FactReader.ForIncident.
func (b *batch) readFacts(ctx context.Context, t *tracked, previous *diagnosisv1.Incident, until int64) *diagnosisv1.Difference {
	i := t.incident()
	if len(t.alerts) == 0 {
		return i.GetDifference()
	}

	// The facts have the timestamps of the telemetry, whose sender may be late or have a wrong clock.
	harm := query.Incident{Group: t.alerts, Time: evidence.Time(until)}
	next := &diagnosisv1.Incident{
		StartTime: timestamppb.New(harm.Fault().Start.UTC()), LastTime: timestamppb.New(harm.Fault().End.UTC()), EndTime: i.GetEndTime(),
		ServiceIds: scopeOf(i), Environment: i.GetEnvironment(),
	}

	found := b.deps.Facts.ForIncident(ctx, previous, next, b.routesOf(t), harm.Until().UTC())

	if old := i.GetDifference(); found.GetPeriod() == nil && old != nil {
		return old
	}

	return found
}

// scopeOf returns the entities whose facts an incident shows, sorted. A suspect may be anywhere in the system.
func scopeOf(i *diagnosisv1.Incident) []string {
	ids := slices.Clone(i.GetServiceIds())

	if i.GetVerdict() == diagnosisv1.Verdict_VERDICT_INCONCLUSIVE {
		for _, c := range i.GetCauses() {
			ids = append(ids, c.GetServiceId())
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// routesOf returns the harmed operations of an incident if a concurrent incident affects one of its services, and otherwise
// nil. Its message would otherwise begin with the facts of the other incident.
func (b *batch) routesOf(t *tracked) (routes []string) {
	i := t.incident()
	isAffected := func(service string) bool { return slices.Contains(i.GetServiceIds(), service) }

	isShared := slices.ContainsFunc(b.view.Entries, func(e store.Entry) bool {
		isRival := e.ID != i.GetId() && e.Severity >= min(i.GetSeverity(), diagnosisv1.Severity_SEVERITY_WARNING) && !e.IsChronic
		return isRival && e.Fault.Overlaps(report.Fault(i)) && slices.ContainsFunc(e.Services, isAffected)
	})

	for _, a := range t.alerts.Deciding() {
		if isShared && a.Class == detect.Entry && a.Name != "" && !slices.Contains(routes, a.Name) {
			routes = append(routes, a.Name)
		}
	}

	return routes
}
