// Package dispatch decides which messages an incident sends, for live data and for replays.
//
// It compares an incident with the messages that it has sent, as Alertmanager compares a group with its notification
// log. A message is stored with its incident, in one write, so a crash can neither lose nor repeat it. The package
// performs no I/O, and its times are event times.
package dispatch

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// SpreadInterval is the time after a message in which further alerts are collected for the next one.
	SpreadInterval = 40 * time.Second
	// LateDelay is the delay from which detection is falling behind.
	LateDelay = time.Minute
	// causeInterval is the time between a message and the report of another cause. It doubles with each such
	// report, up to maxDoublings times.
	causeInterval = 10 * time.Second
	maxDoublings  = 6
	// maxErrors limits the errors that a message quotes.
	maxErrors = 2
	// maxMessages limits the messages that an incident keeps: its first one and the latest others.
	maxMessages = 50
)

// The kinds of messages.
const (
	None         = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_UNSPECIFIED
	Opened       = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_OPENED
	Escalated    = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_ESCALATED
	Lowered      = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_LOWERED
	CauseChanged = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_CAUSE_CHANGED
	Spread       = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_SPREAD
	CohortFound  = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_COHORT_FOUND
	RevertUndone = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_REVERT_UNDONE
	Resolved     = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_RESOLVED
	// SecondOpinion is never the kind of a Decision. See SendOpinion.
	SecondOpinion = diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_SECOND_OPINION
)

const info = diagnosisv1.Severity_SEVERITY_INFO

// Decision is what an incident has to send.
type Decision struct {
	// Kind is None if there is nothing to send.
	Kind diagnosisv1.IncidentMessageKind
	// Due is the earliest time of the message. It is zero if the message is urgent.
	Due time.Time
	// Withheld has a sentence for each reason for which something is not sent.
	Withheld []string
}

// Next returns the next message of an incident, to which rules, mutes and the actions of users have been applied.
func Next(i *diagnosisv1.Incident) Decision {
	d := newLog(i).compare(i)
	_, d.Withheld = unannounced(i)

	// Receivers that know of an incident are always told of its end.
	if m := i.GetMute(); m != nil && d.Kind != None && d.Kind != Resolved {
		return Decision{Withheld: []string{fmt.Sprintf("Messages are withheld by the mute of %s: %s", m.GetActor(), m.GetReason())}}
	}

	return d
}

// compare returns the most important difference between an incident and what receivers know of it.
func (sent log) compare(i *diagnosisv1.Incident) Decision {
	isOpen := i.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
	isWorse := i.GetSeverity() > sent.severity

	switch {
	case isOpen && !sent.isOpen, isOpen && isWorse && sent.isLowered: // users consider a lowered page settled
		return Decision{Kind: Opened}
	case sent.last != nil && undoTime(i).AsTime().After(sent.last.GetUndoTime().AsTime()):
		return Decision{Kind: RevertUndone}
	case !isOpen && sent.isOpen:
		return Decision{Kind: Resolved}
	case !isOpen:
		return Decision{}
	case isWorse:
		return Decision{Kind: Escalated}
	case rules.Weigh(sent.severity, i.GetImportance()) < sent.severity:
		return Decision{Kind: Lowered}
	}

	return sent.compareDetails(i)
}

// compareDetails returns the update of an open incident whose severity is known to receivers.
func (sent log) compareDetails(i *diagnosisv1.Incident) Decision {
	pending, _ := unannounced(i)
	lastTime := sent.last.GetTime().AsTime()

	causeWait := causeInterval << min(sent.causeChanges, maxDoublings)
	if len(pending) > 0 || hasNewError(i) {
		causeWait = min(causeWait, SpreadInterval)
	}

	switch hasOtherCause := sent.hasOtherCause(i); {
	case hasOtherCause && i.GetFeedback() != nil:
		return Decision{Kind: CauseChanged}
	case hasOtherCause:
		return Decision{Kind: CauseChanged, Due: lastTime.Add(causeWait)}
	case hasCohort(i) && !sent.hasCohort:
		return Decision{Kind: CohortFound}
	case len(pending) > 0, hasNewError(i):
		return Decision{Kind: Spread, Due: lastTime.Add(SpreadInterval)}
	}

	return Decision{}
}

// unannounced returns the alerts of paging severity that a message must name, and why others need none.
func unannounced(i *diagnosisv1.Incident) (pending []*diagnosisv1.IncidentAlert, withheld []string) {
	for _, a := range i.GetAlerts() {
		if a.GetAnnounced() || a.GetSeverity() <= info {
			continue
		}

		if reason := reasonToWithhold(i, a); reason == "" {
			pending = append(pending, a)
		} else {
			withheld = append(withheld, fmt.Sprintf("%s does not page, because %s", incidentreport.AlertName(a), reason))
		}
	}

	return pending, withheld
}

// hasNewError reports whether a firing alert has another error than when it paged.
func hasNewError(i *diagnosisv1.Incident) bool {
	return slices.ContainsFunc(i.GetAlerts(), func(a *diagnosisv1.IncidentAlert) bool {
		return a.GetHasNewError() && a.GetAnnounced() && a.GetResolveTime() == nil && reasonToWithhold(i, a) == ""
	})
}

func reasonToWithhold(i *diagnosisv1.Incident, a *diagnosisv1.IncidentAlert) string {
	hasLowImportance := slices.ContainsFunc(i.GetHarmedOperations(), func(op *diagnosisv1.HarmedOperation) bool {
		return op.GetServiceId() == a.GetServiceId() && op.GetOperation() == a.GetOperation() && op.GetImportance() == rules.Low
	})

	hasNeverFired := a.GetResolveTime() != nil && proto.Equal(a.GetResolveTime(), a.GetLastTime())

	switch {
	case i.GetManualResolution() != nil, i.GetDisposition() != nil:
		return "a user has closed the incident"
	case hasNeverFired, i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED && !IsOpen(i):
		return "it ended before a message could be sent"
	case i.GetDowngrade() != nil:
		return "a user has marked an identical incident as a false alarm"
	case hasLowImportance, i.GetSeverity() <= info:
		return "its importance is low"
	}

	return ""
}

// Send appends the messages that are due at a time to an incident, and marks the alerts that they name. If flush is true,
// no later call is expected, so nothing waits. It returns the decision that remains.
func Send(i *diagnosisv1.Incident, now time.Time, flush bool) Decision {
	return SendLate(i, now, flush, 0)
}

// SendLate is like Send for a time that Triflow has reached with a delay. From event.LateDelay on, the messages state it.
func SendLate(i *diagnosisv1.Incident, now time.Time, flush bool, delay time.Duration) Decision {
	if last := newLog(i).last.GetTime().AsTime(); last.After(now) {
		now = last
	}

	if IsPaging(i) {
		markRepeatedAlerts(i, now)
	}

	for {
		d := Next(i)
		if d.Kind == None || d.Due.After(now) && !flush {
			return d
		}

		i.Messages = append(i.Messages, newMessage(i, d.Kind, now, delay))
		trim(i)
	}
}

func newMessage(i *diagnosisv1.Incident, kind diagnosisv1.IncidentMessageKind, now time.Time, delay time.Duration) *diagnosisv1.IncidentMessage {
	sent, cause := newLog(i), playbook.CauseOf(i)

	m := &diagnosisv1.IncidentMessage{
		Sequence: Last(i).GetSequence() + 1, Time: timestamppb.New(now), Kind: kind, Severity: i.GetSeverity(), Title: i.GetTitle(),
		Verdict: i.GetVerdict(), ServiceId: cause.GetServiceId(), FaultType: cause.GetFaultType(), HasCohort: hasCohort(i), UndoTime: undoTime(i),
	}
	if delay >= event.LateDelay {
		m.Delay = durationpb.New(delay.Round(time.Second))
	}

	if kind == Lowered {
		m.Severity = rules.Weigh(sent.severity, i.GetImportance())
	}

	if kind == RevertUndone && !sent.isOpen { // scripts take any higher severity after a resolution for a page
		m.Severity = info
	}

	pending, _ := unannounced(i)
	m.Alerts = incidentreport.AlertNames(pending)

	for _, a := range i.GetAlerts() {
		isNews := slices.Contains(pending, a) || a.GetHasNewError() && a.GetAnnounced()
		if isNews {
			a.Announced = true
			a.HasNewError = false
		}

		// Without a cause, only the errors tell the titles of two incidents apart.
		isQuoted := isNews || kind == Resolved && cause == nil && a.GetAnnounced()

		if isQuoted && a.GetError() != "" && len(m.GetErrors()) < maxErrors && !slices.Contains(m.GetErrors(), a.GetError()) {
			m.Errors = append(m.Errors, a.GetError())
		}
	}

	e := event.ForMessage(m, event.Summarize(i)).Masked()
	if isFirstPage := kind == Escalated && sent.severity == info; isFirstPage {
		e.Type = event.Opened // by default, receivers are not sent the severity info
	}

	m.Text = event.Message{Event: e, Cluster: i.GetCluster()}.String()

	// The facts of the incident will grow, and the evaluation of a replay needs those of the page.
	if e.Type == event.Opened && m.GetSeverity() > info && !i.GetLive() {
		m.Difference = i.GetDifference()
		m.Cohort = incidentview.Of(i).GetCohort()
	}

	return m
}

// SendOpinion appends a message with the answer of a language model, if it names another entity than the previous one.
// It reports whether it did. The message follows only a page, and changes neither the time nor the contents of any other message.
func SendOpinion(i *diagnosisv1.Incident, now time.Time) bool {
	sent, answer := newLog(i), i.GetSecondOpinion().GetAnswer()

	isNews := sent.opinion == nil || sent.opinion.GetAnswer().GetEntity() != answer.GetEntity()
	concernsEarlierFault := sent.resolution != nil && !answer.GetPeriod().GetEndTime().AsTime().After(sent.resolution.GetTime().AsTime())

	if answer.GetEntity() == "" || !isNews || concernsEarlierFault || !IsPaging(i) || i.GetMute() != nil {
		return false
	}

	if last := Last(i).GetTime().AsTime(); last.After(now) {
		now = last
	}

	m := &diagnosisv1.IncidentMessage{
		Sequence: Last(i).GetSequence() + 1, Time: timestamppb.New(now), Kind: SecondOpinion, Answer: answer,
		Severity: sent.severity, Title: sent.last.GetTitle(), Verdict: sent.last.GetVerdict(),
		ServiceId: sent.last.GetServiceId(), FaultType: sent.last.GetFaultType(), UndoTime: sent.last.GetUndoTime(),
	}
	m.Text = event.Message{Event: event.ForMessage(m, event.Summarize(i)).Masked(), Cluster: i.GetCluster()}.String()

	i.Messages = append(i.Messages, m)
	trim(i)

	return true
}

func hasCohort(i *diagnosisv1.Incident) bool {
	return playbook.CauseOf(i).GetCohort().GetStatement() != ""
}

func undoTime(i *diagnosisv1.Incident) *timestamppb.Timestamp {
	return incidentreport.UndoneRevert(i).GetTime()
}
