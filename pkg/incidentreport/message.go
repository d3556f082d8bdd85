package incidentreport

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Message is a message of an incident, with the properties that depend on the incident and its earlier messages.
type Message struct {
	*diagnosisv1.IncidentMessage
	IncidentID string
	// IsPage is true for the first message above the severity INFO since the incident opened or reopened.
	IsPage bool
	// Delay is the time since the start of the incident, rounded to seconds.
	Delay time.Duration
}

// Messages returns the messages of some incidents, oldest first.
func Messages(incidents ...*diagnosisv1.Incident) []Message {
	var all []Message
	for _, i := range incidents {
		all = append(all, messagesOf(i)...)
	}

	slices.SortStableFunc(all, func(a, b Message) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return all
}

func messagesOf(i *diagnosisv1.Incident) (messages []Message) {
	var hasPaged bool

	for _, m := range i.GetMessages() {
		if m.GetKind() == diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_OPENED {
			hasPaged = false
		}

		isResolution := m.GetKind() == diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_RESOLVED
		isUrgent := m.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO && !isResolution
		delay := m.GetTime().AsTime().Sub(i.GetStartTime().AsTime())

		messages = append(messages, Message{
			IncidentMessage: m,
			IsPage:          isUrgent && !hasPaged,
			Delay:           max(0, delay).Round(time.Second), // a later analysis may have moved the start
			IncidentID:      i.GetId(),
		})

		hasPaged = hasPaged || isUrgent
	}
	return messages
}

// SendTime returns the time at which m was sent or, if its incident is not live, would have been due.
func (m Message) SendTime() *timestamppb.Timestamp { return cmp.Or(m.GetCreateTime(), m.GetTime()) }

// Label returns the kind of m in words, such as "cause changed" or "opened (page)".
func (m Message) Label() string {
	kind := strings.ReplaceAll(EnumWord(m.GetKind()), "_", " ")
	if m.IsPage {
		return kind + " (page)"
	}
	return kind
}
