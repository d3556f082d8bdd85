package importer

import (
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// selection describes an imported policy: conditions that must all match, and an optional ratio or
// rate limit.
type selection struct {
	conditions []*samplingv1.Condition
	ratio      float64 // 0: all
	limit      *samplingv1.Budget
}

// partial reports whether only some of the matching traces are selected.
func (s selection) partial() bool { return s.ratio != 0 || s.limit != nil }

// policy converts the selection to a policy, ignoring its limit.
func (s selection) policy(name string) *samplingv1.Policy {
	p := &samplingv1.Policy{Name: name}
	switch {
	case len(s.conditions) == 0 && s.ratio != 0:
		p.Rule = &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: s.ratio}}
		return p
	case len(s.conditions) == 0:
		p.Rule = &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}
	default:
		setRule(p, allOf(s.conditions))
	}
	if s.ratio != 0 {
		p.Share = &samplingv1.Policy_Ratio{Ratio: s.ratio}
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

func anyOf(conditions ...*samplingv1.Condition) *samplingv1.Condition {
	if len(conditions) == 1 {
		return conditions[0]
	}
	return &samplingv1.Condition{Rule: &samplingv1.Condition_AnyOf{AnyOf: &samplingv1.ConditionList{Conditions: conditions}}}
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

func expression(cel string) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Expression{Expression: &samplingv1.ExpressionRule{Cel: cel}}}
}

func floatPtr(f float64) *float64 { return proto.Float64(f) }
