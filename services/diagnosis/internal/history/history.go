// Package history relates an incident to earlier ones with the same cause. It performs no I/O.
//
// Nothing that it derives is stored, so a change to an earlier incident, such as the removal of a
// false alarm, applies to the later ones at once.
package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/rank"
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
// If a user judged an identical incident, the latest judgment also applies to i: a false alarm lowers
// its severity, and a correction lowers its verdict.
func Apply(i *diagnosisv1.Incident, record *diagnosisv1.IncidentRecord, precedents []*Precedent) []string {
	current := NewPrecedent(record)

	var similar []*Precedent
	for _, p := range slices.Backward(precedents) {
		if p.id < current.id && !p.isDuplicate() && p.resembles(current) {
			similar = append(similar, p)
		}
	}
	if len(similar) == 0 {
		return nil
	}

	sentences := []string{countSentence(len(similar))}
	judged := latestJudgment(similar, current)

	switch {
	case judged == nil, current.isJudged():
	case judged.isFalseAlarm():
		sentences = append(sentences, applyFalseAlarm(i, record.GetCreateTime().AsTime(), judged))
	case judged.isCorrected() && !current.isFixVerified:
		doubt(i)
	}

	sentences = slices.DeleteFunc(append(sentences, lessons(similar)...), func(s string) bool { return s == "" })
	i.History = &diagnosisv1.History{Count: int32(len(similar)), Summary: strings.Join(sentences, " ")}
	return selectListed(similar)
}

// latestJudgment returns the incident identical to current that a user judged last, or nil.
func latestJudgment(similar []*Precedent, current *Precedent) (latest *Precedent) {
	for _, p := range similar {
		if !p.isJudged() || !p.isIdentical(current) {
			continue
		}
		if latest == nil || p.judgmentTime().After(latest.judgmentTime()) {
			latest = p
		}
	}
	return latest
}

// applyFalseAlarm lowers the severity of i, which opened at the given time, unless its harm is greater than
// that of an identical false alarm. It returns a sentence that says which is the case.
func applyFalseAlarm(i *diagnosisv1.Incident, opened time.Time, falseAlarm *Precedent) string {
	action := falseAlarm.disposition.GetAction()
	if age := opened.Sub(action.GetTime().AsTime()); age < 0 || age > falseAlarmLifetime {
		return "An identical one was marked as a false alarm."
	}
	if reason := exceeds(i, falseAlarm.harm); reason != "" {
		return "An identical one was marked as a false alarm, but " + reason + "."
	}

	if i.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO {
		i.Downgrade = &diagnosisv1.Downgrade{FalseAlarmId: falseAlarm.id, Action: action, OriginalSeverity: i.GetSeverity()}
		i.Severity = diagnosisv1.Severity_SEVERITY_INFO
	}
	return "An identical one was marked as a false alarm."
}

// doubt prevents automatic action on a diagnosis that a user has corrected before.
func doubt(i *diagnosisv1.Incident) {
	i.Verdict = min(i.GetVerdict(), diagnosisv1.Verdict_VERDICT_LIKELY)
	if c := report.FirstCause(i); c != nil {
		c.Confidence = min(c.GetConfidence(), rank.CircumstantialConfidence)
	}
}

func countSentence(n int) string { return "Seen " + times(n) + " before." }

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
		if p.isJudged() || p.fix != "" || p.lastComment != "" {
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
