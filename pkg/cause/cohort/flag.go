package cohort

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

const (
	// flagSymptom is the symptom of the evidence for a flag change.
	flagSymptom fact.Symptom = "new_config"
	// maxWhySteps is the length of a 5-Why chain.
	maxWhySteps = 5
	// minExpected sampled requests are all absent by chance with a probability of less than 1%.
	minExpected = 5
)

// flagChange is a variant of a feature flag that began with the harm.
type flagChange struct {
	attribute
	// time is the onset of the harm. Unlike the first request with the variant, it does not depend on the sample.
	time evidence.Time
	// isCohort is true if the harm is confined to the variant. Otherwise only timing connects the two.
	isCohort bool
	// objection, if set, is the reason why the change is not implicated.
	objection string
}

// findFlag returns the flag change that fits the harm best, or nil. A cohort, which may be nil, rules out all
// other variants.
func (s *sample) findFlag(cohort *partition) (found *flagChange) {
	onset := s.harm.Window.Fault.Start

	for p := cohort; p != nil; p = p.further {
		if s.isNewVariant(divide(s.during, p.attribute)) {
			return &flagChange{attribute: p.attribute, time: onset, isCohort: true}
		}
	}
	if cohort != nil {
		return nil
	}

	// A variant that all requests get has no controls during the harm.
	for _, a := range s.newVariants() {
		p := divide(s.during, a)
		hasHarm := p.cohort.sampledHarmed >= minSampled && p.cohort.harmed >= minCoverage*(p.cohort.harmed+p.rest.harmed)
		if !hasHarm || p.cohort.rate() < minRiskRatio*p.controls.rate() || isSensitive(a.value) {
			continue
		}
		if !s.isNewVariant(p) || !s.occursBy(a, onset.Add(evidence.Propagation)) {
			continue
		}

		found = &flagChange{attribute: a, time: onset, objection: s.objectionTo(p)}
		if found.objection == "" {
			break
		}
	}
	return found
}

// objectionTo returns the reason why a new variant that all harmed requests have may not be their cause, or "".
func (s *sample) objectionTo(during *partition) string {
	before := divide(s.before, during.attribute)

	// The first requests with the variant are its controls.
	var working count
	for _, r := range slices.Concat(before.members, during.members) {
		if r.isHarmed {
			break
		}

		working.add(&r)
	}

	if float64(working.sampled)*during.cohort.rate() >= minExpected {
		return fmt.Sprintf("%d sampled requests with this variant were normal before the fault began.", working.sampled)
	}

	unharmed := during.cohort.sampled - during.cohort.sampledHarmed
	if before.controls.sampled+during.controls.sampled+unharmed == 0 {
		return "Only affected requests evaluate this flag, so the evaluation may be a result of the fault."
	}
	return ""
}

// newVariants returns the first variants of harmed requests that the early baseline lacks.
func (s *sample) newVariants() (variants []attribute) {
	isKnown := map[attribute]bool{}
	for _, r := range s.earlyBaseline() {
		for a := range r.attributes() {
			if a.isFlag() {
				isKnown[a] = true
			}
		}
	}

	for _, r := range s.during {
		for a := range r.attributes() {
			if r.isHarmed && a.isFlag() && !isKnown[a] && len(variants) < maxCandidates {
				isKnown[a] = true
				variants = append(variants, a)
			}
		}
	}
	return variants
}

// earlyBaseline returns the requests that are too early to be affected by a change that caused the harm.
func (s *sample) earlyBaseline() []request {
	for i := range s.before {
		if s.harm.Window.Fault.Start.Sub(s.before[i].end) <= evidence.Propagation {
			return s.before[:i]
		}
	}
	return s.before
}

// isNewVariant reports whether p selects a variant of a flag that requests did not get until shortly before the harm.
// p divides the requests during the harm.
func (s *sample) isNewVariant(p *partition) bool {
	early := divide(s.earlyBaseline(), p.attribute)
	if !p.isFlag() || early.cohort.sampled > 0 {
		return false
	}

	// The requests that precede a new flag reach its service without evaluating it.
	without := early.controls
	if without.sampled == 0 {
		without = countWithoutFlag(early.others, p.dimension)
	}
	return without.sampled >= minSampled && p.share()*without.effectiveSize() >= minExpected
}

// countWithoutFlag counts the requests that reach the service of a flag and do not evaluate it.
func countWithoutFlag(requests []request, flag dimension) (c count) {
	for i := range requests {
		r := &requests[i]
		_, evaluates := r.values()[flag]

		if !evaluates && slices.ContainsFunc(r.spans, func(s *evidence.Span) bool { return s.Entity == flag.entity }) {
			c.add(r)
		}
	}
	return c
}

// occursBy reports whether a request during the harm has an attribute and ends by the given time.
func (s *sample) occursBy(a attribute, t evidence.Time) bool {
	return slices.ContainsFunc(s.during, func(r request) bool { return r.end <= t && r.valueOf(a.dimension) == a.value })
}

// withFlag returns d with a flag change.
func withFlag(d result.Diagnosis, f *flagChange) result.Diagnosis {
	name, service := strings.TrimPrefix(f.key, evidence.FlagPrefix), entity.ServiceName(f.entity)
	hasOtherChange := slices.ContainsFunc(d.Changes, func(c result.Change) bool { return c.Implicated })

	change := result.Change{
		Change:     evidence.Change{Time: f.time, Kind: evidence.Flag, Entity: f.entity, Description: fmt.Sprintf("%s began to evaluate to %s", name, f.value)},
		Implicated: f.objection == "",
		Assessment: cmp.Or(f.objection, "The fault began with this variant. No other evidence connects them."),
	}
	if f.isCohort {
		change.Assessment = "The fault began with this variant, and is confined to its requests."
	}

	later := slices.IndexFunc(d.Changes, func(c result.Change) bool { return c.Time > f.time })
	if later < 0 {
		later = len(d.Changes)
	}

	d.Changes = slices.Insert(slices.Clone(d.Changes), later, change)
	d.Causes = slices.Clone(d.Causes)
	c := &d.Causes[0]

	if !change.Implicated {
		review := fmt.Sprintf("Review the change of the feature flag %s, which is close in time.", name)
		c.NextSteps = append(slices.Clone(c.NextSteps), knowledge.Step{View: knowledge.ComparisonView, Text: review})

		return d
	}

	revert := knowledge.Step{View: knowledge.ComparisonView, Text: fmt.Sprintf("Revert the change of the feature flag %s.", name)}

	if hasOtherChange {
		c.NextSteps = append(slices.Clone(c.NextSteps), revert)
		return d
	}

	c.NextSteps = slices.Insert(slices.Clone(c.NextSteps), 0, revert)
	if len(c.Why) < maxWhySteps {
		statement := fmt.Sprintf("In %s, %s when the fault began.", service, change.Description)
		c.Why = append(slices.Clone(c.Why), result.Step{
			Question: "What changed?", Answer: fmt.Sprintf("The feature flag %s.", name), Entity: f.entity,
			Evidence: fact.Fact{Symptom: flagSymptom, Entity: f.entity, Strength: 1, Onset: f.time, Text: statement},
		})
	}

	// A trigger becomes the reported type, unless the cause already has one.
	if f.isCohort && f.entity == c.Entity && c.Kind == c.Mechanism {
		c.Kind = knowledge.BadConfig
		c.Title = fmt.Sprintf("The feature flag %s of %s is faulty", name, service)
		c.Label = c.Title
	}
	return d
}
