package policy

import samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"

// DropsAll reports whether a set keeps no trace, whatever the traffic: no policy keeps traces, or one policy
// drops all of them. It does not compare the conditions of different policies.
func DropsAll(set *samplingv1.PolicySet) bool {
	var keepsSome bool

	for i, p := range set.GetPolicies() {
		matchesAll := p.GetAlways() != nil && p.GetService() == "" && (!p.GetOtherwise() || i == 0)
		if p.GetDrop() && matchesAll {
			return true
		}

		keepsNone := p.GetDrop() || p.GetProbabilistic() != nil && p.GetProbabilistic().GetRatio() == 0
		keepsSome = keepsSome || !keepsNone
	}

	return !keepsSome
}
