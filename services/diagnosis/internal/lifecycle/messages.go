package lifecycle

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// maxMessages limits the messages of an incident.
const maxMessages = 50

// Abbreviations of the kinds of messages.
const (
	opened       = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_OPENED
	escalated    = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_ESCALATED
	causeChanged = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_CAUSE_CHANGED
	resolved     = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_RESOLVED
)

// messagesFor returns the message, if any, for a change of an incident at a time. before is nil for a new incident.
func messagesFor(before, after *diagnosisv1.Incident, at evidence.Time) []*diagnosisv1.IncidentMessage {
	var kind diagnosisv1.IncidentMessageKind

	switch wasOpen, isOpen := report.IsOpen(before), report.IsOpen(after); {
	case isOpen && !wasOpen:
		kind = opened
	case wasOpen && !isOpen:
		kind = resolved
	case isOpen && after.GetSeverity() > peakSeverity(before):
		kind = escalated
	case isOpen && !report.SameCause(before, after):
		kind = causeChanged
	default:
		return nil
	}

	cause := report.FirstCause(after)

	return []*diagnosisv1.IncidentMessage{{
		Time: timestamppb.New(at.UTC()), Kind: kind, Severity: after.GetSeverity(), Title: after.GetTitle(),
		Verdict: after.GetVerdict(), ServiceId: cause.GetServiceId(), FaultType: cause.GetFaultType(),
	}}
}

// peakSeverity returns the highest severity of an incident since it last opened, as far as its importance still allows.
func peakSeverity(i *diagnosisv1.Incident) diagnosisv1.Severity {
	peak := i.GetSeverity()

	for _, m := range slices.Backward(i.GetMessages()) {
		peak = max(peak, m.GetSeverity())

		if m.GetKind() == opened {
			break
		}
	}

	return min(peak, rules.Weigh(peak, i.GetImportance()))
}

// lastResolution returns the event time of the last message that resolved an incident, or 0.
func lastResolution(i *diagnosisv1.Incident) evidence.Time {
	for _, m := range slices.Backward(i.GetMessages()) {
		if m.GetKind() == resolved {
			return evidence.TimeOf(m.GetTime().AsTime())
		}
	}

	return 0
}

// addMessages adds messages to an incident, which keeps its first one and the latest others.
func addMessages(i *diagnosisv1.Incident, messages ...*diagnosisv1.IncidentMessage) {
	all := slices.Concat(i.GetMessages(), messages)
	slices.SortStableFunc(all, func(a, b *diagnosisv1.IncidentMessage) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })

	if excess := len(all) - maxMessages; excess > 0 {
		all = slices.Delete(all, 1, 1+excess)
	}

	i.Messages = all
}

// Dismiss resolves an open incident on behalf of a user, although its harm may continue.
func Dismiss(record *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) {
	before := report.Public(record)

	record.Incident.ManualResolution = a
	record.ManualEnd = int64(fault(record).End)

	addMessagesSince(record, before)
}

// Regrade applies rules to a record after an edit of them or of its cause, and reports whether the grade has changed.
func Regrade(record *diagnosisv1.IncidentRecord, list rules.List) bool {
	next := grade.Of(record, list)
	if proto.Equal(next, record.GetGrade()) {
		return false
	}

	before := report.Public(record)
	record.Grade = next
	addMessagesSince(record, before)

	return true
}

// addMessagesSince adds the messages for a user's change to a record, given its earlier public form.
func addMessagesSince(record *diagnosisv1.IncidentRecord, before *diagnosisv1.Incident) {
	// The time of a message is that of the telemetry, and it follows the earlier messages.
	end := fault(record).End
	for _, m := range before.GetMessages() {
		end = max(end, evidence.TimeOf(m.GetTime().AsTime()))
	}

	addMessages(record.GetIncident(), messagesFor(before, report.Public(record), end)...)
}
