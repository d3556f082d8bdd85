package incidentview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxSummarized limits the entities in the summary of a group, and maxVerbs the statements about each.
const (
	maxSummarized = 3
	maxVerbs      = 2
)

// summarize returns a sentence for each of the first entities with notable facts.
func (b *builder) summarize(facts []*diagnosisv1.Fact) string {
	var ids, sentences []string

	verbs := map[string][]string{}

	for _, f := range facts {
		id, verb := subjectID(f), b.verbOf(f)
		if !f.GetNotable() || id == "" || len(verbs[id]) == maxVerbs || slices.Contains(verbs[id], verb) {
			continue
		}

		if verbs[id] == nil {
			ids = append(ids, id)
		}

		verbs[id] = append(verbs[id], verb)
	}

	for _, id := range ids[:min(len(ids), maxSummarized)] {
		sentences = append(sentences, b.name(id)+" "+phrase.List(verbs[id])+".")
	}

	return cmp.Or(strings.Join(sentences, " "), "Only minor differences.")
}

func (b *builder) verbOf(f *diagnosisv1.Fact) string {
	switch kind, tone := f.GetKind(), f.GetRow().GetTone(); {
	case kind == kindLog:
		return b.tense("logs errors", "logged errors")
	case kind == kindFailure, kind == kindEntry && tone == diagnosisv1.Tone_TONE_FAILED:
		return b.tense("has errors", "had errors")
	case kind == kindTime, kind == kindEntry && tone == diagnosisv1.Tone_TONE_SLOW:
		return b.tense("is slow", "was slow")
	case kind == kindCount && b.hasGrown(f):
		return b.tense("has more traffic", "had more traffic")
	case kind == kindCount, kind == kindEntry:
		return b.tense("has less traffic", "had less traffic")
	case kind == diagnosisv1.FactKind_FACT_KIND_UNFINISHED:
		return b.tense("has waiting work", "had waiting work")
	case kind == diagnosisv1.FactKind_FACT_KIND_REPLICA:
		return b.tense("pauses its telemetry", "paused its telemetry")
	case kind == diagnosisv1.FactKind_FACT_KIND_CHANGE:
		return b.tense("has a problem in Kubernetes", "had a problem in Kubernetes")
	}

	return b.tense("has unusual metrics", "had unusual metrics")
}

// hasGrown reports whether the count of a fact has a higher rate in the period than in the baseline.
func (b *builder) hasGrown(f *diagnosisv1.Fact) bool {
	period, baseline := lengthOf(b.difference.GetPeriod()), lengthOf(b.difference.GetBaseline()...)

	return f.GetFigure().GetValue()*baseline.Seconds() > f.GetBaselineFigure().GetValue()*period.Seconds()
}
