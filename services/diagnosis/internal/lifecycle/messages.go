package lifecycle

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/opinion"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Policy holds the decisions of users that affect the messages of a tenant, other than its rules.
type Policy struct {
	// Precedents is sorted by ID.
	Precedents []*history.Precedent
	Mutes      []*diagnosisv1.Mute
	// Now is the wall-clock time.
	Now time.Time
	// Delay is the time by which detection is behind the telemetry.
	Delay time.Duration
}

// public returns an incident as receivers get it. Mutes do not apply to a replay.
func (p Policy) public(record *diagnosisv1.IncidentRecord) *diagnosisv1.Incident {
	i := report.Public(record)
	history.Apply(i, record, p.Precedents)

	if i.GetLive() {
		i.Mute = report.MuteOf(i, p.Mutes, p.Now)
	}

	return i
}

// NeedsFacts reports whether the next message of an incident may have facts.
func (p Policy) NeedsFacts(record *diagnosisv1.IncidentRecord) bool {
	kind := dispatch.Next(p.public(record)).Kind
	return kind == dispatch.Opened || kind == dispatch.Escalated || kind == dispatch.Resolved
}

// Dispatch adds the messages that are due at an event time to a record, and the reasons for the withheld ones. flush is as
// in dispatch.Send. It returns the time at which the next message is due, or 0.
func (p Policy) Dispatch(record *diagnosisv1.IncidentRecord, at evidence.Time, flush bool) (due evidence.Time) {
	public := p.public(record)
	next := dispatch.SendLate(public, at.UTC(), flush, p.Delay)

	i := record.GetIncident()
	if dispatch.Last(public).GetSequence() != dispatch.Last(i).GetSequence() {
		i.UpdateTime = timestamppb.New(p.Now)
	}

	p.setMessages(i, public.GetMessages())
	i.Alerts = public.GetAlerts()
	report.AddWithheld(i, at, next.Withheld)

	if next.Kind == dispatch.None {
		return 0
	}

	return evidence.TimeOf(next.Due)
}

// setMessages replaces the messages of an incident, and dates the new ones if it is live.
func (p Policy) setMessages(i *diagnosisv1.Incident, messages []*diagnosisv1.IncidentMessage) {
	known := dispatch.Last(i).GetSequence()

	for _, m := range messages {
		if i.GetLive() && m.GetSequence() > known {
			m.CreateTime = timestamppb.New(p.Now)
		}
	}

	i.Messages = messages
}

// DispatchOpinion adds the message for a second opinion to a record, and reports whether one was due.
func (p Policy) DispatchOpinion(record *diagnosisv1.IncidentRecord, o *diagnosisv1.SecondOpinion) bool {
	public := p.public(record)
	opinion.Attach(public, o)

	if !dispatch.SendOpinion(public, fault(record).End.UTC()) {
		return false
	}

	p.setMessages(record.GetIncident(), public.GetMessages())
	record.Incident.UpdateTime = timestamppb.New(p.Now)

	return true
}

// DispatchEdit adds the messages that follow from the action of a user.
func (p Policy) DispatchEdit(record *diagnosisv1.IncidentRecord) {
	p.Dispatch(record, fault(record).End, false)
}

// Dismiss resolves an open incident on behalf of a user, although its harm may continue.
func Dismiss(record *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) {
	record.Incident.ManualResolution = a
	record.ManualEnd = int64(fault(record).End)
}
