package budget

import (
	"cmp"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// FromPolicies returns the budgets of set, each with the policies that share it.
func FromPolicies(set *samplingv1.PolicySet) []Budget {
	list := make([]Budget, len(set.GetBudgets()))
	for i, m := range set.GetBudgets() {
		list[i] = FromProto(m)
		for _, p := range set.GetPolicies() {
			if p.GetBudget() != "" && p.GetBudget() == m.GetName() {
				weight := cmp.Or(p.GetWeight(), 1)
				list[i].Policies = append(list[i].Policies, Policy{Name: p.GetName(), Weight: weight})
			}
		}
	}

	return list
}

// FromProto converts a budget, without its policies.
func FromProto(m *samplingv1.Budget) Budget {
	b := Budget{Name: m.GetName()}
	switch target := m.GetTarget().(type) {
	case *samplingv1.Budget_TracesPerSecond:
		b.Unit, b.Target = Traces, target.TracesPerSecond
	case *samplingv1.Budget_SpansPerSecond:
		b.Unit, b.Target = Spans, target.SpansPerSecond
	case *samplingv1.Budget_BytesPerSecond:
		b.Unit, b.Target = Bytes, target.BytesPerSecond
	case *samplingv1.Budget_Ratio:
		b.Unit, b.Target = Ratio, target.Ratio
	}
	return b
}

// TrafficFromProto converts the per-key counts of a traffic report.
func TrafficFromProto(keys []*samplingv1.KeyTraffic) []Traffic {
	list := make([]Traffic, len(keys))
	for i, m := range keys {
		list[i] = Traffic{Key: Key{m.GetPolicy(), m.GetKey()}, Amount: Amount{m.GetTraces(), m.GetSpans(), m.GetBytes()}}
	}
	return list
}

// ToProto returns the thresholds in key order.
func (t Thresholds) ToProto() (list []*samplingv1.KeyThreshold) {
	for _, k := range t.Keys() {
		list = append(list, &samplingv1.KeyThreshold{Policy: k.Policy, Key: k.Key, Threshold: t[k].String()})
	}
	return list
}
