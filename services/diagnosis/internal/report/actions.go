package report

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Public returns a copy of the incident of a record as the API shows it, with the effects of user
// actions. It returns nil for a nil record.
func Public(record *diagnosisv1.IncidentRecord) *diagnosisv1.Incident {
	i := proto.CloneOf(record.GetIncident())
	if a := i.GetAcknowledgement(); a != nil {
		setUserEvent(i, acknowledged, "Acknowledged", a)
	}
	if a := i.GetManualResolution(); a != nil {
		SetEnd(i, evidence.Time(record.GetManualEnd()), false)
		setUserEvent(i, resolved, "Resolved", a)
	}
	confirmRemediatedCause(i, record.GetRemediations())
	return i
}

func setUserEvent(i *diagnosisv1.Incident, kind diagnosisv1.TimelineEventKind, verb string, a *diagnosisv1.UserAction) {
	description := verb + " by " + a.GetActor()
	if a.GetComment() != "" {
		description += ": " + a.GetComment()
	}
	setEvents(i, kind, &diagnosisv1.TimelineEvent{Time: a.GetTime(), Kind: kind, Description: description})
}

// AddRemediationEvent adds an event to the timeline of i, which keeps the latest ones.
func AddRemediationEvent(i *diagnosisv1.Incident, now time.Time, description string) {
	events := append(eventsOf(i, remediated), event(evidence.TimeOf(now), remediated, text(description)))
	setEvents(i, remediated, events[max(0, len(events)-maxEventsPerKind):]...)
}

func eventsOf(i *diagnosisv1.Incident, kind diagnosisv1.TimelineEventKind) []*diagnosisv1.TimelineEvent {
	var events []*diagnosisv1.TimelineEvent
	for _, e := range i.GetTimeline() {
		if e.GetKind() == kind {
			events = append(events, e)
		}
	}
	return events
}
