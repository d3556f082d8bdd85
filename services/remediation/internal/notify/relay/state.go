// Package relay converts the messages of incidents and the states of plans to events, and to the alerts of an
// Alertmanager. Package dispatch has decided which messages an incident has. It performs no I/O.
package relay

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	// MaxAge is the age at which an event is no longer reported.
	MaxAge = 24 * time.Hour
	// maxRecords is the record count above which resolved incidents are removed before MaxAge,
	// unless they are in the snapshot.
	maxRecords = 500
)

// State records the events reported for one tenant. It is immutable and can be stored as JSON. The
// zero value is the initial state.
type State struct {
	Records map[string]record // by incident ID
	// Alerts lists the firing and recently ended alerts.
	Alerts []Alert
}

type record struct {
	Incident event.Incident
	// Sequence is the number of the last message that was relayed.
	Sequence int64
	// PeakSeverity and Reported are the severity and the cause in the labels of the alerts.
	PeakSeverity diagnosisv1.Severity
	Reported     event.Fault
	// Location is that of the alerts. It was determined for the entity LocatedID.
	Location  event.Location
	LocatedID string
	// ReportedNamespace is the namespace of the last Opened or Located event.
	ReportedNamespace string
	// ReportedAffected has the affected namespaces of the last such event for the reported cause.
	ReportedAffected []string `json:",omitempty"`
	// ReportedScope is the scope that receivers have last selected by.
	ReportedScope event.Scope `json:",omitzero"`
	// AlertScope adds the earlier scopes since the incident paged, so that a receiver keeps its alert until the end.
	AlertScope event.Scope `json:",omitzero"`
	// LaterTeams has the teams of AlertScope other than the first.
	LaterTeams []string `json:",omitempty"`
	// Importance and Environment are those of the alerts. They change only together with other labels.
	Importance, Environment string `json:",omitempty"`
	// UndoTime is the time of the latest undo of a remediation.
	UndoTime time.Time `json:",omitzero"`
	// PlanEvents has the plan ID and type of each reported plan event.
	PlanEvents []string
	// Held is true if receivers were not told that the incident opened.
	Held bool
}

func (r record) isReportedOpen() bool { return r.Incident.ID != "" && r.Incident.IsOpen() && !r.Held }

// Snapshot is the current state of a tenant. Both lists are ordered latest first.
type Snapshot struct {
	// Incidents must include those in State.OpenIncidents, unless they were withdrawn.
	Incidents []*diagnosisv1.Incident
	Plans     []*remediationv1.Remediation
	// PlansOnly is true if the incidents are unavailable, so that their records remain unchanged.
	PlansOnly bool
	// Unavailable has the IDs of single incidents that are unavailable. Their records also remain unchanged.
	Unavailable []string
}

// Transition is the result of State.Next.
type Transition struct {
	State State
	// Events lists the new events in order, without IDs.
	Events []event.Event
	// Restored lists the new incidents that were reported before a backup.
	Restored []event.Incident
	// Changed reports whether there are events or an alert started or ended. Otherwise State need
	// not be stored.
	Changed bool

	now time.Time
}

// OpenIncidents returns the sorted IDs of the incidents that are recorded as open.
func (s State) OpenIncidents() []string {
	var ids []string
	for id, r := range s.Records {
		if r.Incident.IsOpen() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Reported returns the latest state of an incident. It returns false unless the incident is open
// and its first cause is the reported one.
func (s State) Reported(id string) (event.Incident, bool) {
	r := s.Records[id]
	return r.Incident, r.isReportedOpen() && r.Incident.Cause.Fault == r.Reported
}

// Next compares a snapshot with s. Incidents that are not live are ignored, as are their plans.
func (s State) Next(snapshot Snapshot, now time.Time) Transition {
	t := Transition{State: State{Records: map[string]record{}}, now: now}
	plans := map[string][]*remediationv1.Remediation{}

	for _, p := range slices.Backward(snapshot.Plans) {
		plans[p.GetIncidentId()] = append(plans[p.GetIncidentId()], p)
	}

	for _, in := range slices.Backward(snapshot.Incidents) {
		if _, duplicate := t.State.Records[in.GetId()]; !duplicate {
			t.updateListed(s.Records[in.GetId()], in, plans[in.GetId()])
		}
	}

	for _, id := range slices.Backward(slices.Sorted(maps.Keys(s.Records))) {
		if _, listed := t.State.Records[id]; !listed {
			r := s.Records[id]
			isUnavailable := snapshot.PlansOnly || slices.Contains(snapshot.Unavailable, id)

			if r.Incident.IsOpen() && !isUnavailable {
				r.Incident.Resolution, r.Incident.EndTime = event.Withdrawn, t.now
				if !r.Held {
					t.emit(event.Resolved, r.Incident, event.Plan{})
				}
			}
			t.updateUnlisted(r, plans[id])
		}
	}
	t.updateAlerts(s.Alerts, plans)
	return t
}

// updateListed handles an incident in the snapshot. r is zero if the incident is new.
func (t *Transition) updateListed(r record, in *diagnosisv1.Incident, plans []*remediationv1.Remediation) {
	isNew := r.Incident.ID == ""
	wasOpen := r.isReportedOpen()
	if isNew && in.GetRestored() { // record its events without repeating them
		defer func(earlier int) { t.Events = t.Events[:earlier] }(len(t.Events))
	}

	// Namespaces accumulate, so that a receiver keeps its alert until the incident ends.
	var affected []string
	isReopened := !r.Incident.IsOpen() && in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	if !isReopened {
		affected = r.Incident.AffectedNamespaces
	}

	if undo := incidentreport.UndoneRevert(in); undo != nil {
		r.UndoTime = undo.GetTime().AsTime()
	}

	r.Incident = event.Summarize(in)
	r.Incident.AffectedNamespaces = addNamespaces(affected, in.GetServiceIds())
	r.Incident.Fix = summarizeFix(plans, r.UndoTime)
	r.Incident.Refusal = refusalOf(plans)

	isCurrent := in.GetLive() && !t.isExpired(r.Incident)
	if isNew && !isCurrent {
		return
	}

	messages := r.unrelayed(in, isNew, wasOpen)
	isOpen := dispatch.IsOpen(in)

	// The replay of a backlog ignores mutes, so an incident may reach the present with an opening.
	if lacksOpening := isNew || r.Held; lacksOpening && in.GetMute() != nil {
		messages = nil
		isOpen = false
	}

	held := !isOpen && (r.Incident.IsOpen() || len(messages) == 0 && (isNew || r.Held))
	t.Changed = t.Changed || held != r.Held
	r.Held = held

	if isNew && in.GetRestored() && !held {
		t.Restored = append(t.Restored, r.Incident)
	}

	// A resolution follows the events of the plan that has caused it.
	var resolution *diagnosisv1.IncidentMessage

	if last := len(messages) - 1; last >= 0 && messages[last].GetKind() == dispatch.Resolved {
		resolution = messages[last]
		messages = messages[:last]
	}

	for _, m := range messages {
		t.relay(&r, m)
	}

	r.updateLocation()
	if isOpen && in.GetMute() == nil {
		t.reportScope(&r)
	}
	t.updatePlans(&r, plans)

	if resolution != nil {
		t.relay(&r, resolution)
	}

	r.Sequence = dispatch.Last(in).GetSequence()
	t.State.Records[in.GetId()] = r
}

// unrelayed returns the messages of an incident that receivers lack. If they lack its opening, as after an outage or
// when a backlog reaches the present, one message with the latest state replaces the history.
func (r record) unrelayed(in *diagnosisv1.Incident, isNew, wasOpen bool) (messages []*diagnosisv1.IncidentMessage) {
	last := dispatch.Last(in)

	isOpen := dispatch.IsOpen(in)
	hasNews := last.GetSequence() > r.Sequence

	if isNew && last != nil || r.Held && (isOpen || hasNews) {
		opening := proto.CloneOf(last)
		opening.Kind = dispatch.Opened

		if page := firstPage(in); page.GetCreateTime() != nil {
			opening.CreateTime = page.GetCreateTime()
			opening.Delay = page.GetDelay()
		}

		if len(r.Incident.Alerts) > 0 { // all of them are new to receivers
			opening.Alerts = r.Incident.Alerts
		}

		// The state does not include a second opinion.
		if opinion := dispatch.LastOpinion(in); isOpen && opinion != nil {
			return append(messages, opening, opinion)
		}
		if isOpen {
			return append(messages, opening)
		}

		resolution := proto.CloneOf(last)
		resolution.Kind = dispatch.Resolved

		return append(messages, opening, resolution)
	}

	for _, m := range in.GetMessages() {
		// An older version may have resolved the incident just before an upgrade.
		isMissedEnd := m == last && m.GetKind() == dispatch.Resolved && wasOpen

		if m.GetSequence() > r.Sequence || isMissedEnd {
			messages = append(messages, m)
		}
	}

	return messages
}

// firstPage returns the first message above the severity info since an incident last opened, or
// else that opening. Receivers have lacked the incident since then.
func firstPage(in *diagnosisv1.Incident) (page *diagnosisv1.IncidentMessage) {
	const info = diagnosisv1.Severity_SEVERITY_INFO

	for _, m := range in.GetMessages() {
		beginsPaging := m.GetKind() == dispatch.Escalated && page.GetSeverity() <= info
		if m.GetKind() == dispatch.Opened || beginsPaging {
			page = m
		}
	}

	return page
}

// relay emits the event for a message, and updates the labels of the alerts.
func (t *Transition) relay(r *record, m *diagnosisv1.IncidentMessage) {
	switch kind := m.GetKind(); kind {
	case dispatch.Opened, dispatch.Escalated:
		if kind == dispatch.Opened || !r.hasPaged() {
			r.AlertScope = event.Scope{}
		}
		if kind == dispatch.Opened {
			r.ReportedNamespace = r.Incident.Namespace
			r.ReportedAffected = r.Incident.AffectedNamespaces
		}

		r.PeakSeverity = m.GetSeverity()
		r.relabel()
	case dispatch.CauseChanged:
		r.relabel()
	case dispatch.Lowered:
		// Alertmanager would repeat the page otherwise. Another label above info would be a new page.
		if m.GetSeverity() == diagnosisv1.Severity_SEVERITY_INFO {
			r.PeakSeverity = m.GetSeverity()
			r.Importance = r.Incident.Importance
		}
	default:
	}

	e := event.ForMessage(m, r.Incident)
	e.Time = t.now

	t.Events = append(t.Events, e)
	t.Changed = true
}

// updateUnlisted handles a recorded incident that is not in the snapshot.
func (t *Transition) updateUnlisted(r record, plans []*remediationv1.Remediation) {
	r.Incident.Fix = summarizeFix(plans, r.UndoTime)
	r.Incident.Refusal = refusalOf(plans)
	t.updatePlans(&r, plans)

	isRetained := !t.isExpired(r.Incident) && len(t.State.Records) < maxRecords
	if r.Incident.IsOpen() || isRetained {
		t.State.Records[r.Incident.ID] = r
	}
}

func (t *Transition) isExpired(in event.Incident) bool {
	return !in.IsOpen() && t.now.Sub(in.EndTime) > MaxAge
}

// addNamespaces returns the sorted union of known and the namespaces of services. It does not modify known.
func addNamespaces(known, serviceIDs []string) []string {
	all := slices.Clone(known)
	for _, id := range serviceIDs {
		if namespace := entity.ParseService(id).Namespace; namespace != "" {
			all = append(all, event.Clip(namespace))
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// reportScope emits Located if the incident has moved to the namespace of its alerts, or if its
// reported cause affects another namespace or has another scope.
func (t *Transition) reportScope(r *record) {
	namespace := r.Location.Namespace
	hasMoved := namespace != r.ReportedNamespace && namespace == r.Incident.Namespace
	hasSpread := r.Incident.Cause.Fault == r.Reported && !slices.Equal(r.ReportedAffected, r.Incident.AffectedNamespaces)
	hasNewScope := r.Incident.Cause.Fault == r.Reported && !reflect.DeepEqual(r.ReportedScope, r.Incident.Scope())
	if !hasMoved && !hasSpread && !hasNewScope {
		return
	}

	if hasMoved {
		r.ReportedNamespace = namespace
	}
	if hasSpread {
		r.ReportedAffected = r.Incident.AffectedNamespaces
	}
	if hasNewScope {
		r.updateScope()
	}

	// A return to the peak causes no event, so receivers must select by the peak.
	located := r.Incident
	located.Severity = incidentreport.EnumWord(r.selectedSeverity())
	t.emit(event.Located, located, event.Plan{})
}

// selectedSeverity returns the peak severity, unless a rule has lowered the importance since.
func (r record) selectedSeverity() diagnosisv1.Severity {
	return min(r.PeakSeverity, rules.Weigh(r.PeakSeverity, r.Incident.Importance))
}

func (r record) hasPaged() bool { return r.PeakSeverity > diagnosisv1.Severity_SEVERITY_INFO }

func (t *Transition) emit(typ event.Type, in event.Incident, p event.Plan) {
	t.Events = append(t.Events, event.Event{Type: typ, Time: t.now, Incident: in, Plan: p})
	t.Changed = true
}
