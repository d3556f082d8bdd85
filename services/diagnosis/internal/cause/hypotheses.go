package cause

import (
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Conditional probabilities of symptoms, chosen by hand and validated by the simulation tests.
const (
	sure     = 0.95
	likely   = 0.85
	even     = 0.5
	possible = 0.25
)

// rare is the weight of the kinds of fault that are rarer than a slow or failing service.
const rare = 0.5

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
		if g.nodes[name].Virtual {
			continue
		}
		if _, measured := symptoms[Symptom{Series: Utilization, Server: name}]; measured {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_SATURATED, 1, g.saturated(name, up)})
		}
		if lost := g.contextLost(name); len(lost) > 0 {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST, rare, lost})
		}
		out = append(out, g.storms(name, up)...)
		if _, evaluated := symptoms[Symptom{Series: RequestRate, Server: name}]; evaluated && len(g.callers[name]) == 0 {
			out = append(out, Candidate{name, diagnosisv1.CauseKind_CAUSE_KIND_TRAFFIC, rare, g.traffic(name)})
		}
	}
	return out
}

// slow models increased self time that delays all callers.
func (g *Graph) slow(s string, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	e.at(s, SelfTime, sure)
	g.back(e, up, Latency, EdgeLatency, sure)
	return e
}

// failing models errors that propagate to callers.
func (g *Graph) failing(s string, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	e.at(s, OwnError, sure)
	g.back(e, up, ErrorRatio, EdgeError, sure)
	return e
}

// saturated models slowness with high resource utilization.
func (g *Graph) saturated(s string, up map[string]float64) map[Symptom]float64 {
	e := g.slow(s, up)
	effects(e).at(s, Utilization, sure)
	effects(e).at(s, RequestRate, possible)
	return e
}

// contextLost models callees starting new traces.
func (g *Graph) contextLost(s string) map[Symptom]float64 {
	e := effects{}
	for _, edge := range g.callees[s] {
		if !g.nodes[edge.Server].Virtual {
			e.at(edge.Server, RootRatio, sure*shows(share(edge.Calls, g.nodes[edge.Server].Requests)))
			continue
		}
		for _, behind := range g.callees[edge.Server] { // a queue
			e.at(behind.Server, RootRatio, sure*shows(share(behind.Calls, g.nodes[behind.Server].Requests)))
		}
	}
	return e
}

// storms returns retry storm candidates for each synchronous callee of s and for all of them.
func (g *Graph) storms(s string, up map[string]float64) []Candidate {
	var asked []Edge
	for _, edge := range g.callees[s] {
		if !edge.Asynchronous {
			asked = append(asked, edge)
		}
	}
	sets := [][]Edge{}
	for i := range asked {
		sets = append(sets, asked[i:i+1])
	}
	if len(asked) > 1 {
		sets = append(sets, asked)
	}
	var out []Candidate
	for _, set := range sets {
		weight := rare / float64(len(sets))
		out = append(out, Candidate{s, diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM, weight, g.storm(set, up)})
	}
	return out
}

// storm models more calls, mostly failing. The last attempt may succeed, so callers may see only
// latency.
func (g *Graph) storm(edges []Edge, up map[string]float64) map[Symptom]float64 {
	e := effects{}
	g.back(e, up, Latency, EdgeLatency, even)
	g.back(e, up, ErrorRatio, EdgeError, possible)
	for _, edge := range edges {
		e.on(edge, EdgeFanout, sure)
		e.on(edge, EdgeRate, likely)
		e.on(edge, EdgeError, likely)
		e.on(edge, EdgeLatency, possible)
		g.busier(e, edge.Server, share(edge.Calls, g.nodes[edge.Server].Requests))
	}
	return e
}

// busier adds the effects of extra load on a node and its direct callees. part is the affected
// fraction of its requests.
func (g *Graph) busier(e effects, node string, part float64) {
	p := shows(part)
	e.at(node, RequestRate, likely*p)
	e.at(node, Utilization, even*p)
	e.at(node, Latency, possible*p)
	e.at(node, SelfTime, possible*p)
	for _, out := range g.callees[node] {
		e.on(out, EdgeRate, likely*p)
		e.at(out.Server, RequestRate, likely*shows(part*share(out.Calls, g.nodes[out.Server].Requests)))
	}
}

// traffic models external load that propagates to all dependencies.
func (g *Graph) traffic(s string) map[Symptom]float64 {
	e := effects{}
	for name, part := range g.downstream(s) {
		p := shows(part)
		e.at(name, RequestRate, sure*p)
		e.at(name, Utilization, even*p)
		e.at(name, Latency, possible*p)
		e.at(name, SelfTime, possible*p)
		for _, out := range g.callees[name] {
			e.on(out, EdgeRate, sure*p)
			e.on(out, EdgeLatency, possible*p)
		}
	}
	return e
}

// back adds a symptom for each upstream node and for its incoming edges.
func (g *Graph) back(e effects, up map[string]float64, node, edge string, p float64) {
	for name, part := range up {
		q := p * shows(part)
		e.at(name, node, q)
		for _, in := range g.callers[name] {
			e.on(in, edge, q)
		}
	}
}

// shows returns the probability that an effect on a fraction of requests is visible in their
// aggregate.
func shows(part float64) float64 { return part / (part + 0.05) }

// effects holds the highest probability assigned to each symptom.
type effects map[Symptom]float64

func (e effects) at(node, series string, p float64) {
	s := Symptom{Series: series, Server: node}
	e[s] = max(e[s], p)
}

func (e effects) on(edge Edge, series string, p float64) {
	s := Symptom{series, edge.Client, edge.Server}
	e[s] = max(e[s], p)
}
