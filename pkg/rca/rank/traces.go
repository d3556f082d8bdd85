package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// unconfirmed discounts a symptom of a series that individual requests do not show. A few outliers
	// move means and upper quantiles, and a large system always has some.
	unconfirmed = 0.2
	// secondhand discounts a symptom that a proxy measured for the entity behind it.
	secondhand = 0.5
)

// checkAgainstTraces discounts the delays of entities that neither add time to the critical paths of
// traces nor depend on one that does. Failed calls and messages have no complete critical path.
func (a *analysis) checkAgainstTraces() {
	if !slices.ContainsFunc(a.nodes, func(n *node) bool { return n.find(symptom.CriticalPath) != nil }) {
		return
	}
	delayed := a.withCallers(func(n *node) bool { return n.has(symptom.CriticalPath, symptom.Unanswered, symptom.ErrorOrigin) })
	for _, n := range a.nodes {
		if n.has(symptom.CriticalPath, symptom.Unanswered, symptom.ErrorOrigin, symptom.Lag) {
			continue
		}
		for _, f := range n.findings {
			switch {
			case f.Kind == symptom.Silence && n.uncalled(f):
				f.weight *= unconfirmed
			case !slices.Contains(slowKinds, f.Kind):
			case f.local() && len(delayed) > 0 && n.lacks(symptom.CriticalPath):
				f.Strength *= max(unconfirmed, strength(n.find(symptom.CriticalPath)))
			case !delayed[n]:
				f.weight *= unconfirmed
			}
		}
	}
}

// uncalled reports whether an entity without spans or logs still reports its CPU usage and has callers
// that do not fail.
func (n *node) uncalled(silence *finding) bool {
	return silence.Series != nil && silence.Series.Source != evidence.Metrics && n.lacks(symptom.CPU) &&
		len(n.callers) > 0 && !slices.ContainsFunc(n.callers, func(caller *node) bool { return caller.has(failureKinds...) })
}

// withCallers returns the nodes that match, and their direct and indirect callers.
func (a *analysis) withCallers(match func(*node) bool) map[*node]bool {
	found := map[*node]bool{}
	queue := slices.DeleteFunc(slices.Clone(a.nodes), func(n *node) bool { return !match(n) })
	for ; len(queue) > 0; queue = queue[1:] {
		if n := queue[0]; !found[n] {
			found[n], queue = true, append(queue, n.callers...)
		}
	}
	return found
}

// attachProxies places a gateway that is not in the call graph in front of the main entry point, whose
// responses it measures.
func (a *analysis) attachProxies() {
	for _, proxy := range a.nodes {
		if proxy.connected() || proxy.Kind != evidence.Service || !entryName.MatchString(proxy.name()) {
			continue
		}
		entry := a.mainEntry()
		if entry == nil {
			return
		}
		a.addEdge(proxy, entry)
		for _, kinds := range [][2]symptom.Kind{{symptom.Errors, symptom.CallErrors}, {symptom.Latency, symptom.CallLatency}} {
			if f := proxy.find(kinds[0]); f.present() {
				o := f.Observation
				o.Kind, o.Peer, o.Instances, o.Score = kinds[1], entry.ID, nil, secondhand*o.Score
				a.addFinding(entry, o)
			}
		}
	}
}

// mainEntry returns the entity without callers that has the most dependencies, or nil.
func (a *analysis) mainEntry() (entry *node) {
	most := 0
	for _, n := range a.nodes {
		if len(n.callers) > 0 {
			continue
		}
		if count := len(n.descendants()); count > most {
			entry, most = n, count
		}
	}
	return entry
}
