package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/security/auth"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Abbreviations of the timeline event kinds.
const (
	changed      = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_CHANGE
	started      = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_STARTED
	affected     = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_SYMPTOM
	revised      = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_CAUSE_CHANGED
	resolved     = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_RESOLVED
	reviewed     = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_FEEDBACK
	acknowledged = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_ACKNOWLEDGED
	remediated   = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_REMEDIATION
	alerted      = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_ALERT
	noted        = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_NOTE
	disposed     = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_DISPOSITION
	linked       = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_LINK
	withheld     = diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_WITHHELD
)

// maxEventsPerKind limits the symptoms, revisions, remediation events and alerts in a timeline.
const maxEventsPerKind = 10

var changeNames = map[diagnosisv1.ChangeKind]string{
	diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY:  "Deploy",
	diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG:  "Configuration change",
	diagnosisv1.ChangeKind_CHANGE_KIND_FLAG:    "Feature flag change",
	diagnosisv1.ChangeKind_CHANGE_KIND_RESTART: "Restart",
	diagnosisv1.ChangeKind_CHANGE_KIND_SCALE:   "Scaling",
	diagnosisv1.ChangeKind_CHANGE_KIND_EVENT:   "Kubernetes event",
}

// DescribeChange returns a phrase such as "Deploy of cart (2.0)".
func DescribeChange(c *diagnosisv1.Change) string {
	if c.GetObject() != nil && c.GetDescription() != "" {
		return c.GetDescription()
	}

	description := changeNames[c.GetKind()] + " of " + c.GetService()
	if detail := cmp.Or(c.GetVersion(), c.GetReason()); detail != "" {
		description += " (" + detail + ")"
	}
	return description
}

func startEvent(start evidence.Time) *diagnosisv1.TimelineEvent {
	return event(start, started, "The incident began")
}

// changeEvents returns the events of the changes that are implicated, or follow the start of an incident.
func changeEvents(changes []result.Change, start evidence.Time) (events []*diagnosisv1.TimelineEvent) {
	listed := map[string]*diagnosisv1.TimelineEvent{}

	for _, c := range changes {
		description := DescribeChange(change(c))
		if (c.Implicated || c.Time >= start) && listed[description] == nil {
			listed[description] = event(c.Time, changed, description)
			events = append(events, listed[description])
		}

		// A deploy that is both reported and found in telemetry has one event.
		if e := listed[description]; c.Actor != "" && e.GetDescription() == description {
			e.Description += ", reported by " + auth.ShortName(c.Actor)
		}
	}

	return events
}

// SetEnd sets the time of the latest symptom of i, its state and the corresponding event.
func SetEnd(i *diagnosisv1.Incident, last evidence.Time, ongoing bool) {
	i.LastTime = timestamp(last)
	if ongoing {
		i.State, i.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, nil
		i.Adopted = false
		setEvents(i, resolved)
		return
	}

	description := "The symptoms ended"
	if i.GetAdopted() {
		description = "The symptoms continue, and their level is now the usual one"
	}

	i.State, i.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, timestamp(last)
	setEvents(i, resolved, event(last, resolved, description))
}

// SetFeedback sets the feedback of i and the corresponding title and event.
func SetFeedback(i *diagnosisv1.Incident, f *diagnosisv1.Feedback) {
	cause := fmt.Sprintf("%s (%s)", f.GetService(), words(f.GetFaultType()))
	action, title := "Cause corrected", "Corrected cause: "+cause
	if f.GetConfirmed() {
		action, title = "Cause confirmed", FirstCause(i).GetTitle()
	}

	description := fmt.Sprintf("%s by %s: %s", action, auth.ShortName(f.GetActor()), cause)
	i.Feedback, i.Title = f, title
	setEvents(i, reviewed, &diagnosisv1.TimelineEvent{Time: f.GetCreateTime(), Kind: reviewed, Description: description})
}

// RemoveFeedback reverses SetFeedback.
func RemoveFeedback(i *diagnosisv1.Incident, actor string) {
	i.Feedback = nil
	i.Title = cmp.Or(FirstCause(i).GetTitle(), strings.TrimSuffix(i.GetImpact().GetSummary(), "."))

	setEvents(i, reviewed, &diagnosisv1.TimelineEvent{Time: i.GetUpdateTime(), Kind: reviewed, Description: "Feedback removed by " + auth.ShortName(actor)})
}

// RecordRevisions copies the revisions in the timeline of previous to i, and adds one if their first
// causes differ.
func RecordRevisions(i, previous *diagnosisv1.Incident) {
	events := eventsOf(previous, revised)
	if !SameCause(i, previous) {
		events = append(events, event(Fault(i).End, revised, fmt.Sprintf("The cause changed from %s to %s", nameCause(previous), nameCause(i))))
	}
	setEvents(i, revised, events[max(0, len(events)-maxEventsPerKind):]...)
}

// nameCause returns a phrase such as "cart (down)".
func nameCause(i *diagnosisv1.Incident) string {
	c := FirstCause(i)
	if c == nil {
		return "none"
	}

	return fmt.Sprintf("%s (%s)", c.GetService(), words(c.GetFaultType()))
}

// setEvents replaces the events of one kind and sorts the timeline.
func setEvents(i *diagnosisv1.Incident, kind diagnosisv1.TimelineEventKind, events ...*diagnosisv1.TimelineEvent) {
	i.Timeline = slices.DeleteFunc(i.GetTimeline(), func(e *diagnosisv1.TimelineEvent) bool { return e.GetKind() == kind })
	i.Timeline = append(i.Timeline, events...)
	slices.SortStableFunc(i.GetTimeline(), compareEvents)
}

// compareEvents orders events by time and then by kind.
func compareEvents(a, b *diagnosisv1.TimelineEvent) int {
	if c := a.GetTime().AsTime().Compare(b.GetTime().AsTime()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetKind(), b.GetKind())
}

func event(t evidence.Time, kind diagnosisv1.TimelineEventKind, description string) *diagnosisv1.TimelineEvent {
	return &diagnosisv1.TimelineEvent{Time: timestamp(t), Kind: kind, Description: description}
}

func words[S ~string](name S) string { return strings.ReplaceAll(string(name), "_", " ") }

// SetAlerts adds the first alerts to the timeline of i, one for each name and entity. alerts is sorted
// latest first.
func SetAlerts(i *diagnosisv1.Incident, alerts []*diagnosisv1.Alert) {
	var events []*diagnosisv1.TimelineEvent
	listed := map[string]bool{}
	for _, a := range slices.Backward(alerts) {
		description := "Alert " + a.GetName() + " fired"
		if a.GetServiceId() != "" {
			description += " for " + entity.ServiceName(a.GetServiceId())
		}

		if !listed[description] && len(events) < maxEventsPerKind {
			listed[description] = true
			events = append(events, &diagnosisv1.TimelineEvent{Time: a.GetStartTime(), Kind: alerted, Description: description})
		}
	}
	setEvents(i, alerted, events...)
}
