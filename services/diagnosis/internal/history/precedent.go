package history

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/truncate"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxQuoteBytes limits each text that a Precedent keeps in memory.
	maxQuoteBytes = 200
	// A change ended an incident if it is at most maxFixLead before the last symptom, or maxFixLag after it.
	maxFixLead, maxFixLag = 3 * time.Minute, 30 * time.Second
)

// variableWord matches a word with a digit, such as an ID, an address or a duration.
var variableWord = regexp.MustCompile(`[\w.:-]*\d[\w.:-]*`)

// statusCode matches the codes that distinguish errors although they have digits.
var statusCode = regexp.MustCompile(`^[45]\d\d[.:]?$`)

// Precedent is what later incidents need to know of an incident. It is small and immutable.
type Precedent struct {
	id string
	// diagnosed is the first cause, and stated is that of the feedback, if any.
	diagnosed, stated fault
	// errorPattern is the first line of the error without its variable words.
	errorPattern string
	// scope has the cohort, version, node, object and field to which the fault is confined.
	scope string
	// worst is the most significant signal, and signals has all.
	worst   signal
	signals []signal
	// harm has only the severity, impact and times.
	harm *diagnosisv1.Incident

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

// signal is a kind of harm to an operation, or a symptom of an entity.
type signal struct{ entity, operation, kind string }

// NewPrecedent returns the Precedent of a record, which it does not retain.
func NewPrecedent(record *diagnosisv1.IncidentRecord) *Precedent {
	i := record.GetIncident()
	c := report.FirstCause(i)

	p := &Precedent{
		id:           i.GetId(),
		diagnosed:    fault{cmp.Or(c.GetServiceId(), strings.Join(i.GetServiceIds(), " ")), c.GetFaultType()},
		errorPattern: errorPattern(c.GetErrorText()),
		scope:        scopeOf(c),
		harm:         report.Harm(i),
		disposition:  i.GetDisposition(),
	}

	for _, s := range record.GetSignals() {
		next := signal{s.GetEntity(), s.GetOperation(), cmp.Or(s.GetHarm(), s.GetKind())}
		if !slices.Contains(p.signals, next) {
			p.signals = append(p.signals, next)
		}
	}
	if len(p.signals) > 0 {
		p.worst = p.signals[0]
	}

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

func errorPattern(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")

	return quote(variableWord.ReplaceAllStringFunc(line, func(word string) string {
		if statusCode.MatchString(word) {
			return word
		}
		return "*"
	}))
}

func scopeOf(c *diagnosisv1.Cause) string {
	parts := []string{c.GetCohort().GetKey(), c.GetCohort().GetValue(), c.GetNode(), c.GetObject().GetKind(), c.GetObject().GetName(), c.GetField()}
	if c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_DEPLOY {
		parts = append(parts, c.GetVersion())
	}
	return strings.Join(parts, "\x00")
}

// resembles reports whether p has the cause of a later incident. An error that is the same counts like
// a type that is.
func (p *Precedent) resembles(later *Precedent) bool {
	if p.stated != (fault{}) && (p.stated == later.diagnosed || p.stated == later.stated) {
		return true
	}

	hasSameError := p.errorPattern != "" && p.errorPattern == later.errorPattern
	return p.diagnosed == later.diagnosed || p.diagnosed.entity == later.diagnosed.entity && hasSameError
}

// isIdentical reports whether a later incident has the same diagnosis, error and scope as p, and whether p
// had its worst signal. An error may become known only after an incident has opened.
func (p *Precedent) isIdentical(later *Precedent) bool {
	hasSameError := later.errorPattern == "" || later.errorPattern == p.errorPattern
	hasSameSignal := later.worst == p.worst || slices.Contains(p.signals, later.worst)
	return p.diagnosed == later.diagnosed && p.scope == later.scope && hasSameError && hasSameSignal
}

func (p *Precedent) isFalseAlarm() bool {
	return p.disposition.GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM
}

func (p *Precedent) isDuplicate() bool {
	return p.disposition.GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE
}

func (p *Precedent) isCorrected() bool { return p.stated != fault{} && p.stated != p.diagnosed }

// isJudged reports whether a user stated the cause of p, or that it had none.
func (p *Precedent) isJudged() bool { return p.stated != fault{} || p.isFalseAlarm() }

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
	for _, r := range slices.Backward(record.GetRemediations()) {
		if r.GetOutcome().GetRecovered() {
			return r.GetOutcome().GetTitle(), true
		}
	}

	i := record.GetIncident()
	if report.IsOpen(i) {
		return "", false
	}

	cause := cmp.Or(i.GetFeedback().GetServiceId(), report.FirstCause(i).GetServiceId())
	for _, c := range slices.Backward(i.GetChanges()) {
		at := c.GetTime().AsTime()
		lead := i.GetLastTime().AsTime().Sub(at)
		isAtEnd := at.After(i.GetStartTime().AsTime()) && lead <= maxFixLead && lead >= -maxFixLag

		isAttempt := c.GetServiceId() == cause && !c.GetImplicated() && c.GetKind() != diagnosisv1.ChangeKind_CHANGE_KIND_EVENT
		if isAttempt && isAtEnd {
			return report.DescribeChange(c), false
		}
	}
	return "", false
}
