package notify

import (
	"slices"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

// subscription is the state of an incident that a receiver was last sent. A receiver gets updates
// only for the incidents to which it is subscribed.
type subscription struct {
	Severity string
	Fault    event.Fault
	// PendingPlan is the title of the plan that awaits approval. A plan that replaces a void one
	// has another ID, but usually the same title.
	PendingPlan string `json:",omitempty"`
	// Thread is the timestamp of the incident's message in a Slack channel.
	Thread string `json:",omitempty"`
	// PageDelay is the delay of that message, which its edits must keep.
	PageDelay event.Delay `json:",omitzero"`
}

// subscriptions has the subscriptions of one receiver by incident ID.
type subscriptions map[string]subscription

func newSubscription(in event.Incident) subscription {
	s := subscription{Severity: in.Severity, Fault: in.Cause.Fault}
	if in.Fix.IsPending() {
		s.PendingPlan = in.Fix.Title
	}
	return s
}

// filter returns the event that r gets in place of e, or false if it gets none.
func (all subscriptions) filter(r receiver.Receiver, e event.Event) (event.Event, bool) {
	s, isSubscribed := all[e.Incident.ID]

	switch {
	case e.Type == event.Opened:
		return e, r.Selector.MatchesIncident(e.Incident)
	case !isSubscribed && e.Type == event.PlanStarted:
		// A change that nobody has approved matters as much as a warning.
		selected := e.Incident
		if selected.Severity == "info" {
			selected.Severity = "warning"
		}

		e.Type = event.Opened
		return e, r.Selector.MatchesIncident(selected)
	case !isSubscribed:
		mayBecomeSelected := slices.Contains([]event.Type{event.Escalated, event.CauseChanged, event.Spread, event.Located}, e.Type)
		e.Type = event.Opened
		return e, mayBecomeSelected && r.Selector.MatchesIncident(e.Incident)
	case e.Type == event.Located:
		return e, false
	default:
		return e, !r.Kind.IsChat() || len(e.NewAlerts)+len(e.Errors) > 0 || !s.isRedundant(e)
	}
}

// isRedundant reports whether an update tells a person nothing that matters.
func (s subscription) isRedundant(e event.Event) bool {
	switch e.Type {
	case event.Escalated:
		return event.SeverityRank(e.Incident.Severity) <= event.SeverityRank(s.Severity)
	case event.Lowered:
		return true
	case event.CauseChanged:
		return e.Incident.Cause.Fault == s.Fault
	case event.ApprovalRequired:
		return s.PendingPlan != "" && e.Plan.Title == s.PendingPlan
	case event.PlanVoided:
		isReplaced := e.Incident.Fix.IsPending() && e.Incident.Fix.Title == e.Plan.Title
		return isReplaced || e.Plan.Title != s.PendingPlan
	case event.PlanFinished:
		return e.Plan.IsSuccessful() // the resolution names the fix
	default:
		return false
	}
}

// record updates the subscription of an incident after the receiver has accepted e, possibly in a thread.
func (all subscriptions) record(e event.Event, thread string) {
	s := all[e.Incident.ID]

	switch e.Type {
	case event.Opened:
		s = newSubscription(e.Incident)
		s.PageDelay = e.Delay
	case event.Escalated: // its title names the cause
		s.Severity = e.Incident.Severity
		s.Fault = e.Incident.Cause.Fault
	case event.CauseChanged:
		s.Fault = e.Incident.Cause.Fault
	case event.ApprovalRequired:
		s.PendingPlan = e.Plan.Title
	case event.PlanVoided, event.PlanFinished:
		s.PendingPlan = ""
	default:
	}

	s.Thread = thread
	all[e.Incident.ID] = s
}
