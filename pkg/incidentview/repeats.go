package incidentview

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// SameError begins the detail of a row that omits its quote, because that is the error of the only candidate.
const SameError = "same error"

// minContainedWords is the number of words from which a message within another message is the same error.
const minContainedWords = 3

// isSameError reports whether two messages differ only in their numbers, or in what precedes or follows the shorter one.
func isSameError(a, b string) bool {
	short, long := templateOf(a), templateOf(b)
	if len(short) > len(long) {
		short, long = long, short
	}

	return short != "" && (short == long || len(strings.Fields(short)) >= minContainedWords && strings.Contains(long, short))
}

func templateOf(message string) string {
	return string(summary.AppendTemplate(nil, []byte(strings.TrimSuffix(message, "…"))))
}

// mergeLogs merges the new logs of one entity that have the same error. It modifies the facts.
func mergeLogs(facts []*diagnosisv1.Fact) (merged []*diagnosisv1.Fact) {
	isNewLog := func(f *diagnosisv1.Fact) bool {
		return f.GetKind() == kindLog && f.GetRow().GetTone() == diagnosisv1.Tone_TONE_FAILED && f.GetBaselineFigure().GetValue() == 0
	}

	for _, f := range facts {
		at := slices.IndexFunc(merged, func(m *diagnosisv1.Fact) bool {
			return isNewLog(f) && isNewLog(m) && subjectID(m) == subjectID(f) && isSameError(m.GetRow().GetQuote(), f.GetRow().GetQuote())
		})

		if at < 0 {
			merged = append(merged, f)
		} else {
			absorb(merged[at], f)
		}
	}

	return merged
}

// absorb adds the records of a log fact to another one.
func absorb(sum, part *diagnosisv1.Fact) {
	row := sum.GetRow()

	sum.Notable = sum.GetNotable() || part.GetNotable()
	sum.Figure = &diagnosisv1.Figure{Value: sum.GetFigure().GetValue() + part.GetFigure().GetValue()}
	row.Now = phrase.Count(sum.GetFigure().GetValue())

	if row.GetSignal() != part.GetRow().GetSignal() {
		row.Signal = "Error and warning logs"
	}
	if part.GetOnsetTime().AsTime().Before(sum.GetOnsetTime().AsTime()) {
		sum.OnsetTime = part.GetOnsetTime()
	}

	if source := sum.GetSource(); source != nil {
		all := slices.Concat(templateIDs(source), templateIDs(part.GetSource()))
		source.TemplateIds = slices.Compact(slices.Sorted(slices.Values(all)))
	}

	sum.Text = strings.TrimSuffix(sentenceOf(row), ".") + `. Their error is "` + row.GetQuote() + `".`

	if values, added := row.GetSeries().GetValues(), part.GetRow().GetSeries().GetValues(); len(values) == len(added) {
		for step := range values {
			values[step] += added[step]
		}
	}
}

// templateIDs returns the log templates that a fact counts.
func templateIDs(source *diagnosisv1.FactSource) []string {
	if len(source.GetTemplateIds()) == 0 && source.GetTemplateId() != "" {
		return []string{source.GetTemplateId()}
	}

	return source.GetTemplateIds()
}

// markRepeatedErrors writes SameError in each row that has the error of the only candidate.
func (b *builder) markRepeatedErrors() {
	if len(b.view.GetCandidates()) != 1 {
		return
	}

	above := b.view.GetCandidates()[0].GetError()

	for _, g := range b.view.GetGroups() {
		for _, f := range g.GetFacts() {
			isMessage := f.GetKind() == kindFailure || f.GetKind() == kindLog

			if row := f.GetRow(); isMessage && isSameError(above, row.GetQuote()) {
				row.Quote = ""
				row.Detail = phrase.Join(", ", SameError, row.GetDetail())
			}
		}
	}
}
