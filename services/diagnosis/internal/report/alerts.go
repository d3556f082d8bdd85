package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxWithheld limits the withheld messages in a timeline.
const maxWithheld = 50

// Operation returns the name of an operation as an incident stores it.
func Operation(name string) string { return text(name) }

// SetOwnAlerts sets the alerts of an incident, with an event for each reason of a link. Rules and receivers then also
// select by the paging alerts that the diagnosis omits.
func SetOwnAlerts(record *diagnosisv1.IncidentRecord, alerts []*diagnosisv1.IncidentAlert) {
	i := record.GetIncident()
	i.Alerts = alerts

	services := slices.Clone(i.GetServiceIds())
	byLink := map[string][]*diagnosisv1.IncidentAlert{}

	for _, a := range alerts {
		if a.GetLink() != "" {
			byLink[a.GetLink()] = append(byLink[a.GetLink()], a)
		}

		// The loss of all telemetry belongs to no service.
		if a.GetServiceId() == "" {
			continue
		}

		isOmitted := a.GetOperation() != "" || !slices.Contains(i.GetServiceIds(), a.GetServiceId())
		if isOmitted && a.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO {
			services = append(services, a.GetServiceId())
			addAlertOperation(record, a)
		}
	}

	var events []*diagnosisv1.TimelineEvent

	for _, link := range slices.Sorted(maps.Keys(byLink)) {
		description := fmt.Sprintf("Linked because %s: %s", strings.TrimSuffix(link, "."), strings.Join(incidentreport.AlertNames(byLink[link]), "; "))
		events = append(events, &diagnosisv1.TimelineEvent{Time: byLink[link][0].GetStartTime(), Kind: linked, Description: description})
	}

	setServices(i, services)
	setEvents(i, linked, events...)
}

func addAlertOperation(record *diagnosisv1.IncidentRecord, a *diagnosisv1.IncidentAlert) {
	for _, op := range record.GetOperations() {
		if op.GetServiceId() == a.GetServiceId() && op.GetOperation() == a.GetOperation() {
			op.Severity = max(op.GetSeverity(), a.GetSeverity())
			return
		}
	}

	addOperation(record, &diagnosisv1.HarmedOperation{ServiceId: a.GetServiceId(), Operation: a.GetOperation(), Severity: a.GetSeverity()})
}

// AddWithheld adds an event for each reason that the timeline of i lacks.
func AddWithheld(i *diagnosisv1.Incident, at evidence.Time, reasons []string) {
	events := eventsOf(i, withheld)

	for _, reason := range reasons {
		isListed := slices.ContainsFunc(events, func(e *diagnosisv1.TimelineEvent) bool { return e.GetDescription() == reason })
		if !isListed && len(events) < maxWithheld {
			events = append(events, event(at, withheld, reason))
		}
	}

	setEvents(i, withheld, events...)
}
