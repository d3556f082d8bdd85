package incidentview

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/phrase"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// These numbers are guesses.
const (
	// slowerFactor is the factor by which a mean time must grow to be stated as slower.
	slowerFactor = 1.5
	stoppedShare = 0.3
	minExpected  = 10
)

func failedOf(f *diagnosisv1.Flow) float64 { return f.GetCounts().GetFailed() }
func slowOf(f *diagnosisv1.Flow) float64   { return f.GetCounts().GetSlow() }

func isSlower(f *diagnosisv1.Flow) bool {
	usual := f.GetBaselineCounts().GetMeanSeconds()
	return usual > 0 && f.GetCounts().GetMeanSeconds() >= slowerFactor*usual
}

// failsMore reports whether a flow has a notable number of failures, at more than twice the usual share.
func failsMore(f *diagnosisv1.Flow) bool {
	usual := f.GetBaselineCounts().GetFailed() / max(1, f.GetBaselineCounts().GetTotal())
	return failedOf(f) >= max(minFailures, max(minFailureShare, 2*usual)*f.GetCounts().GetTotal())
}

// isRejected reports whether the frequent status codes of a flow blame the request.
func isRejected(f *diagnosisv1.Flow) bool {
	isOther := func(status string) bool { return len(status) != len("404") || status[0] != '4' }

	return len(f.GetStatuses()) > 0 && !slices.ContainsFunc(f.GetStatuses(), isOther)
}

// failureVerb returns what happens to the failed spans of a flow, in the tense of the incident and in the past.
func (b *builder) failureVerb(f *diagnosisv1.Flow) (verb, past string) {
	if isRejected(f) {
		return b.tense("are rejected", "were rejected"), "were rejected"
	}

	return b.tense("fail", "failed"), "failed"
}

// largest returns the flow with the highest positive amount among the flows that match, or nil.
func (b *builder) largest(amountOf func(*diagnosisv1.Flow) float64, matches func(*diagnosisv1.Flow) bool) (found *diagnosisv1.Flow) {
	var highest float64

	for _, f := range b.difference.GetFlows() {
		if matches(f) && amountOf(f) > highest {
			found = f
			highest = amountOf(f)
		}
	}

	return found
}

// anyAmount prefers the flows that fail or are slow, and then the large ones.
func anyAmount(f *diagnosisv1.Flow) float64 {
	total := f.GetCounts().GetTotal() + f.GetBaselineCounts().GetTotal()
	return failedOf(f) + slowOf(f) + total/(total+1)
}

// hasStopped reports whether a flow has less than stoppedShare of its usual rate, by which it would have had minExpected spans.
func (b *builder) hasStopped(f *diagnosisv1.Flow) bool {
	return b.expected(f) >= minExpected && f.GetCounts().GetTotal() < stoppedShare*b.expected(f)
}

// expected returns the number of spans that a flow would have in the period at the rate of its baseline.
func (b *builder) expected(f *diagnosisv1.Flow) float64 {
	baseline := max(time.Second, lengthOf(b.difference.GetBaseline()...))

	return f.GetBaselineCounts().GetTotal() * lengthOf(b.difference.GetPeriod()).Seconds() / baseline.Seconds()
}

// stoppedRank prefers requests to the calls that follow from them, and then the flows that were large.
func stoppedRank(f *diagnosisv1.Flow) float64 {
	usual := f.GetBaselineCounts().GetTotal()
	if f.GetCallerId() == "" {
		return 1 + usual
	}

	return usual / (usual + 1)
}

// requestsTo matches the flows of all requests to an entity, and of all its jobs.
func requestsTo(id string) func(*diagnosisv1.Flow) bool {
	return func(f *diagnosisv1.Flow) bool {
		return f.GetEntityId() == id && f.GetCallerId() == "" && f.GetRoute() == ""
	}
}

// subjectOf returns a plural noun phrase, such as "requests to gateway" or "POST /orders requests".
func (b *builder) subjectOf(f *diagnosisv1.Flow) string {
	name := b.name(f.GetEntityId())

	switch routes := len(b.difference.GetRoutes()); {
	case f.GetCallerId() != "":
		return f.GetNoun() + " from " + b.name(f.GetCallerId()) + " to " + name
	case strings.HasPrefix(f.GetRoute(), "/"):
		return f.GetNoun() + " to " + phrase.ShortRoute(f.GetRoute())
	case f.GetRoute() != "":
		return phrase.ShortRoute(f.GetRoute()) + " " + f.GetNoun()
	case f.GetNoun() == "jobs":
		return "jobs of " + name
	case routes > 0: // the facts leave the other routes to a concurrent incident
		return "requests to " + phrase.Plural(float64(routes), "route") + " of " + name
	}

	return "requests to " + name
}

// flowRow returns a row about a flow. The signal is its noun after a prefix.
func (b *builder) flowRow(f *diagnosisv1.Flow, prefix string) *diagnosisv1.FactRow {
	row := &diagnosisv1.FactRow{Entity: b.name(f.GetEntityId()), Signal: phrase.Capitalize(prefix + f.GetNoun()), Detail: f.GetRoute()}
	if f.GetCallerId() != "" {
		row.Signal += " from " + b.name(f.GetCallerId())
	}

	return row
}

func (b *builder) failureRow(f *diagnosisv1.Flow) *diagnosisv1.FactRow {
	prefix := "failed "
	if isRejected(f) {
		prefix = "rejected "
	}

	row := b.partRow(f, prefix, (*diagnosisv1.FlowCounts).GetFailed, f.GetFailed())
	row.Tone = diagnosisv1.Tone_TONE_FAILED

	return row
}

func (b *builder) slowRow(f *diagnosisv1.Flow) *diagnosisv1.FactRow {
	row := b.partRow(f, "slow ", (*diagnosisv1.FlowCounts).GetSlow, f.GetSlow())
	row.Tone = diagnosisv1.Tone_TONE_SLOW

	return row
}

func (b *builder) partRow(f *diagnosisv1.Flow, prefix string, partOf func(*diagnosisv1.FlowCounts) float64, series []float32) *diagnosisv1.FactRow {
	row := b.flowRow(f, prefix)
	row.Now = phrase.Part(partOf(f.GetCounts()), f.GetCounts().GetTotal())
	row.Series = sparkline(series, f.GetTotals())

	if len(b.difference.GetBaseline()) > 0 {
		row.Before = phrase.Part(partOf(f.GetBaselineCounts()), f.GetBaselineCounts().GetTotal())
	}

	return row
}

func (b *builder) timeRow(f *diagnosisv1.Flow) *diagnosisv1.FactRow {
	row := b.flowRow(f, "mean time of ")
	row.Before = phrase.Seconds(f.GetBaselineCounts().GetMeanSeconds())
	row.Now = phrase.Seconds(f.GetCounts().GetMeanSeconds())
	row.Series = sparkline(f.GetMeanSeconds(), nil)

	if isSlower(f) && !f.GetSteady() {
		row.Tone = diagnosisv1.Tone_TONE_SLOW
	}

	return row
}

func (b *builder) rateRow(f *diagnosisv1.Flow) *diagnosisv1.FactRow {
	row := b.flowRow(f, "")
	row.Before = phrase.Rate(f.GetBaselineCounts().GetTotal(), lengthOf(b.difference.GetBaseline()...).Seconds())
	row.Now = phrase.Rate(f.GetCounts().GetTotal(), lengthOf(b.difference.GetPeriod()).Seconds())
	row.Series = sparkline(f.GetTotals(), nil)

	return row
}

// sparkline returns nil if there are no values.
func sparkline(values, totals []float32) *diagnosisv1.Sparkline {
	if len(values) == 0 {
		return nil
	}

	return &diagnosisv1.Sparkline{Values: values, Totals: totals}
}

// factOf returns a fact with a row about a flow.
func factOf(f *diagnosisv1.Flow, kind diagnosisv1.FactKind, row *diagnosisv1.FactRow) *diagnosisv1.Fact {
	out := &diagnosisv1.Fact{
		Kind: kind, Row: row, Notable: kind != diagnosisv1.FactKind_FACT_KIND_UNCHANGED, EntityIds: []string{f.GetEntityId()},
		Source: &diagnosisv1.FactSource{ServiceId: f.GetEntityId()}, Text: sentenceOf(row),
	}

	if f.GetCallerId() != "" {
		out.EntityIds = append(out.EntityIds, f.GetCallerId())
		out.Source.ServiceId = f.GetCallerId()
	}

	return out
}

// sentenceOf returns the text of a fact that has only a row.
func sentenceOf(row *diagnosisv1.FactRow) string {
	text := row.GetEntity() + ": " + phrase.Join(", ", row.GetSignal(), row.GetDetail()) + ": " + row.GetNow() + "."
	if row.GetBefore() != "" {
		text += " Before: " + row.GetBefore() + "."
	}

	return text
}
