package importer

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// selection describes an imported policy: conditions that must all match, and an optional ratio or
// rate limit.
type selection struct {
	conditions []*samplingv1.Condition
	never      bool // selects no trace
	// ratios holds fractions in (0, 1) by hash salt. Different salts sample independently.
	ratios map[string]float64
	limit  *samplingv1.Budget
}

// partial reports whether only some of the matching traces are selected.
func (s selection) partial() bool { return len(s.ratios) > 0 || s.limit != nil }

// all reports whether every trace is selected.
func (s selection) all() bool { return !s.never && !s.partial() && len(s.conditions) == 0 }

func (s selection) ratio() float64 {
	product := 1.0
	for _, r := range slices.Sorted(maps.Values(s.ratios)) {
		product *= r
	}
	return product
}

// sampleWithin reports whether every trace that passes the ratios of s also passes those of other.
func (s selection) sampleWithin(other selection) bool {
	for salt, r := range other.ratios {
		if s.ratioFor(salt) > r {
			return false
		}
	}

	return true
}

// ratioFor returns the ratio that s samples with a hash salt, or 1 if it has none.
func (s selection) ratioFor(salt string) float64 {
	return cmp.Or(s.ratios[salt], 1)
}

// then returns the result of applying next to the traces that s selects.
func (s selection) then(next selection) (selection, error) {
	switch {
	case s.never || next.never:
		return selection{never: true}, nil
	case s.limit != nil && !next.all():
		return selection{never: true}, errors.New("a rate limit must be the last step, because it also counts traces that later steps drop")
	case len(s.ratios) > 0 && next.limit != nil:
		return selection{never: true}, errors.New("a probabilistic policy cannot be combined with a rate limit")
	}

	ratios := map[string]float64{}
	maps.Copy(ratios, s.ratios)

	for salt, r := range next.ratios {
		ratios[salt] = min(r, s.ratioFor(salt))
	}

	limit := s.limit
	if limit == nil {
		limit = next.limit
	}
	return selection{conditions: slices.Concat(s.conditions, next.conditions), ratios: ratios, limit: limit}, nil
}

func matching(c *samplingv1.Condition) selection {
	return selection{conditions: []*samplingv1.Condition{c}}
}

// policy converts the selection to a policy, ignoring its limit.
func (s selection) policy(name string) *samplingv1.Policy {
	p := &samplingv1.Policy{Name: name, Proportional: len(s.ratios) > 0}
	switch {
	case len(s.conditions) == 0 && p.GetProportional():
		p.Rule = &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: s.ratio()}}
		return p
	case len(s.conditions) == 0:
		p.Rule = &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}
	default:
		setRule(p, allOf(s.conditions))
	}
	if p.GetProportional() {
		p.Share = &samplingv1.Policy_Ratio{Ratio: s.ratio()}
	}
	return p
}

// setRule copies the rule of c to p. Both messages use the same field names.
func setRule(p *samplingv1.Policy, c *samplingv1.Condition) {
	from, to := c.ProtoReflect(), p.ProtoReflect()
	field := from.WhichOneof(from.Descriptor().Oneofs().ByName("rule"))
	to.Set(to.Descriptor().Fields().ByName(field.Name()), from.Get(field))
}

// allOf returns the conjunction of conditions.
func allOf(conditions []*samplingv1.Condition) *samplingv1.Condition {
	if len(conditions) == 1 {
		return conditions[0]
	}
	return &samplingv1.Condition{Rule: &samplingv1.Condition_AllOf{AllOf: &samplingv1.ConditionList{Conditions: conditions}}}
}

func not(c *samplingv1.Condition) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_NoneOf{NoneOf: &samplingv1.ConditionList{Conditions: []*samplingv1.Condition{c}}}}
}

// inScope returns the conjunction of conditions in the given scope.
func inScope(scope samplingv1.Scope, conditions ...*samplingv1.Condition) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_AllOf{AllOf: &samplingv1.ConditionList{Conditions: conditions, Scope: scope}}}
}

func attribute(r *samplingv1.AttributeRule) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Attribute{Attribute: r}}
}

func status(codes ...samplingv1.StatusCode) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Status{Status: &samplingv1.StatusRule{Codes: codes}}}
}
