package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// contendedHost returns the host of the new instances of n if its shortage of CPU explains their delays, or "". They
// do not use that CPU time themselves, and no old instance runs beside them.
func (a *analysis) contendedHost(n *faulttype.Node, r *faulttype.Rollout) string {
	if !n.Has(faulttype.SlowKinds...) || n.Has(faulttype.FailureKinds...) || !n.Lacks(symptom.CPU) {
		return ""
	}

	var newHosts, oldHosts []string

	for _, i := range n.Instances {
		if _, isNew := r.Suspects[i.ID]; isNew {
			newHosts = append(newHosts, i.Host)
		} else if r.Peers[i.ID] && i.Seen.End.Sub(r.Time) > baseline.WarmUp {
			oldHosts = append(oldHosts, i.Host)
		}
	}

	newHosts = slices.Compact(newHosts)
	if len(newHosts) != 1 || slices.Contains(oldHosts, newHosts[0]) || !a.delaysOthers(newHosts[0], n) {
		return ""
	}
	return newHosts[0]
}

// delaysOthers reports whether a host is short of CPU, and runs a slow service that is not known to wait for n.
func (a *analysis) delaysOthers(host string, n *faulttype.Node) bool {
	if a.byID[host] == nil || !a.byID[host].Has(symptom.CPU) {
		return false
	}

	waiting := []*faulttype.Node{n}
	for i := 0; i < len(waiting); i++ {
		for _, caller := range waiting[i].Callers {
			if !slices.Contains(waiting, caller) {
				waiting = append(waiting, caller)
			}
		}
	}

	for _, other := range a.Nodes {
		isOnHost := slices.ContainsFunc(other.Instances, func(i evidence.Instance) bool { return i.Host == host })
		if isOnHost && other.Has(symptom.Latency) && !slices.Contains(waiting, other) {
			return true
		}
	}
	return false
}
