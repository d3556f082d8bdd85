package dispatch

import (
	"slices"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// log is what receivers know of an incident.
type log struct {
	// last is the latest message other than a second opinion, cause the latest one that has reported a cause, and
	// resolution the latest of its kind. Each may be nil.
	last, cause, resolution *diagnosisv1.IncidentMessage
	causeChanges            int

	// These describe the time since the incident last opened.
	isOpen, isLowered, hasCohort bool
	severity                     diagnosisv1.Severity
	opinion                      *diagnosisv1.IncidentMessage
}

func newLog(i *diagnosisv1.Incident) (sent log) {
	for _, m := range i.GetMessages() {
		switch m.GetKind() {
		case Opened:
			sent = log{isOpen: true, cause: m, resolution: sent.resolution, causeChanges: sent.causeChanges, severity: m.GetSeverity()}
		case Escalated:
			sent.cause = m
			sent.severity = m.GetSeverity()
		case Lowered:
			sent.isLowered = true
			sent.severity = m.GetSeverity()
		case CauseChanged:
			sent.cause = m
			sent.causeChanges++
		case Resolved:
			sent.isOpen = false
			sent.resolution = m
		case SecondOpinion:
			sent.opinion = m
			continue
		default:
		}

		sent.last = m
		sent.hasCohort = sent.hasCohort || m.GetHasCohort()
	}

	return sent
}

// hasOtherCause reports whether the cause of an incident is neither the reported one nor tied with it.
func (sent log) hasOtherCause(i *diagnosisv1.Incident) bool {
	isReported := func(c *diagnosisv1.Cause) bool {
		// Any service of a faulty node can represent it.
		isSameNode := c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_NODE && i.GetTitle() == sent.cause.GetTitle()

		return (c.GetServiceId() == sent.cause.GetServiceId() || isSameNode) && c.GetFaultType() == sent.cause.GetFaultType()
	}

	for _, c := range i.GetCauses() {
		if i.GetFeedback() == nil && c.GetTied() && isReported(c) {
			return false
		}
	}

	return !isReported(playbook.CauseOf(i))
}

// trim removes old messages beyond maxMessages. It keeps the last one of each kind, from which the log follows.
func trim(i *diagnosisv1.Incident) {
	for n := 1; len(i.GetMessages()) > maxMessages; n++ {
		kind := i.GetMessages()[n].GetKind()

		if slices.ContainsFunc(i.GetMessages()[n+1:], func(m *diagnosisv1.IncidentMessage) bool { return m.GetKind() == kind }) {
			i.Messages = slices.Delete(i.GetMessages(), n, n+1)
		}
	}
}

// IsOpen reports whether the messages of an incident say that it is open.
func IsOpen(i *diagnosisv1.Incident) bool { return newLog(i).isOpen }

// IsPaging reports whether the messages of an incident say that it is open and above the severity info.
func IsPaging(i *diagnosisv1.Incident) bool {
	sent := newLog(i)
	return sent.isOpen && sent.severity > info
}

// Last returns the latest message of an incident, or nil.
func Last(i *diagnosisv1.Incident) *diagnosisv1.IncidentMessage {
	if len(i.GetMessages()) == 0 {
		return nil
	}

	return i.GetMessages()[len(i.GetMessages())-1]
}

// LastOpinion returns the latest message of an incident with a second opinion since it last opened, or nil.
func LastOpinion(i *diagnosisv1.Incident) *diagnosisv1.IncidentMessage { return newLog(i).opinion }
