package report

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/security/auth"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Public returns a copy of the incident of a record as the API shows it, with the effects of rules and user
// actions. It returns nil for a nil record.
func Public(record *diagnosisv1.IncidentRecord) *diagnosisv1.Incident {
	i := Graded(record)
	if a := i.GetAcknowledgement(); a != nil {
		setEvents(i, acknowledged, userEvent(acknowledged, "Acknowledged", a))
	}
	if i.GetDisposition() != nil && IsOpen(i) {
		SetEnd(i, Fault(record.GetAtDisposition().GetIncident()).End, false)
		setEvents(i, resolved) // the symptoms have not ended
	}
	if a := i.GetManualResolution(); a != nil {
		SetEnd(i, evidence.Time(record.GetManualEnd()), false)
		setEvents(i, resolved, userEvent(resolved, "Resolved", a))
	}

	if len(i.GetNotes()) > 0 {
		var events []*diagnosisv1.TimelineEvent
		for _, note := range i.GetNotes() {
			events = append(events, userEvent(noted, "Note", note))
		}

		setEvents(i, noted, events...)
	}

	if undone := incidentreport.DescribeUndoneRevert(i); undone != "" {
		i.Warnings = slices.Insert(i.GetWarnings(), 0, undone)
	}

	confirmRemediatedCause(i, record.GetRemediations())
	return i
}

// SetDisposition sets the disposition of an incident, or removes it if d has no kind. It adds an event.
func SetDisposition(record *diagnosisv1.IncidentRecord, d *diagnosisv1.Disposition) {
	i := record.GetIncident()
	if d.GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_UNSPECIFIED {
		addEvent(i, userEvent(disposed, "Mark as "+incidentreport.DispositionPhrase(i.GetDisposition())+" removed", d.GetAction()))
		i.Disposition = nil
		record.AtDisposition = nil
		return
	}

	addEvent(i, userEvent(disposed, "Marked as "+incidentreport.DispositionPhrase(d), d.GetAction()))
	i.Disposition = d
	i.ReopenReason = ""

	marked := Summary(proto.CloneOf(i))
	marked.View = nil
	marked.Impact = proto.CloneOf(i.GetImpact())
	record.AtDisposition = &diagnosisv1.IncidentRecord{Incident: marked, Signals: record.GetSignals()}
}

// VoidDisposition removes the disposition of an incident whose harm has grown or changed. reason says how.
func VoidDisposition(record *diagnosisv1.IncidentRecord, reason string) {
	i := record.GetIncident()
	phrase := incidentreport.DispositionPhrase(i.GetDisposition())

	addEvent(i, event(Fault(i).End, disposed, "No longer marked as "+phrase+", because "+reason))
	i.ReopenReason = "It was marked as " + phrase + ", but " + reason + "."
	i.Disposition = nil
	record.AtDisposition = nil
}

// Reopen removes the disposition and the manual resolution of an incident, if it has any. reason is as in VoidDisposition.
func Reopen(record *diagnosisv1.IncidentRecord, reason string) {
	i := record.GetIncident()
	if i.GetDisposition() != nil {
		VoidDisposition(record, reason)
	}

	resolution := i.GetManualResolution()
	if resolution == nil {
		return
	}

	addEvent(i, userEvent(disposed, "Resolved", resolution))
	addEvent(i, event(Fault(i).End, disposed, "Reopened, because "+reason))

	i.ReopenReason = "It was resolved by " + auth.ShortName(resolution.GetActor()) + ", but " + reason + "."
	i.ManualResolution = nil
	record.ManualEnd = 0
}

func userEvent(kind diagnosisv1.TimelineEventKind, verb string, a *diagnosisv1.UserAction) *diagnosisv1.TimelineEvent {
	description := verb + " by " + auth.ShortName(a.GetActor())
	if a.GetComment() != "" {
		description += ": " + a.GetComment()
	}
	return &diagnosisv1.TimelineEvent{Time: a.GetTime(), Kind: kind, Description: description}
}

// AddRemediationEvent adds an event to the timeline of i, which keeps the latest ones.
func AddRemediationEvent(i *diagnosisv1.Incident, now time.Time, description string) {
	addEvent(i, event(evidence.TimeOf(now), remediated, text(description)))
}

// addEvent adds an event to the timeline of i, which keeps the latest ones of its kind.
func addEvent(i *diagnosisv1.Incident, e *diagnosisv1.TimelineEvent) {
	events := append(eventsOf(i, e.GetKind()), e)
	setEvents(i, e.GetKind(), events[max(0, len(events)-maxEventsPerKind):]...)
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

// confirmRemediatedCause confirms the first cause of a resolved incident if its last remediation
// addressed that cause, was verified, and no symptom followed. The verdict of an open incident must not
// change, because a confirmed cause allows automatic plans.
func confirmRemediatedCause(i *diagnosisv1.Incident, remediations []*diagnosisv1.IncidentRecord_Remediation) {
	cause, events := FirstCause(i), eventsOf(i, remediated)
	isCorrected := i.GetFeedback() != nil && !i.GetFeedback().GetConfirmed()
	if IsOpen(i) || isCorrected || cause == nil || len(events) == 0 {
		return
	}

	var outcome *diagnosisv1.ReportOutcomeRequest
	for _, r := range remediations {
		outcome = cmp.Or(r.GetOutcome(), outcome)
	}

	addressedCause := outcome.GetServiceId() == cause.GetServiceId() && outcome.GetFaultType() == cause.GetFaultType()
	hasRecurred := i.GetLastTime().AsTime().After(events[len(events)-1].GetTime().AsTime())
	if !outcome.GetRecovered() || !addressedCause || hasRecurred {
		return
	}

	i.Verdict = diagnosisv1.Verdict_VERDICT_CONFIRMED
	i.Title = cause.GetTitle()
	cause.Confidence = max(cause.GetConfidence(), result.DirectConfidence)
	cause.Explanation += " A verified remediation ended the symptoms: " + text(outcome.GetTitle()) + "."
}
