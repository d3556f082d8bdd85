package alerts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxIncidentGap is the longest time between an alert's focus time and a matching incident. Rules commonly average over
// 5 minutes, so they fire for that long after a fault.
const maxIncidentGap = 5 * time.Minute

// MatchIncident returns the ID of the incident that affects the entity and route of an alert and is nearest to
// its focus time, or "". An incident with the cause of its analysis, or else with the entity as its cause, takes
// precedence. It is evaluated for each read, so it follows incidents that open or change later.
func MatchIncident(view store.View, a *diagnosisv1.Alert) (id string) {
	focus := evidence.TimeOf(a.GetFocusTime().AsTime())
	nearest := 2 * maxIncidentGap
	analyzed := report.FirstCause(a.GetDiagnosis()).GetServiceId()

	for _, e := range view.Entries {
		fault := e.Fault
		if e.Dismissed != 0 {
			fault.End = e.Dismissed
		} else if e.Ongoing {
			fault.End = max(fault.End, focus)
		}

		gap := max(0, fault.Start.Sub(focus), focus.Sub(fault.End))
		endedBefore := a.GetEndTime() != nil && a.GetEndTime().AsTime().Before(fault.Start.UTC())
		isRelated := concerns(e, a) || analyzed != "" && e.Cause == analyzed

		if gap > maxIncidentGap || endedBefore || !isRelated {
			continue
		}

		if e.Cause != cmp.Or(analyzed, a.GetServiceId()) {
			gap += maxIncidentGap
		}
		if gap <= nearest {
			id, nearest = e.ID, gap
		}
	}
	return id
}

// concerns reports whether an incident affects the entity and the route of an alert.
func concerns(e store.Entry, a *diagnosisv1.Alert) bool {
	service, route, environment := a.GetServiceId(), routeOf(a.GetLabels()), environmentOf(a.GetLabels())
	hasOtherRoute := false

	for _, op := range e.Operations {
		own := entity.ParseService(op.GetServiceId()).Environment
		inEnvironment := environment == "" || own == "" || own == environment
		mayBeSubject := op.GetServiceId() == service || service == "" && inEnvironment
		if route == "" || !mayBeSubject {
			continue
		}

		name := op.GetOperation()
		if diff.IsRoute(name, route) {
			return true
		}

		hasOtherRoute = hasOtherRoute || strings.Contains(name, "/")
	}

	// An incident lists only entry operations, so the routes of a backend are unknown.
	return !hasOtherRoute && slices.Contains(e.Services, service)
}
