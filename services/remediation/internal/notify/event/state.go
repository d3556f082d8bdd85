package event

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	// MaxAge is the age at which an event is no longer reported.
	MaxAge = 24 * time.Hour
	// maxRecords is the record count above which resolved incidents are removed before MaxAge,
	// unless they are in the snapshot.
	maxRecords = 500
	// causeHold is how long a new cause must rank first before it is reported. It doubles with each
	// reported change of an incident, up to maxHoldDoublings times.
	causeHold        = 15 * time.Second
	maxHoldDoublings = 6
)

// State records the events reported for one tenant. It is immutable and can be stored as JSON. The
// zero value is the initial state.
type State struct {
	Records map[string]record // by incident ID
	// Alerts lists the firing and recently ended alerts.
	Alerts []Alert
}

type record struct {
	Incident     Incident
	PeakSeverity diagnosisv1.Severity
	// Reported is the last reported cause. Candidate has ranked first since CandidateSince.
	Reported, Candidate Fault
	CandidateSince      time.Time
	CauseChanges        int
	// Location is that of the alerts. It was determined for the entity LocatedID.
	Location  Location
	LocatedID string
	// ReportedNamespace is the namespace of the last Opened or Located event.
	ReportedNamespace string
	// ReportedAffected has the affected namespaces of the last such event for the reported cause.
	ReportedAffected []string `json:",omitempty"`
	// Lowered is the severity to which the importance has limited the incident after it was reported, if it has.
	Lowered diagnosisv1.Severity `json:",omitempty"`
	// ReportedScope is the scope that receivers have last selected by.
	ReportedScope Scope `json:",omitzero"`
	// AlertScope adds the earlier scopes since the incident paged, so that a receiver keeps its alert until the end.
	AlertScope Scope `json:",omitzero"`
	// LaterTeams has the teams of AlertScope other than the first.
	LaterTeams []string `json:",omitempty"`
	// Importance and Environment are those of the alerts. They change only together with other labels.
	Importance, Environment string `json:",omitempty"`
	// IsCohortReported is true once an event has had a cohort.
	IsCohortReported bool
	// UndoTime is the time of the latest undo of a remediation, and ReportedUndoTime that of the latest reported one.
	UndoTime, ReportedUndoTime time.Time `json:",omitzero"`
	// PlanEvents has the plan ID and type of each reported plan event.
	PlanEvents []string
	// Held is true if a mute has prevented the report that the incident opened.
	Held bool
}

func (r record) isReportedOpen() bool { return r.Incident.ID != "" && r.Incident.isOpen() && !r.Held }

// Snapshot is the current state of a tenant. Both lists are ordered latest first.
type Snapshot struct {
	// Incidents must include those in State.OpenIncidents, unless they were withdrawn.
	Incidents []*diagnosisv1.Incident
	Plans     []*remediationv1.Remediation
	// PlansOnly is true if the incidents are unavailable, so that their records remain unchanged.
	PlansOnly bool
}

// Transition is the result of State.Next.
type Transition struct {
	State State
	// Events lists the new events in order, without IDs.
	Events []Event
	// Restored lists the new incidents that were reported before a backup.
	Restored []Incident
	// Changed reports whether there are events or an alert started or ended. Otherwise State need
	// not be stored.
	Changed bool

	now time.Time
}

// OpenIncidents returns the sorted IDs of the incidents that are recorded as open.
func (s State) OpenIncidents() []string {
	var ids []string
	for id, r := range s.Records {
		if r.Incident.isOpen() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Reported returns the latest state of an incident. It returns false unless the incident is open
// and its first cause is the reported one.
func (s State) Reported(id string) (Incident, bool) {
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
			if r.Incident.isOpen() && !snapshot.PlansOnly {
				r.Incident.Resolution, r.Incident.EndTime = Withdrawn, t.now
				if !r.Held {
					t.emit(Resolved, r.Incident, Plan{})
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
	isReopened := !r.Incident.isOpen() && in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	if !isReopened {
		affected = r.Incident.AffectedNamespaces
	}

	if undo := incidentreport.UndoneRevert(in); undo != nil {
		r.UndoTime = undo.GetTime().AsTime()
	}

	r.Incident = summarizeIncident(in)
	r.Incident.AffectedNamespaces = addNamespaces(affected, in.GetServiceIds())
	r.Incident.Fix = summarizeFix(plans, r.UndoTime)

	isCurrent := in.GetLive() && !t.isExpired(r.Incident)
	if isNew && !isCurrent {
		return
	}

	open := r.Incident.isOpen()
	muted := in.GetMute() != nil
	mutedBeforeReport := muted && !wasOpen
	endedWhileHeld := r.Held && !open
	held := mutedBeforeReport || endedWhileHeld
	t.Changed = t.Changed || held != r.Held
	r.Held = held

	if isNew && in.GetRestored() && !held {
		t.Restored = append(t.Restored, r.Incident)
	}

	escalated := !muted && in.GetSeverity() > r.PeakSeverity
	if escalated {
		if !r.hasPaged() {
			r.AlertScope = Scope{}
		}

		r.PeakSeverity = in.GetSeverity()
	}

	// Users consider a page settled once a rule has lowered it, so greater harm is reported as a new one.
	hasRisen := open && r.Lowered != diagnosisv1.Severity_SEVERITY_UNSPECIFIED && in.GetSeverity() > r.Lowered

	switch {
	case muted: // its end is reported if its start was, and so are the plans that have started
	case isNew, open && !wasOpen, hasRisen:
		r.Lowered = diagnosisv1.Severity_SEVERITY_UNSPECIFIED
		r.PeakSeverity = in.GetSeverity() // receivers select a reopened incident anew
		r.Reported = r.Incident.Cause.Fault
		r.Candidate = r.Incident.Cause.Fault
		r.ReportedNamespace = r.Incident.Namespace
		r.ReportedAffected = r.Incident.AffectedNamespaces
		r.IsCohortReported = r.Incident.Cause.Cohort != ""
		r.ReportedUndoTime = r.UndoTime
		r.AlertScope = Scope{}
		r.relabel()
		t.emit(Opened, r.Incident, Plan{})
	case open:
		t.applyImportance(&r)

		hold := causeHold << min(r.CauseChanges, maxHoldDoublings)
		if escalated {
			r.relabel()
			t.emit(Escalated, r.Incident, Plan{})

			hold = 0 // the escalation has already named the first cause
		}
		t.updateCause(&r, in, hold)

		// A cohort needs more requests than the harm does, so it often follows the first event.
		if r.Incident.Cause.Cohort != "" && !r.IsCohortReported {
			r.IsCohortReported = true
			t.emit(CohortFound, r.Incident, Plan{})
		}
	}

	if !muted && !held && r.UndoTime.After(r.ReportedUndoTime) {
		r.ReportedUndoTime = r.UndoTime
		t.emit(RevertUndone, r.Incident, Plan{})
	}

	r.updateLocation()
	if open && !muted {
		t.reportScope(&r)
	}
	t.updatePlans(&r, plans)

	isEndUnreported := isNew || wasOpen
	if !open && !held && isEndUnreported {
		t.emit(Resolved, r.Incident, Plan{})
	}

	t.State.Records[in.GetId()] = r
}

// updateUnlisted handles a recorded incident that is not in the snapshot.
func (t *Transition) updateUnlisted(r record, plans []*remediationv1.Remediation) {
	r.Incident.Fix = summarizeFix(plans, r.UndoTime)
	t.updatePlans(&r, plans)

	isRetained := !t.isExpired(r.Incident) && len(t.State.Records) < maxRecords
	if r.Incident.isOpen() || isRetained {
		t.State.Records[r.Incident.ID] = r
	}
}

func (t *Transition) isExpired(in Incident) bool {
	return !in.isOpen() && t.now.Sub(in.EndTime) > MaxAge
}

// addNamespaces returns the sorted union of known and the namespaces of services. It does not modify known.
func addNamespaces(known, serviceIDs []string) []string {
	all := slices.Clone(known)
	for _, id := range serviceIDs {
		if namespace := entity.ParseService(id).Namespace; namespace != "" {
			all = append(all, clip(namespace))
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
	located.Severity = enumWord(r.selectedSeverity(), "SEVERITY_")
	t.emit(Located, located, Plan{})
}

// applyImportance reports that a rule has lowered the severity. If the incident no longer pages, its alerts become
// info too, because Alertmanager would otherwise repeat the page.
func (t *Transition) applyImportance(r *record) {
	limit := r.selectedSeverity()
	if limit == r.PeakSeverity || limit == r.Lowered {
		return
	}

	r.Lowered = limit
	t.emit(Lowered, r.Incident, Plan{})

	if limit == diagnosisv1.Severity_SEVERITY_INFO {
		r.PeakSeverity = limit
		r.Importance = r.Incident.Importance
	}
}

// selectedSeverity returns the peak severity, unless a rule has lowered the importance since.
func (r record) selectedSeverity() diagnosisv1.Severity {
	return min(r.PeakSeverity, rules.Weigh(r.PeakSeverity, r.Incident.Importance))
}

func (r record) hasPaged() bool { return r.PeakSeverity > diagnosisv1.Severity_SEVERITY_INFO }

// updateCause reports a cause that has ranked first for the hold time, or that a user stated.
func (t *Transition) updateCause(r *record, in *diagnosisv1.Incident, hold time.Duration) {
	first := r.Incident.Cause.Fault
	stated := in.GetFeedback() != nil
	isTiedWithReported := func(c *diagnosisv1.Cause) bool { return c.GetTied() && faultOf(c) == r.Reported }
	if !stated && slices.ContainsFunc(in.GetCauses(), isTiedWithReported) {
		first = r.Reported
	}
	if first != r.Candidate {
		r.Candidate = first
		r.CandidateSince = t.now
	}
	if first == r.Reported {
		return
	}

	if stated || t.now.Sub(r.CandidateSince) >= hold {
		r.Reported = first
		r.CauseChanges++
		r.relabel()
		t.emit(CauseChanged, r.Incident, Plan{})
	}
}

func (t *Transition) updatePlans(r *record, plans []*remediationv1.Remediation) {
	for _, p := range plans {
		for _, c := range classifyPlan(p) {
			key := p.GetId() + " " + string(c.event)
			if !slices.Contains(r.PlanEvents, key) && (c.event != ApprovalRequired || r.Incident.isOpen()) {
				r.PlanEvents = append(slices.Clip(r.PlanEvents), key)
				t.emit(c.event, r.Incident, summarizePlan(p))
			}
		}
	}
}

// planEvent is an event that a plan has reached, with the name of its alert while that is firing.
type planEvent struct {
	event Type
	alert string
}

// classifyPlan returns the events that the state of a plan implies, in order.
func classifyPlan(p *remediationv1.Remediation) (events []planEvent) {
	// Plans without a verification only collect evidence.
	if p.GetMode() == remediationv1.Mode_MODE_AUTOMATIC && p.GetVerification() != nil && p.GetStartTime() != nil {
		started := planEvent{event: PlanStarted}
		if !plan.IsFinal(p.GetState()) {
			started.alert = "TriflowPlanRunning"
		}

		events = append(events, started)
	}
	if p.GetVerification().GetWorsened() {
		events = append(events, planEvent{PlanWorsened, "TriflowPlanWorsened"})
	}

	switch p.GetState() {
	case plan.Planned:
		if p.GetMode() == remediationv1.Mode_MODE_APPROVAL {
			events = append(events, planEvent{ApprovalRequired, "TriflowApprovalRequired"})
		}
	case plan.Recovered, plan.Completed:
		events = append(events, planEvent{event: PlanFinished})
	case plan.Failed, plan.NotRecovered, plan.Inconclusive:
		events = append(events, planEvent{PlanFinished, "TriflowPlanUnsuccessful"})
	}
	return events
}

func (t *Transition) emit(typ Type, in Incident, p Plan) {
	t.Events = append(t.Events, Event{Type: typ, Time: t.now, Incident: in, Plan: p})
	t.Changed = true
}
