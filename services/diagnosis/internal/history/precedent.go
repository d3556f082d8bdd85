package history

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxQuoteBytes limits each text that a Precedent keeps in memory.
	maxQuoteBytes = 200
)

// Precedent is what later incidents need to know of an incident. It is small and immutable.
type Precedent struct {
	id string
	profile
	start, last time.Time
	// stated is the cause according to the feedback, if any.
	stated fault

	disposition  *diagnosisv1.Disposition
	feedbackTime time.Time
	lastComment  string

	fix           string
	isFixVerified bool
}

// fault is a cause. An incident without one has its services as the entity, and no type.
type fault struct{ entity, faultType string }

func (f fault) String() string {
	return entity.ServiceName(f.entity) + " (" + strings.ReplaceAll(f.faultType, "_", " ") + ")"
}

// NewPrecedent returns the Precedent of a record, which it does not retain.
func NewPrecedent(record *diagnosisv1.IncidentRecord) *Precedent {
	i := record.GetIncident()
	p := &Precedent{id: i.GetId(), profile: newProfile(record), disposition: i.GetDisposition()}
	p.start = i.GetStartTime().AsTime()
	p.last = i.GetLastTime().AsTime()

	if f := i.GetFeedback(); f != nil {
		p.stated = fault{f.GetServiceId(), f.GetFaultType()}
		p.feedbackTime = f.GetCreateTime().AsTime()
	}

	feedback := &diagnosisv1.UserAction{Time: i.GetFeedback().GetCreateTime(), Comment: i.GetFeedback().GetComment()}
	if all := withComments(append(notesOf(i), feedback, i.GetDisposition().GetAction())...); len(all) > 0 {
		p.lastComment = quote(all[len(all)-1].GetComment())
	}

	fix, isVerified := fixOf(record)
	p.fix = quote(fix)
	p.isFixVerified = isVerified
	return p
}

// quote returns the start of a text as one line.
func quote(text string) string {
	return strings.Clone(truncate.Valid(strings.Join(strings.Fields(text), " "), maxQuoteBytes))
}

// resembles reports whether p has the cause of a later incident. The errors decide if either has some,
// except that the judgment of a user concerns the diagnosis.
func (p *Precedent) resembles(later *Precedent) bool {
	if p.stated != (fault{}) && (p.stated == later.cause || p.stated == later.stated) {
		return true
	}

	if p.cause.entity != later.cause.entity {
		return false
	}

	hasSameError := slices.ContainsFunc(later.frequentErrors, p.hasError)
	hasOtherErrors := !hasSameError && len(p.frequentErrors)+len(later.frequentErrors) > 0
	return hasSameError || p.cause == later.cause && (!hasOtherErrors || p.isJudged())
}

// precedes reports whether p is part of the history of a later incident. A concurrent one is only if something was
// learned from it.
func (p *Precedent) precedes(later *Precedent) bool {
	isConcurrent := p.last.After(later.start) && later.last.After(p.start)
	return p.id < later.id && (!isConcurrent || p.isInformative())
}

func (p *Precedent) isFalseAlarm() bool {
	return p.disposition.GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM
}

func (p *Precedent) isDuplicate() bool {
	return p.disposition.GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE
}

func (p *Precedent) isCorrected() bool { return p.stated != fault{} && p.stated != p.cause }

// isJudged reports whether a user stated the cause of p, or that it had none.
func (p *Precedent) isJudged() bool { return p.stated != fault{} || p.isFalseAlarm() }

// isInformative reports whether a user or a remediation added something to p.
func (p *Precedent) isInformative() bool { return p.isJudged() || p.fix != "" || p.lastComment != "" }

func (p *Precedent) judgmentTime() time.Time {
	if p.isFalseAlarm() {
		return p.disposition.GetAction().GetTime().AsTime()
	}
	return p.feedbackTime
}

// Describe returns what a later incident shows of a record.
func Describe(record *diagnosisv1.IncidentRecord) *diagnosisv1.SimilarIncident {
	i := report.Public(record)
	fix, isVerified := fixOf(record)

	return &diagnosisv1.SimilarIncident{
		Id: i.GetId(), Title: i.GetTitle(), StartTime: i.GetStartTime(), EndTime: i.GetEndTime(),
		Feedback: i.GetFeedback(), Disposition: i.GetDisposition(), Notes: notesOf(i), Fix: fix, FixVerified: isVerified,
	}
}

// notesOf returns the notes of i and the comments of its acknowledgement and resolution, oldest first.
func notesOf(i *diagnosisv1.Incident) []*diagnosisv1.UserAction {
	return withComments(slices.Concat([]*diagnosisv1.UserAction{i.GetAcknowledgement(), i.GetManualResolution()}, i.GetNotes())...)
}

// withComments returns the actions that have a comment, oldest first.
func withComments(actions ...*diagnosisv1.UserAction) (commented []*diagnosisv1.UserAction) {
	for _, a := range actions {
		if strings.TrimSpace(a.GetComment()) != "" {
			commented = append(commented, a)
		}
	}

	slices.SortStableFunc(commented, func(a, b *diagnosisv1.UserAction) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return commented
}

// fixOf returns the remediation whose success was verified, or else the change of the faulty service with
// which the incident ended, or "".
func fixOf(record *diagnosisv1.IncidentRecord) (fix string, isVerified bool) {
	for _, r := range slices.Backward(lastingRemediations(record)) {
		if r.GetOutcome().GetRecovered() {
			return r.GetOutcome().GetTitle(), true
		}
	}

	i := record.GetIncident()
	if report.IsOpen(i) {
		return "", false
	}

	if c := incidentview.EndingChange(i); c != nil && followsUndo(i, c.GetTime().AsTime()) {
		return report.DescribeChange(c), false
	}

	return "", false
}

// lastingRemediations returns the remediations of an incident that were not undone. After an undo, only the last one
// is known to be among them, and only if it is later.
func lastingRemediations(record *diagnosisv1.IncidentRecord) []*diagnosisv1.IncidentRecord_Remediation {
	i, all := record.GetIncident(), record.GetRemediations()
	if len(all) == 0 || incidentreport.UndoneRevert(i) == nil {
		return all
	}

	if times := report.RemediationTimes(i); len(times) > 0 && followsUndo(i, times[len(times)-1]) {
		return all[len(all)-1:]
	}
	return nil
}

// followsUndo reports whether t is later than every undo of a remediation of i.
func followsUndo(i *diagnosisv1.Incident, t time.Time) bool {
	undo := incidentreport.UndoneRevert(i)
	return undo == nil || t.After(undo.GetTime().AsTime())
}
