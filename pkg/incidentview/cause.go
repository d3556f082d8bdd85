package incidentview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	unknown       = diagnosisv1.Certainty_CERTAINTY_UNKNOWN
	possible      = diagnosisv1.Certainty_CERTAINTY_POSSIBLE
	twoCandidates = diagnosisv1.Certainty_CERTAINTY_TWO_CANDIDATES
	likely        = diagnosisv1.Certainty_CERTAINTY_LIKELY
	confirmed     = diagnosisv1.Certainty_CERTAINTY_CONFIRMED
	stated        = diagnosisv1.Certainty_CERTAINTY_STATED
)

const (
	maxSuspects = 3
	// minSuspectConfidence is the probability from which a further cause is worth the time of a reader.
	minSuspectConfidence = 0.05
)

// setCause sets the certainty, the candidates and the reasons.
func (b *builder) setCause() {
	i := b.incident
	all := i.GetCauses()

	switch feedback := i.GetFeedback(); {
	case feedback.GetConfirmed():
		b.setCandidates(stated, "Cause, confirmed by a user", statedCause(i))
	case feedback != nil:
		b.setCandidates(stated, "Corrected cause", statedCause(i))
	case len(all) == 0:
		b.setUnknownCause()
	case len(all) > 1 && all[0].GetTied():
		b.setSuspects(twoCandidates)
	case i.GetVerdict() == diagnosisv1.Verdict_VERDICT_CONFIRMED:
		b.setCandidates(confirmed, "Confirmed cause", all[0])
	case i.GetVerdict() == diagnosisv1.Verdict_VERDICT_LIKELY:
		b.setCandidates(likely, "Likely cause", all[0])
	default:
		b.setSuspects(possible)
	}

	b.setReasons()
}

// setSuspects lists the first causes of an incident in which none is likely, and says where its symptoms begin.
func (b *builder) setSuspects(certainty diagnosisv1.Certainty) {
	all := b.incident.GetCauses()

	count := 1
	for count < min(len(all), maxSuspects) && (all[count].GetTied() || all[count].GetConfidence() >= minSuspectConfidence) {
		count++
	}

	label := "Suspect"
	if count > 1 {
		label = "Suspects"
	}

	b.setCandidates(certainty, label, all[:count]...)

	// The title of a cause with a Kubernetes object names that object instead of a symptom.
	if origin := result.WithoutQuote(all[0].GetTitle()); all[0].GetObject() == nil && origin != b.view.GetCandidates()[0].GetTitle() {
		b.view.Origin = origin
	}
}

// statedCause returns the cause that the feedback of an incident names.
func statedCause(i *diagnosisv1.Incident) *diagnosisv1.Cause {
	f := i.GetFeedback()

	for _, c := range i.GetCauses() {
		if c.GetServiceId() == f.GetServiceId() && c.GetFaultType() == f.GetFaultType() {
			return c
		}
	}

	label := f.GetService() + ": " + strings.ReplaceAll(f.GetFaultType(), "_", " ")
	if f.GetFaultType() == "" || f.GetFaultType() == "unknown" {
		label = f.GetService() + " is at fault"
	}

	return &diagnosisv1.Cause{ServiceId: f.GetServiceId(), FaultType: f.GetFaultType(), Steps: f.GetSteps(), Label: label}
}

func (b *builder) setCandidates(certainty diagnosisv1.Certainty, label string, causes ...*diagnosisv1.Cause) {
	b.causes = causes
	b.view.Certainty = certainty
	b.view.CertaintyLabel = label
	b.view.Cohort = describeCohort(causes[0].GetCohort())

	for _, c := range causes {
		candidate := b.candidateOf(c)

		// The error of a cause may come from its caller. It then says less, and may speak for the other candidate as well.
		own := b.errorsOf(candidate.GetEntityId())
		isOwn := slices.ContainsFunc(own, func(e string) bool { return isSameError(e, candidate.GetError()) })
		isUninformative := fact.Specificity(candidate.GetError()) == fact.StatusText || fact.IsServerError(candidate.GetError())

		isRival := certainty == twoCandidates || len(b.view.GetCandidates()) > 0

		if !isOwn && (isRival || isUninformative && len(own) > 0) {
			candidate.Error = cmp.Or(own...)
			candidate.FullError = ""
		}

		b.view.Candidates = append(b.view.Candidates, candidate)
	}
}

// describeCohort gives only shares, because the counts are estimates from another period. c may be nil.
func describeCohort(c *diagnosisv1.Cohort) string {
	if c.GetCondition() == "" {
		return c.GetStatement()
	}

	own := phrase.Percent(c.GetHarmedRequests() / max(1, c.GetRequests()))
	others := phrase.Percent(c.GetOtherHarmedRequests() / max(1, c.GetOtherRequests()))

	return "About " + own + " of requests with " + c.GetCondition() + " are affected, and " + others + " of others."
}

// errorsOf returns the messages of the notable failures and error logs of an entity, most important first.
func (b *builder) errorsOf(id string) (messages []string) {
	for _, f := range b.difference.GetFacts() {
		isError := (f.GetKind() == kindFailure || f.GetKind() == kindLog) && f.GetRow().GetTone() == diagnosisv1.Tone_TONE_FAILED

		if isError && f.GetNotable() && subjectID(f) == id && f.GetRow().GetQuote() != "" {
			messages = append(messages, f.GetRow().GetQuote())
		}
	}

	return messages
}

func (b *builder) candidateOf(c *diagnosisv1.Cause) *diagnosisv1.Candidate {
	e := b.entity(c.GetServiceId())

	candidate := &diagnosisv1.Candidate{
		Entity: cmp.Or(e.GetName(), c.GetService()), EntityId: e.GetId(), FaultType: c.GetFaultType(), Frame: c.GetFrame(),
		Title: cmp.Or(c.GetLabel(), result.WithoutQuote(c.GetTitle())), Error: phrase.Innermost(c.GetErrorText()),
	}

	// The ranking names an entity without its namespace, even if several entities have that name.
	if short := entity.ServiceName(c.GetServiceId()); !strings.Contains(candidate.GetTitle(), e.GetName()) && strings.HasPrefix(candidate.GetTitle(), short+" ") {
		candidate.Title = e.GetName() + strings.TrimPrefix(candidate.GetTitle(), short)
	}

	if candidate.GetError() != c.GetErrorText() {
		candidate.FullError = c.GetErrorText()
	}
	if change := b.changeOf(c); change != nil {
		candidate.ChangeTime = change.GetTime()
	}

	return candidate
}

// changeOf returns the deploy or the edit that is the cause c, or nil.
func (b *builder) changeOf(c *diagnosisv1.Cause) *diagnosisv1.Change {
	isChange := c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_DEPLOY || c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_CONFIG
	if !isChange || c != b.incident.GetCauses()[0] {
		return nil
	}

	for _, change := range b.incident.GetChanges() {
		if change.GetImplicated() {
			return change
		}
	}

	return nil
}

func (b *builder) setUnknownCause() {
	b.view.Certainty = unknown
	b.view.CertaintyLabel = "Cause unknown"

	if name := b.silentService(); name != "" {
		b.view.Candidates = []*diagnosisv1.Candidate{{Title: "Either " + name + " or its telemetry has stopped"}}
	}
}

// silentService returns the name of the service whose telemetry is lost, if there is exactly one.
func (b *builder) silentService() string {
	if ids := b.incident.GetServiceIds(); b.incident.GetTelemetryLost() && len(ids) == 1 {
		return b.name(ids[0])
	}

	return ""
}

// setReasons states the witnesses without their figures, which have the period of the ranking.
func (b *builder) setReasons() {
	switch b.view.GetCertainty() {
	case unknown, stated:
		return
	case twoCandidates:
		relation := "One may cause the other"
		if slices.Contains(b.incident.GetOtherOriginIds(), b.causes[1].GetServiceId()) {
			relation = "They may be two separate faults"
		}

		b.addMissing("The facts support A and B about equally. " + relation)

		return
	default:
	}

	c, name := b.causes[0], b.view.GetCandidates()[0].GetEntity()

	if b.changeOf(c) != nil {
		b.addMet("The fault began with the change")
	}

	if slices.ContainsFunc(c.GetEvidence(), func(e *diagnosisv1.Evidence) bool { return strings.HasPrefix(e.GetStatement(), fact.CorrectionPrefix) }) {
		b.addMet("A user named this cause in an earlier incident with these facts")
	}

	for _, w := range c.GetWitnesses() {
		switch w.GetKind() {
		case diagnosisv1.WitnessKind_WITNESS_KIND_CHARGE:
			b.addMet("The affected requests lead to " + name)
		case diagnosisv1.WitnessKind_WITNESS_KIND_CONTROL:
			b.addMet(controlOf(c))
		default:
			b.addMet("The logs, metrics or state of " + name + " show the fault")
		}
	}

	switch missing, _ := splitSentence(c.GetMissingWitness()); {
	case b.view.GetCertainty() == confirmed:
	case c.GetOtherSuspectId() != "":
		b.addMissing(b.name(c.GetOtherSuspectId()) + " has symptoms too")
	case missing != "":
		b.addMissing(missing)
	}
}

func controlOf(c *diagnosisv1.Cause) string {
	switch {
	case c.GetVersion() != "":
		return "Another version works at the same time"
	case len(c.GetInstances()) > 0:
		return "Other replicas work at the same time"
	}

	return "Other calls work at the same time"
}

func (b *builder) addMet(text string) {
	if !slices.ContainsFunc(b.view.GetReasons(), func(r *diagnosisv1.Reason) bool { return r.GetText() == text }) {
		b.view.Reasons = append(b.view.Reasons, &diagnosisv1.Reason{Text: text, Met: true})
	}
}

func (b *builder) addMissing(text string) {
	b.view.Reasons = append(b.view.Reasons, &diagnosisv1.Reason{Text: text})
}
