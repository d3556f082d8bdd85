// Package history relates an incident to earlier ones with the same cause. It performs no I/O.
//
// Nothing that it derives is stored, so a change to an earlier incident, such as the removal of a
// false alarm, applies to the later ones at once.
package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/result"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxListed limits the earlier incidents that are shown in full.
	maxListed = 5
	// falseAlarmLifetime prevents a forgotten false alarm from hiding incidents indefinitely.
	falseAlarmLifetime = 30 * 24 * time.Hour
)

// Apply sets the history of i, the public form of record, and returns the IDs of the earlier incidents
// to list in it, latest first. precedents is sorted by ID.
//
// The judgments of users also apply to i: a correction of the same diagnosis lowers its verdict, and an
// identical false alarm its severity.
func Apply(i *diagnosisv1.Incident, record *diagnosisv1.IncidentRecord, precedents []*Precedent) []string {
	current := NewPrecedent(record)

	similar, count := findSimilar(precedents, current)
	if count == 0 {
		return nil
	}

	i.History = &diagnosisv1.History{Count: int32(count)}
	judged := judgments(similar, current)

	// Marking an incident as a false alarm says nothing in favor of its cause.
	isCauseKnown := current.stated != fault{} || current.isFixVerified
	if wasCorrected(judged) && !isCauseKnown {
		doubt(i)
	}

	if !current.isJudged() {
		i.History.FalseAlarm = applyFalseAlarm(i, current, record.GetCreateTime().AsTime(), judged)
	}

	sentences := append([]string{"Seen " + times(count) + " before.", i.GetHistory().GetFalseAlarm()}, lessons(similar)...)
	i.History.Summary = strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), " ")
	return selectListed(similar)
}

// findSimilar returns the earlier incidents that resemble current, latest first, and their number. Their
// duplicates are included if something was learned from them, but are not counted.
func findSimilar(precedents []*Precedent, current *Precedent) (similar []*Precedent, count int) {
	isSimilar := map[string]bool{}
	for _, p := range precedents {
		if p.precedes(current) && p.resembles(current) {
			isSimilar[p.id] = true
		}
	}

	for _, p := range slices.Backward(precedents) {
		switch {
		case p.id >= current.id:
		case !p.isDuplicate() && isSimilar[p.id]:
			similar = append(similar, p)
			count++
		case p.isDuplicate() && p.isInformative() && (isSimilar[p.id] || isSimilar[p.disposition.GetDuplicateOf()]):
			similar = append(similar, p)
		}
	}
	return similar, count
}

// judgments returns the incidents with the diagnosis of current that users judged, the latest judgment first.
func judgments(similar []*Precedent, current *Precedent) (judged []*Precedent) {
	for _, p := range similar {
		if p.isJudged() && p.cause == current.cause {
			judged = append(judged, p)
		}
	}

	slices.SortStableFunc(judged, func(a, b *Precedent) int { return b.judgmentTime().Compare(a.judgmentTime()) })
	return judged
}

// wasCorrected reports whether the latest statement of a cause was a correction.
func wasCorrected(judged []*Precedent) bool {
	for _, p := range judged {
		if !p.isFalseAlarm() {
			return p.isCorrected()
		}
	}
	return false
}

// applyFalseAlarm lowers the severity of i, which opened at the given time, if the latest judgment of an identical
// incident was a false alarm. It returns a sentence that says so, or why another false alarm does not apply, or "".
func applyFalseAlarm(i *diagnosisv1.Incident, current *Precedent, opened time.Time, judged []*Precedent) (sentence string) {
	for _, p := range judged {
		reason := current.difference(&p.profile)
		age := opened.Sub(p.judgmentTime())

		switch {
		case !p.isFalseAlarm() && reason == "":
			return sentence
		case !p.isFalseAlarm(), age < 0, age > falseAlarmLifetime:
		case reason != "":
			sentence = cmp.Or(sentence, "Unlike an earlier false alarm, "+reason+".")
		default:
			lower(i, p)
			return "An identical one was marked as a false alarm."
		}
	}
	return sentence
}

func lower(i *diagnosisv1.Incident, falseAlarm *Precedent) {
	if i.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO {
		i.Downgrade = &diagnosisv1.Downgrade{FalseAlarmId: falseAlarm.id, Action: falseAlarm.disposition.GetAction(), OriginalSeverity: i.GetSeverity()}
		i.Severity = diagnosisv1.Severity_SEVERITY_INFO
	}
}

// doubt keeps a diagnosis that a user has corrected before from being likely, which also prevents automatic action.
func doubt(i *diagnosisv1.Incident) {
	i.Verdict = diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	if c := report.FirstCause(i); c != nil {
		c.Confidence = min(c.GetConfidence(), result.DoubtedConfidence)
	}
}

func times(n int) string {
	switch n {
	case 1:
		return "once"
	case 2:
		return "twice"
	}
	return fmt.Sprintf("%d times", n)
}

// lessons returns one sentence each for the latest correction, fix and note. Each may be empty.
func lessons(similar []*Precedent) []string {
	var corrected, fix, note string
	var corrections int

	for _, p := range similar {
		if p.isCorrected() && corrected == "" {
			corrected = p.stated.String()
		}
		if p.isCorrected() && p.stated.String() == corrected {
			corrections++
		}

		if fix == "" && p.fix != "" {
			fix = sentence("Last ended after: " + p.fix)
			if p.isFixVerified {
				fix = sentence("Last fixed by: " + p.fix)
			}
		}

		if note == "" && p.lastComment != "" {
			note = sentence("Last note: " + p.lastComment)
		}
	}

	if corrections > 0 {
		corrected = fmt.Sprintf("The cause was corrected to %s %s.", corrected, times(corrections))
	}
	return []string{corrected, fix, note}
}

func sentence(text string) string {
	if strings.ContainsAny(text[len(text)-1:], ".!?") {
		return text
	}
	return text + "."
}

// selectListed returns the IDs of the latest incidents, preferring those from which something was learned.
func selectListed(similar []*Precedent) []string {
	var informative, others []string
	for _, p := range similar {
		if p.isInformative() {
			informative = append(informative, p.id)
		} else {
			others = append(others, p.id)
		}
	}

	ids := slices.Concat(informative, others)
	ids = ids[:min(len(ids), maxListed)]
	slices.Sort(ids)
	slices.Reverse(ids)
	return ids
}
