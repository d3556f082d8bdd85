package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Probabilities that the symptoms of an entity come from a fault of another.
const (
	// maxPropagation applies if the symptoms of a callee fully account for those of its caller, which
	// may still have a fault of its own.
	maxPropagation = 0.95
	// evenOdds applies if delays become errors (timeouts), errors become delays (retries), or the
	// requests of either entity are not measured.
	evenOdds = 0.5
	// assumedEdge applies if the dependencies of an entity are unknown. Entities that become abnormal
	// together are usually related.
	assumedEdge = 0.8
	// missingEdge applies if metrics name other dependencies of the entity. They often name one service
	// differently as a peer and as a sender.
	missingEdge = 0.2
	// minPropagation is the probability below which the causal graph has no edge.
	minPropagation = 0.01
)

// Delays from which requests time out: the lower end of common timeouts, which are also an order of
// magnitude above the usual latency.
const shortTimeoutSeconds, timeoutSlowdown = 1, 10

// connect builds the causal graph and searches it backwards from every candidate.
func (a *analysis) connect() {
	var edges []causalEdge
	add := func(cause, effect *node, p float64) {
		if p >= minPropagation {
			edges = append(edges, causalEdge{Cause: cause.ID, Effect: effect.ID, Strength: p})
		}
	}

	for _, n := range a.nodes {
		for _, callee := range n.callees {
			add(callee, n, propagation(callee, n))
		}

		for _, i := range n.Instances {
			if host := a.byID[i.Host]; host != nil && host != n {
				add(host, n, evenOdds*host.exhaustion())
			}
		}
	}

	a.graph = newCausalGraph(edges)
	a.traced = slices.ContainsFunc(a.candidates, (*node).traced)
	for _, n := range a.candidates {
		n.induced = n.inducedCallees()
		n.upstreamOf = map[*node]float64{}
		n.outsideGraph = !n.Connected() || !a.traced
		for _, cause := range a.candidates {
			if n.outsideGraph && cause != n {
				n.upstreamOf[cause] = assumedPropagation(cause, n)
				n.inherited = max(n.inherited, n.upstreamOf[cause]*cause.localFault())
			}
		}

		for _, c := range a.graph.Causes(n.ID) {
			n.upstreamOf[a.byID[c.Name]] = max(n.upstreamOf[a.byID[c.Name]], c.Strength)
		}
	}
}

// propagation returns the degree, 0 to 1, to which the symptoms of a callee account for those of its
// caller.
func propagation(callee, caller *node) float64 {
	if callee.Has(symptom.Silence, heldLocks) || callee.BadState() != nil || callee.HasWorseVersion() {
		return 1
	}
	if !callee.measured() {
		return evenOdds
	}
	// A caller can multiply the harm per request by at most the ratio of the request rates.
	calls := 1.0
	if caller.deviation.rate > 0 {
		calls = max(1, callee.deviation.rate/caller.deviation.rate)
	}

	added := callee.AddedSeconds(faulttype.SlowKinds...)
	delay := callee.Find(faulttype.SlowKinds...).Probability() * coverage(calls*added, caller.AddedSeconds(symptom.Latency))
	failure := callee.Find(faulttype.FailureKinds...).Probability() * coverage(calls*callee.deviation.failures, caller.deviation.failures)
	wrongResult := callee.Find(symptom.CodePath, symptom.ErrorLogs).Probability()
	if caller.deviation.total() == 0 {
		return evenOdds * max(delay, failure, wrongResult)
	}

	timeouts := evenOdds * delay * share(added, shortTimeoutSeconds) * share(callee.deviation.slowdown, timeoutSlowdown)
	explained := caller.deviation.slow*max(delay, evenOdds*failure) + caller.deviation.failing*max(failure, wrongResult, timeouts)
	return explained / caller.deviation.total()
}

// coverage compares an increase in a callee with that in its caller. It falls steeply, because a small
// increase is no reason for a large one.
func coverage(callee, caller float64) float64 {
	return share(callee, caller) * share(callee, caller)
}

// assumedPropagation is like propagation for two entities without a known path between them. A host
// explains only what runs on it.
func assumedPropagation(cause, n *node) float64 {
	if cause.Kind == evidence.Host || slices.Contains(cause.descendants(), n) {
		return 0
	}
	// Requests that fail at their usual latency do not wait for the cause.
	if n.Has(faulttype.FailureKinds...) && n.Lacks(faulttype.SlowKinds...) && cause.Lacks(faulttype.FailureKinds...) && !cause.Has(symptom.CodePath, symptom.ErrorLogs, symptom.Silence) {
		return 0
	}

	p := cause.exhaustion()
	if cause.measured() || cause.Has(symptom.Silence, symptom.ErrorLogs) {
		p = max(p, propagation(cause, n))
	}
	if cause.Connected() && len(n.callees) > 0 {
		return missingEdge * p
	}
	return assumedEdge * p
}

// exhaustion returns the probability that n lacks a resource. That can affect its callers without
// showing in its own request metrics, which omit the time before a request is accepted.
func (n *node) exhaustion() float64 { return min(1, valueOf(n.Find(faulttype.ResourceKinds...))) }

// localFault returns the strength of the strongest symptom of n that no dependency could explain.
func (n *node) localFault() (strength float64) {
	if n.Victim {
		return 0
	}

	for _, f := range n.Findings {
		if f.Local() && f.Evidence() > 0 && !n.tracesRefute(f) {
			strength = max(strength, f.Strength)
		}
	}
	return strength
}

// measured reports whether there is data on the requests of n.
func (n *node) measured() bool {
	return n.Find(faulttype.SlowKinds...) != nil || n.Find(faulttype.FailureKinds...) != nil || n.Has(symptom.CodePath)
}

// traced reports whether any symptom of n comes from spans or logs.
func (n *node) traced() bool {
	return slices.ContainsFunc(n.Present(), func(f *finding) bool {
		return len(f.TraceIDs) > 0 || f.Series != nil && f.Series.Source != evidence.Metrics
	})
}

// inducedCallees returns the callees in which a fault of n induces symptoms.
func (n *node) inducedCallees() []*node {
	switch n.Mechanism().Induces {
	case knowledge.EffectLoad:
		return n.descendants()
	case knowledge.EffectStall:
		if n.Has(symptom.SelfTime, symptom.Transit, symptom.CriticalPath) {
			// A callee that other callers also find slow has a fault of its own.
			return slices.DeleteFunc(slices.Clone(n.callees), func(callee *node) bool { return callee.affectsCallerOtherThan(n) })
		}

		return n.stalledDatabases()
	}
	return nil
}

// stalledDatabases returns the databases that may only appear slow because n lacks CPU. Without spans, the time of a
// query cannot be compared with that of the client's own work.
func (n *node) stalledDatabases() (stalled []*node) {
	if n.Mechanism().Kind != knowledge.CPU || n.Find(symptom.SelfTime) != nil {
		return nil
	}

	for _, callee := range n.callees {
		if callee.Kind == evidence.Database && !callee.affectsCallerOtherThan(n) {
			stalled = append(stalled, callee)
		}
	}
	return stalled
}

// affectsCallerOtherThan reports whether another caller of n sees errors or a comparable delay.
func (n *node) affectsCallerOtherThan(excluded *node) bool {
	affected := func(f *finding) bool {
		return f.Present() && (slices.Contains(faulttype.FailureKinds, f.Kind) || share(f.AddedSeconds(), n.AddedSeconds(symptom.CallLatency)) == 1)
	}
	return slices.ContainsFunc(n.callers, func(caller *node) bool {
		return caller != excluded && slices.ContainsFunc(caller.Calls[n.Node], affected)
	})
}

// descendants returns the direct and indirect callees of n.
func (n *node) descendants() []*node {
	queue, seen := []*node{n}, map[*node]bool{n: true}
	for i := 0; i < len(queue); i++ {
		for _, callee := range queue[i].callees {
			if !seen[callee] {
				seen[callee] = true
				queue = append(queue, callee)
			}
		}
	}
	return queue[1:]
}

// path returns the longest propagation path from a cause to one of the affected entities.
func (a *analysis) path(cause *node, affected []*node) []string {
	longest := []string{cause.ID}
	for _, n := range affected {
		if !n.Has(faulttype.ImpactKinds...) && !n.Has(symptom.ErrorLogs) {
			continue
		}

		causes := a.graph.Causes(n.ID)
		i := slices.IndexFunc(causes, func(c graphCause) bool { return c.Name == cause.ID })
		if i >= 0 && len(causes[i].Path) > len(longest) {
			longest = causes[i].Path
		}
	}
	return longest
}
