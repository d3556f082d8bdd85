package localize

import (
	"cmp"
	"math"
	"slices"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	maxTies = 5
	// Differences in cost that correspond to odds of about 1.6 and 20,000.
	tieCost        = 1
	negligibleCost = 20
)

func (s *search) result(m model) Result {
	r := Result{Actual: s.total.Actual, Expected: s.total.Expected}
	if s.table.Ratio {
		r.Actual, r.Expected = quotient(r.Actual, s.total.ActualDenominator), quotient(r.Expected, s.total.ExpectedDenominator)
	}
	if len(m.causes) > 0 && s.restChanged(root(s.leaves), s.fit(m.causes)) {
		r.Outcome = Uniform
		return r
	}

	for i, c := range m.causes {
		cause := s.describe(c)
		cause.Confidence, cause.Ties = s.compare(c, slices.Delete(slices.Clone(m.causes), i, i+1))
		r.Causes = append(r.Causes, cause)
	}
	slices.SortStableFunc(r.Causes, func(a, b Cause) int { return cmp.Compare(b.Share, a.Share) })
	if len(r.Causes) > 0 {
		r.Outcome = Localized
	} else if s.changedUniformly() {
		r.Outcome = Uniform
	}
	return r
}

// changedUniformly reports whether the common change is significant and exceeds the differences
// between leaves.
func (s *search) changedUniformly() bool {
	all := s.fit(nil).background
	explained, noise := all.sum*all.mean(), (all.residual()+s.priorResidual)/(s.samples+priorSamples)
	return all.exceedsVariance() && explained > max(2*all.residual(), minZScore*minZScore*noise)
}

func (s *search) describe(c *candidate) Cause {
	cause := Cause{Attributes: s.attributes(c)}
	var denominator, inside, overall float64
	for _, o := range s.leaves {
		overall += math.Abs(o.Actual - o.forecast)
	}

	for _, i := range c.leaves {
		o := s.leaves[i]
		cause.Actual += o.Actual
		cause.Expected += o.forecast
		denominator += o.ActualDenominator
		inside += math.Abs(o.Actual - o.forecast)
	}

	cause.Share = inside / overall
	if s.table.Ratio {
		cause.Actual, cause.Expected = quotient(cause.Actual, denominator), quotient(cause.Expected, denominator)
	}
	return cause
}

// compare evaluates the alternatives to c, given the other causes.
func (s *search) compare(c *candidate, others []*candidate) (confidence float64, ties []map[string]string) {
	p := s.fit(others)
	cost := s.cost(p.with(c, s.uncovered(p, c)))
	odds := math.Exp((cost - s.cost(p)) / 2)
	for _, e := range s.extensions(others, cost+negligibleCost) {
		redundant := len(e.attributes) > len(c.attributes) && slices.Equal(e.leaves, c.leaves)
		if e.candidate == c || redundant || c.overlap(e.candidate) == 0 {
			continue
		}

		odds += math.Exp((cost - e.cost) / 2)
		if math.Abs(e.cost-cost) < tieCost && len(ties) < maxTies {
			ties = append(ties, s.attributes(e.candidate))
		}
	}
	return 1 / (1 + odds), ties
}

func (s *search) attributes(c *candidate) map[string]string {
	out := map[string]string{}
	for _, a := range c.attributes {
		out[s.table.Attributes[a]] = s.leaves[c.leaves[0]].Values[a]
	}
	return out
}

// Breakdown returns r as an API message. attributes are those of the Table.
func (r Result) Breakdown(attributes []string) *anomalyv1.Breakdown {
	outcomes := [...]anomalyv1.LocalizationOutcome{
		Inconclusive: anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_INCONCLUSIVE,
		Localized:    anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_LOCALIZED,
		Uniform:      anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_UNIFORM,
	}
	b := &anomalyv1.Breakdown{Attributes: slices.Sorted(slices.Values(attributes)), Outcome: outcomes[r.Outcome], Value: r.Actual, Expected: r.Expected}

	for _, c := range r.Causes {
		cause := &anomalyv1.LocalizedCause{Attributes: c.Attributes, Value: c.Actual, Expected: c.Expected, Share: c.Share, Confidence: c.Confidence}
		for _, tie := range c.Ties {
			cause.Ties = append(cause.Ties, &anomalyv1.AttributeCombination{Attributes: tie})
		}

		b.Causes = append(b.Causes, cause)
	}
	return b
}
