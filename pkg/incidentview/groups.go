package incidentview

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// The numbers of rows that are shown before the others are folded.
const (
	shownChanges        = 2
	shownOrigins        = 3
	shownOriginsOfRival = 2
	shownWorking        = 2
)

const (
	kindEntry     = diagnosisv1.FactKind_FACT_KIND_ENTRY
	kindFailure   = diagnosisv1.FactKind_FACT_KIND_FAILURE
	kindTime      = diagnosisv1.FactKind_FACT_KIND_TIME
	kindCount     = diagnosisv1.FactKind_FACT_KIND_COUNT
	kindLog       = diagnosisv1.FactKind_FACT_KIND_LOG
	kindUnchanged = diagnosisv1.FactKind_FACT_KIND_UNCHANGED
)

// setGroups puts each fact into one group, and gives each candidate its first fact.
func (b *builder) setGroups() {
	var changed, effects, working []*diagnosisv1.Fact

	origins := make([][]*diagnosisv1.Fact, max(1, len(b.causes)))

	for _, f := range mergeLogs(b.listedFacts()) {
		switch candidate := b.candidateFor(f); {
		case f.GetKind() == kindUnchanged:
			working = append(working, f)
		case b.isChange(f, candidate):
			changed = append(changed, f)
		case candidate >= 0:
			origins[candidate] = append(origins[candidate], f)
		default:
			effects = append(effects, f)
		}
	}

	slices.SortStableFunc(changed, b.compareChanges)

	// The restarts and the log lines of a deploy only repeat it.
	shown := min(shownChanges, cmp.Or(countOf(changed, isReportedChange), len(changed)))
	b.addGroup(diagnosisv1.FactGroupKind_FACT_GROUP_KIND_CHANGED, "Changed", changed, shown)

	for n, facts := range origins {
		b.addOrigin(n, facts)
	}

	effects = append(b.impactFacts(slices.Concat(effects, slices.Concat(origins...))), effects...)
	slices.SortStableFunc(effects, b.compareEffects)

	if g := b.addGroup(diagnosisv1.FactGroupKind_FACT_GROUP_KIND_EFFECTS, "Effects", effects, 0); g != nil {
		g.Summary = b.summarize(effects)
	}

	b.addGroup(diagnosisv1.FactGroupKind_FACT_GROUP_KIND_STILL_WORKS, "Still works", append(b.workingFacts(), working...), shownWorking)
	b.markRepeatedErrors()
}

// listedFacts returns copies of the facts that no flow replaces. Each has a row.
func (b *builder) listedFacts() (facts []*diagnosisv1.Fact) {
	for _, f := range b.difference.GetFacts() {
		isInFlows := f.GetKind() == kindUnchanged || f.GetKind() == kindEntry && b.countsRequestsTo(subjectID(f))
		if isInFlows && len(b.difference.GetFlows()) > 0 {
			continue
		}

		f = proto.CloneOf(f)
		if f.GetRow() == nil {
			f.Row = &diagnosisv1.FactRow{Entity: b.name(subjectID(f)), Signal: strings.TrimSuffix(f.GetText(), ".")}
		}

		facts = append(facts, f)
	}

	return facts
}

// countsRequestsTo reports whether the impact counts the requests or the jobs of an entity.
func (b *builder) countsRequestsTo(id string) bool {
	return len(b.view.GetImpact().GetFigures()) > 0 && b.affected.GetCallerId() == "" && b.affected.GetEntityId() == id
}

// subjectID returns the ID of the entity that a fact is about, or "".
func subjectID(f *diagnosisv1.Fact) string { return cmp.Or(f.GetEntityIds()...) }

// candidateFor returns the index of the candidate that a fact supports, or -1. Without a cause, each notable fact has the index 0.
func (b *builder) candidateFor(f *diagnosisv1.Fact) int {
	if len(b.causes) == 0 && f.GetNotable() {
		return 0
	}

	candidates := b.view.GetCandidates()[:len(b.causes)]

	if own := slices.IndexFunc(candidates, func(c *diagnosisv1.Candidate) bool { return c.GetEntityId() == subjectID(f) }); own >= 0 {
		return own
	}

	// The clients of a pool or of a store without spans report its error as their own.
	return slices.IndexFunc(candidates, func(c *diagnosisv1.Candidate) bool {
		quotesError := f.GetKind() == kindFailure && isSameError(f.GetRow().GetQuote(), c.GetError())
		namesCandidate := f.GetKind() == kindLog && slices.Contains(f.GetEntityIds(), c.GetEntityId())

		return f.GetNotable() && (namesCandidate || quotesError && !b.countsRequestsTo(subjectID(f)))
	})
}

// isChange reports whether a fact belongs to the changes. An error at the start is one only if a candidate reports it.
func (b *builder) isChange(f *diagnosisv1.Fact, candidate int) bool {
	switch {
	case f.GetRow().GetTone() != diagnosisv1.Tone_TONE_CHANGE:
		return false
	case f.GetKind() != kindLog:
		return true
	}

	return candidate >= 0 || !f.GetNotable() && b.isInvolved(f)
}

// isInvolved reports whether a fact is about a service of the incident.
func (b *builder) isInvolved(f *diagnosisv1.Fact) bool {
	return slices.ContainsFunc(b.incident.GetServiceIds(), func(id string) bool { return b.entity(id).GetId() == subjectID(f) })
}

// compareChanges puts deploys and edits before restarts and log lines, and the changes of involved services before others.
func (b *builder) compareChanges(x, y *diagnosisv1.Fact) int {
	return cmp.Or(trueFirst(b.isInvolved(x), b.isInvolved(y)), trueFirst(isReportedChange(x), isReportedChange(y)))
}

func isReportedChange(f *diagnosisv1.Fact) bool {
	return f.GetKind() == diagnosisv1.FactKind_FACT_KIND_CHANGE
}

func countOf(facts []*diagnosisv1.Fact, matches func(*diagnosisv1.Fact) bool) (n int) {
	for _, f := range facts {
		if matches(f) {
			n++
		}
	}

	return n
}

func (b *builder) compareEffects(x, y *diagnosisv1.Fact) int {
	return cmp.Or(trueFirst(x.GetNotable(), y.GetNotable()), trueFirst(b.isInvolved(x), b.isInvolved(y)))
}

// isTelling reports whether a fact of a candidate deserves a row that is not folded. Traffic only follows a fault, and a metric
// with a known meaning shows the mechanism even if it is not notable.
func isTelling(f *diagnosisv1.Fact) bool {
	hasTone := f.GetRow().GetTone() != diagnosisv1.Tone_TONE_UNSPECIFIED
	return hasTone && (f.GetNotable() || f.GetKind() == diagnosisv1.FactKind_FACT_KIND_METRIC)
}

func compareOrigins(x, y *diagnosisv1.Fact) int {
	return cmp.Or(trueFirst(isTelling(x), isTelling(y)), trueFirst(x.GetNotable(), y.GetNotable()))
}

func trueFirst(x, y bool) int {
	switch {
	case x == y:
		return 0
	case x:
		return -1
	}

	return 1
}

// addOrigin adds the facts of the candidate with an index or, without a cause, the notable facts.
func (b *builder) addOrigin(n int, facts []*diagnosisv1.Fact) {
	label, shown := "Origin", shownOrigins

	switch {
	case b.view.GetCertainty() == unknown:
		label = "Unexplained"
	case len(b.causes) > 1:
		label = "For " + string(rune('A'+n))
		shown = shownOriginsOfRival
	}

	slices.SortStableFunc(facts, compareOrigins)
	shown = min(shown, cmp.Or(countOf(facts, isTelling), countOf(facts, (*diagnosisv1.Fact).GetNotable), 1))

	if b.addGroup(diagnosisv1.FactGroupKind_FACT_GROUP_KIND_ORIGIN, label, facts, shown) == nil {
		return
	}

	if len(b.view.GetCandidates()) == 0 {
		b.view.Candidates = []*diagnosisv1.Candidate{{Title: "No fact points to one entity"}}
	}

	b.view.Candidates[n].Fact = proto.CloneOf(facts[0])
}

// addGroup returns nil and adds nothing if there are no facts.
func (b *builder) addGroup(kind diagnosisv1.FactGroupKind, label string, facts []*diagnosisv1.Fact, shown int) *diagnosisv1.FactGroup {
	if len(facts) == 0 {
		return nil
	}

	g := &diagnosisv1.FactGroup{Kind: kind, Label: label, Facts: facts, Shown: int32(min(shown, len(facts)))}
	b.view.Groups = append(b.view.Groups, g)

	return g
}

// impactFacts returns the figures of the impact that no listed fact has.
func (b *builder) impactFacts(listed []*diagnosisv1.Fact) (facts []*diagnosisv1.Fact) {
	for _, row := range b.view.GetImpact().GetFigures() {
		isListed := slices.ContainsFunc(listed, func(f *diagnosisv1.Fact) bool {
			return subjectID(f) == b.affected.GetEntityId() && f.GetRow().GetNow() == row.GetNow()
		})

		if !isListed {
			facts = append(facts, factOf(b.affected, kindEntry, proto.CloneOf(row)))
		}
	}

	return facts
}
