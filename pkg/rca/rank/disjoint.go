package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// disjoint reports whether metrics show that neither of two entities can be a victim of the other.
func disjoint(x, y *node) bool {
	if x.traced() || y.traced() || slices.Contains(x.descendants(), y) || slices.Contains(y.descendants(), x) {
		return false
	}
	// A caller that retries failed calls is slow without errors. The call graph or an exhausted
	// resource must rule that out.
	separate := func(slow, failing *node) bool {
		return slow.onlySlow() && failing.onlyFailing() &&
			(slow.connected() && failing.connected() || slow.exhaustion() >= presentStrength)
	}
	return separate(x, y) || separate(y, x)
}

// onlySlow reports whether n is clearly slower, but receives and answers all requests.
func (n *node) onlySlow() bool {
	f := n.find(symptom.Latency)
	return f.present() && f.Score >= clearScore && n.lacks(failureKinds...) &&
		!n.has(symptom.Silence, symptom.Network, symptom.TrafficDown)
}

// onlyFailing reports whether n has many errors at its usual latency, so they are not timeouts.
func (n *node) onlyFailing() bool {
	f := n.find(symptom.Errors)
	return f.present() && f.Score >= independentScore && n.lacks(slowKinds...)
}

// disjointFrom reports whether h is disjoint from the first cause of each fault.
func (h hypothesis) disjointFrom(faults []ranking) bool {
	return !slices.ContainsFunc(faults, func(r ranking) bool { return !disjoint(h.node, r[0].node) })
}
