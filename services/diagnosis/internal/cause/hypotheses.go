package cause

import (
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Conditional probabilities of symptoms, chosen by hand and validated by the simulation tests.
const (
	almostCertain = 0.95
	likely        = 0.85
	evenOdds      = 0.5
	possible      = 0.25
)

// rareWeight is the prior weight of uncommon faults, relative to a slow or failing service.
const rareWeight = 0.5

// Hypotheses returns the candidates for the nodes that keep accepts. Probabilities of candidates
// with the same service and kind should be summed. Saturation and traffic candidates require an
// observable utilization or request rate.
func Hypotheses(g *Graph, symptoms map[Symptom]bool, keep func(node string) bool) []Candidate {
	var out []Candidate
	for _, name := range g.names {
		if !keep(name) {
			continue
		}
		up := g.upstream(name)
		out = append(out,
			Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_SLOW, 1, g.slow(name, up)},
			Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_FAILING, 1, g.failing(name, up)},
		)
		out = append(out, g.delayedCalls(name, symptoms)...)
		if g.nodes[name].Virtual {
			continue
		}
		if _, measured := symptoms[Symptom{Series: Utilization, Server: name}]; measured {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_CPU, 1, g.saturated(name, up)})
		}
		if lost := g.contextLost(name); len(lost) > 0 {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST, rareWeight, lost})
		}
		out = append(out, g.exhaustedPools(name, up, symptoms)...)
		out = append(out, g.retryStorms(name, up)...)
		if _, evaluated := symptoms[Symptom{Series: RequestRate, Server: name}]; evaluated && len(g.callers[name]) == 0 {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_OVERLOAD, rareWeight, g.traffic(name)})
		}
	}
	return out
}

// slow models increased self time that delays all callers.
func (g *Graph) slow(s string, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	e.addNode(s, SelfTime, almostCertain)
	g.addUpstream(e, up, Latency, EdgeLatency, almostCertain)
	for _, in := range g.callers[s] { // slow calls fill queues and connection pools
		e.addEdge(in, EdgeTransit, possible)
		e.addEdge(in, EdgeConnect, possible)
	}
	return e
}

// delayedCalls returns a candidate if calls to s spend longer in the network or in a queue. That
// delays the callers although s responds as fast as before.
func (g *Graph) delayedCalls(s string, symptoms map[Symptom]bool) []Candidate {
	e := effects{}
	for _, in := range g.callers[s] {
		if !symptoms[Symptom{EdgeTransit, in.Client, s}] {
			continue
		}
		e.addEdge(in, EdgeTransit, almostCertain)
		if !in.Asynchronous {
			e.addEdge(in, EdgeLatency, almostCertain)
			g.addUpstream(e, g.upstream(in.Client), Latency, EdgeLatency, almostCertain*visibility(share(in.Calls, g.nodes[in.Client].Requests)))
		}
	}
	if len(e) == 0 {
		return nil
	}
	return []Candidate{{s, diagnosisv1.CauseKind_CAUSE_KIND_SLOW, 1, e}}
}

// exhaustedPools returns a candidate for each callee whose connections s waits longer for.
func (g *Graph) exhaustedPools(s string, up map[string]float64, symptoms map[Symptom]bool) (out []Candidate) {
	for _, edge := range g.callees[s] {
		if symptoms[Symptom{EdgeConnect, s, edge.Server}] {
			e := effects{}
			e.addEdge(edge, EdgeConnect, almostCertain)
			g.addUpstream(e, up, Latency, EdgeLatency, almostCertain)
			out = append(out, Candidate{s, diagnosisv1.CauseKind_CAUSE_KIND_CPU, rareWeight, e})
		}
	}
	return out
}

// failing models errors that propagate to callers.
func (g *Graph) failing(s string, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	e.addNode(s, OwnError, almostCertain)
	g.addUpstream(e, up, ErrorRatio, EdgeError, almostCertain)
	return e
}

// saturated models slowness with high resource utilization.
func (g *Graph) saturated(s string, up map[string]float64) map[Symptom]float64 {
	e := g.slow(s, up)
	effects(e).addNode(s, Utilization, almostCertain)
	effects(e).addNode(s, RequestRate, possible)
	return e
}

// contextLost models callees starting new traces.
func (g *Graph) contextLost(s string) map[Symptom]float64 {
	e := effects{}
	for _, edge := range g.callees[s] {
		if !g.nodes[edge.Server].Virtual {
			e.addNode(edge.Server, RootRatio, almostCertain*visibility(share(edge.Calls, g.nodes[edge.Server].Requests)))
			continue
		}
		for _, consumer := range g.callees[edge.Server] { // a queue
			e.addNode(consumer.Server, RootRatio, almostCertain*visibility(share(consumer.Calls, g.nodes[consumer.Server].Requests)))
		}
	}
	return e
}

// retryStorms returns retry storm candidates for each synchronous callee of s and for all of them.
func (g *Graph) retryStorms(s string, up map[string]float64) []Candidate {
	var synchronous []Edge
	for _, edge := range g.callees[s] {
		if !edge.Asynchronous {
			synchronous = append(synchronous, edge)
		}
	}
	sets := [][]Edge{}
	for i := range synchronous {
		sets = append(sets, synchronous[i:i+1])
	}
	if len(synchronous) > 1 {
		sets = append(sets, synchronous)
	}
	var out []Candidate
	for _, set := range sets {
		weight := rareWeight / float64(len(sets))
		out = append(out, Candidate{s, diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM, weight, g.retryStorm(set, up)})
	}
	return out
}

// retryStorm models more calls, mostly failing. The last attempt may succeed, so callers may see only
// latency.
func (g *Graph) retryStorm(edges []Edge, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	g.addUpstream(e, up, Latency, EdgeLatency, evenOdds)
	g.addUpstream(e, up, ErrorRatio, EdgeError, possible)
	for _, edge := range edges {
		e.addEdge(edge, EdgeFanout, almostCertain)
		e.addEdge(edge, EdgeRate, likely)
		e.addEdge(edge, EdgeError, likely)
		e.addEdge(edge, EdgeLatency, possible)
		g.addLoad(e, edge.Server, share(edge.Calls, g.nodes[edge.Server].Requests))
	}
	return e
}

// addLoad adds the effects of extra load on a node and its direct callees. part is the affected
// fraction of its requests.
func (g *Graph) addLoad(e effects, node string, part float64) {
	p := visibility(part)
	e.addNode(node, RequestRate, likely*p)
	e.addNode(node, Utilization, evenOdds*p)
	e.addNode(node, Latency, possible*p)
	e.addNode(node, SelfTime, possible*p)
	for _, out := range g.callees[node] {
		e.addEdge(out, EdgeRate, likely*p)
		e.addNode(out.Server, RequestRate, likely*visibility(part*share(out.Calls, g.nodes[out.Server].Requests)))
	}
}

// traffic models external load that propagates to all dependencies.
func (g *Graph) traffic(s string) map[Symptom]float64 {
	e := effects{}
	for name, part := range g.downstream(s) {
		p := visibility(part)
		e.addNode(name, RequestRate, almostCertain*p)
		e.addNode(name, Utilization, evenOdds*p)
		e.addNode(name, Latency, possible*p)
		e.addNode(name, SelfTime, possible*p)
		for _, out := range g.callees[name] {
			e.addEdge(out, EdgeRate, almostCertain*p)
			e.addEdge(out, EdgeLatency, possible*p)
		}
	}
	return e
}

// addUpstream adds a symptom for each upstream node and for its incoming edges.
func (g *Graph) addUpstream(e effects, up map[string]float64, node, edge string, p float64) {
	for name, part := range up {
		q := p * visibility(part)
		e.addNode(name, node, q)
		for _, in := range g.callers[name] {
			e.addEdge(in, edge, q)
		}
	}
}

// visibility returns the probability that an effect on a fraction of requests is visible in their
// aggregate.
func visibility(part float64) float64 { return part / (part + 0.05) }

// effects holds the highest probability assigned to each symptom.
type effects map[Symptom]float64

func (e effects) addNode(node, series string, p float64) {
	s := Symptom{Series: series, Server: node}
	e[s] = max(e[s], p)
}

func (e effects) addEdge(edge Edge, series string, p float64) {
	s := Symptom{series, edge.Client, edge.Server}
	e[s] = max(e[s], p)
}
