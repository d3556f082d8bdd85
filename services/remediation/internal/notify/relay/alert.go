package relay

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/notification/event"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// AlertTTL is how long a receiver keeps an alert firing without a refresh. An ended alert is
// repeated for the same time, in case its end was lost or ignored.
const AlertTTL = 5 * time.Minute

// Labels identify an alert. They change only with a reported cause change, a rise in severity or a
// location that becomes known, which ends the alert and starts another. So does a rule that sets
// low importance. A new team gets its own alert, and that of the previous team continues.
type Labels struct {
	Name, IncidentID, PlanID, Severity string
	Fault                              event.Fault
	Location                           event.Location
	Team, Importance, Environment      string `json:",omitempty"`
	// Reassigned is true if another team has the first alert for the incident. A route for all teams can exclude it.
	Reassigned bool `json:",omitempty"`
}

// PageKey identifies the successive alerts that page the same people for the same reason.
func (l Labels) PageKey() string {
	return strings.Join([]string{l.Name, l.IncidentID, l.PlanID, l.Severity, l.Team}, " ")
}

// Alert is a condition that requires attention: an open incident, or one of its plans that awaits
// approval, runs without it or did not succeed.
type Alert struct {
	Labels Labels
	// Event describes the latest state of the condition. Its time is the start of the incident. Its
	// CreateTime and Delay belong to the first alert with the same PageKey, unless an earlier version has stored that alert.
	Event event.Event
	// Scope has the team of Labels, and the other values that the incident has had since it paged.
	Scope event.Scope `json:",omitzero"`
	// EndTime is zero while the alert is firing.
	EndTime time.Time
}

// ConditionAlert returns the alert for the condition of e.
func ConditionAlert(e event.Event) Alert {
	a := Alert{Labels: Labels{Name: e.Condition.Name, Severity: e.Condition.Severity}, Event: event.Event{Type: event.Failing, Time: e.Condition.Since, Condition: e.Condition}}
	a.Event.Delay = e.Delay

	if e.Type == event.Recovered {
		a.EndTime = e.Time
	}
	return a
}

// updateAlerts derives the firing alerts from the records and ends all other previous alerts.
func (t *Transition) updateAlerts(previous []Alert, plans map[string][]*remediationv1.Remediation) {
	for _, id := range t.State.OpenIncidents() {
		if r := t.State.Records[id]; r.isReportedOpen() {
			t.State.Alerts = append(t.State.Alerts, r.alerts(plans[id])...)
		}
	}

	t.setCreateTimes(previous)

	firing := map[Labels]bool{}
	for _, a := range t.State.Alerts {
		firing[a.Labels] = true
	}

	continued := 0
	for _, a := range previous {
		if a.EndTime.IsZero() {
			if firing[a.Labels] {
				continued++
				continue
			}

			a.EndTime, t.Changed = t.now, true
		}
		if !firing[a.Labels] && t.now.Sub(a.EndTime) < AlertTTL {
			t.State.Alerts = append(t.State.Alerts, a)
		}
	}

	t.Changed = t.Changed || continued < len(firing)
}

// setCreateTimes gives each firing alert the CreateTime and the Delay of the alert that it continues,
// or else of the event that has started it.
func (t *Transition) setCreateTimes(previous []Alert) {
	continued := map[string]event.Event{}

	for _, a := range previous {
		if a.EndTime.IsZero() {
			continued[a.Labels.PageKey()] = a.Event
		}
	}

	for i := range t.State.Alerts {
		a := &t.State.Alerts[i]

		origin, isContinued := continued[a.Labels.PageKey()]
		if !isContinued {
			origin = t.startingEvent(a.Labels)
			origin.CreateTime = cmp.Or(origin.CreateTime, t.now)
		}

		a.Event.CreateTime = origin.CreateTime
		a.Event.Delay = origin.Delay
	}
}

// startingEvent returns the first new event with the incident, the plan and the severity of an alert, or the zero value.
func (t *Transition) startingEvent(l Labels) event.Event {
	for _, e := range t.Events {
		if e.Incident.ID == l.IncidentID && e.Plan.ID == l.PlanID && e.Incident.Severity == l.Severity {
			return e
		}
	}

	return event.Event{}
}

// updateLocation keeps the first known location of the reported entity, so that labels do not flap.
func (r *record) updateLocation() {
	if r.Incident.Cause.ServiceID != r.Reported.ServiceID {
		return
	}
	if r.LocatedID != r.Reported.ServiceID {
		r.Location, r.LocatedID = event.Location{}, r.Reported.ServiceID
	}
	if r.Location.Namespace == "" {
		r.Location.Namespace = r.Incident.Namespace
	}
	if r.Location.Cluster == "" {
		r.Location.Cluster = r.Incident.Cluster
	}
}

// relabel updates the labels that must not start a new alert by themselves. It precedes an event that starts one.
func (r *record) relabel() {
	r.Reported = r.Incident.Cause.Fault
	r.Importance = r.Incident.Importance
	r.Environment = r.Incident.Environment
	r.updateScope()
}

// updateScope precedes an event by which receivers select the incident.
func (r *record) updateScope() {
	r.ReportedScope = r.Incident.Scope()

	known := r.AlertScope.Teams
	if len(known) == 0 {
		known = []string{r.Incident.Team}
		r.LaterTeams = nil
	}

	for _, team := range r.ReportedScope.Teams {
		if !slices.Contains(known, team) {
			r.LaterTeams = append(slices.Clip(r.LaterTeams), team)
		}
	}

	r.AlertScope = r.AlertScope.Union(r.ReportedScope)
}

// Pages returns the alerts of each open or recent incident that was reported above the severity info, by incident ID.
func (s State) Pages() map[string][]Alert {
	pages := map[string][]Alert{}
	for id, r := range s.Records {
		if r.hasPaged() && !r.Held {
			pages[id] = r.alerts(nil)
		}
	}
	return pages
}

func (r record) alerts(plans []*remediationv1.Remediation) (all []Alert) {
	if len(r.AlertScope.Teams) == 0 { // the record is from an earlier version
		return r.alertsOf("", plans)
	}

	for _, team := range r.AlertScope.Teams {
		all = append(all, r.alertsOf(team, plans)...)
	}
	return all
}

func (r record) alertsOf(team string, plans []*remediationv1.Remediation) []Alert {
	a := Alert{
		Labels: Labels{
			Name: "TriflowIncident", IncidentID: r.Incident.ID, Severity: incidentreport.EnumWord(r.PeakSeverity), Fault: r.Reported, Location: r.Location,
			Team: team, Importance: r.Importance, Environment: r.Environment, Reassigned: slices.Contains(r.LaterTeams, team),
		},
		Event: event.Event{Type: event.Opened, Time: r.Incident.StartTime, Incident: r.Incident},
		Scope: r.AlertScope,
	}
	a.Scope.Teams = []string{team}

	alerts := []Alert{a}
	for _, p := range plans {
		a.Labels.PlanID, a.Event.Plan = p.GetId(), summarizePlan(p)
		for _, c := range classifyPlan(p) {
			a.Event.Type, a.Labels.Name = c.kind, c.alert
			if c.alert != "" {
				alerts = append(alerts, a)
			}
		}
	}
	return alerts
}
