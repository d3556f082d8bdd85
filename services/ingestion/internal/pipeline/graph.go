package pipeline

import (
	"fmt"
	"sync/atomic"

	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// IDs of nodes other than stages.
const (
	nodeReceived   = "received/" // followed by the signal
	nodeSink       = "sink/"     // followed by the destination
	nodeDropped    = "dropped"
	nodeAggregated = "aggregated"
)

// counter counts items and their encoded size, excluding resources and scopes. It is safe for
// concurrent use.
type counter struct{ items, bytes atomic.Uint64 }

func (c *counter) add(items, bytes int) {
	c.items.Add(uint64(items))
	c.bytes.Add(uint64(bytes))
}

// Graph returns the data flow graph, with cumulative counts since Load. An edge carries the
// transform and effect of its source stage. Graph is safe to call concurrently with Run, but the
// counts are not an atomic snapshot.
func (s *Set) Graph() ([]*ingestionv1.FlowNode, []*ingestionv1.FlowEdge) {
	g := &graph{}
	for _, signal := range []otlp.Signal{otlp.SignalTraces, otlp.SignalLogs, otlp.SignalMetrics} {
		g.signal = signal
		source := nodeReceived + signal.String()
		g.node(source, ingestionv1.FlowRole_FLOW_ROLE_STAGE, signal.String())
		g.edge(source, nodeSink+DefaultDestination, &s.unmatched[signal], edgeLabel{})

		for _, p := range s.bySignal[signal] {
			g.edge(source, p.node(0), &p.matched, edgeLabel{})

			for i := range p.stages {
				g.stage(s, p, i)
			}
		}
	}

	for _, d := range s.destinations {
		g.node(nodeSink+d, ingestionv1.FlowRole_FLOW_ROLE_SINK, d)
	}
	g.node(nodeDropped, ingestionv1.FlowRole_FLOW_ROLE_SINK, nodeDropped)
	g.node(nodeAggregated, ingestionv1.FlowRole_FLOW_ROLE_SINK, nodeAggregated)
	return g.nodes, g.edges
}

// node returns the node ID of stage i, or of DefaultDestination if i is past the last stage.
func (p *pipeline) node(i int) string {
	if i == len(p.stages) {
		return nodeSink + DefaultDestination
	}
	return fmt.Sprintf("pipeline/%s/%d", p.name, i)
}

// edgeLabel describes a stage's effect on telemetry.
type edgeLabel struct {
	transform ingestionv1.FlowTransform
	effect    ingestionv1.FlowEffect
}

// label classifies a stage. A mask counts as a filter.
func (s *stage) label() edgeLabel {
	switch op := s.op.(type) {
	case *filter, *mask:
		return edgeLabel{ingestionv1.FlowTransform_FLOW_TRANSFORM_FILTER, ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY}
	case *aggregate:
		return edgeLabel{ingestionv1.FlowTransform_FLOW_TRANSFORM_AGGREGATE, ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY}
	case *transform:
		return edgeLabel{ingestionv1.FlowTransform_FLOW_TRANSFORM_ENRICH, op.effect}
	}
	return edgeLabel{}
}

type graph struct {
	signal otlp.Signal // of the edges being added
	nodes  []*ingestionv1.FlowNode
	edges  []*ingestionv1.FlowEdge
}

func (g *graph) node(id string, role ingestionv1.FlowRole, name string) {
	g.nodes = append(g.nodes, &ingestionv1.FlowNode{Id: id, Role: role, Name: name})
}

// edge adds an edge, or adds the counts to an existing edge with the same ends, signal and label.
func (g *graph) edge(from, to string, c *counter, m edgeLabel) {
	items, bytes := c.items.Load(), c.bytes.Load()
	flow := [...]ingestionv1.FlowType{
		otlp.SignalTraces:  ingestionv1.FlowType_FLOW_TYPE_SPAN,
		otlp.SignalLogs:    ingestionv1.FlowType_FLOW_TYPE_LOG,
		otlp.SignalMetrics: ingestionv1.FlowType_FLOW_TYPE_METRIC,
	}[g.signal]
	if m.effect == ingestionv1.FlowEffect_FLOW_EFFECT_UNSPECIFIED {
		m.effect = ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS
	}

	for _, e := range g.edges {
		sameEnds := e.From == from && e.To == to
		sameLabel := e.Transform == m.transform && e.Effect == m.effect
		if sameEnds && sameLabel && e.Type == flow {
			e.Items += items
			e.Bytes += bytes
			return
		}
	}

	g.edges = append(g.edges, &ingestionv1.FlowEdge{
		From: from, To: to, Type: flow, Transform: m.transform, Effect: m.effect,
		Direction: ingestionv1.FlowDirection_FLOW_DIRECTION_FORWARD, Items: items, Bytes: bytes,
	})
}

// stage adds a stage and its outgoing edges.
func (g *graph) stage(s *Set, p *pipeline, i int) {
	st := p.stages[i]
	id := p.node(i)
	g.node(id, ingestionv1.FlowRole_FLOW_ROLE_STAGE, p.name+": "+st.kind)
	m := st.label()
	g.edge(id, p.node(i+1), &st.next, m)
	if st.dropped.items.Load() > 0 || st.kind == "filter" {
		g.edge(id, nodeDropped, &st.dropped, edgeLabel{m.transform, ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY})
	}
	if st.kind == "aggregate" {
		g.edge(id, nodeAggregated, &st.aggregated, m)
	}
	if st.bypassed.items.Load() > 0 {
		g.edge(id, nodeSink+DefaultDestination, &st.bypassed, edgeLabel{}) // these items bypassed the stage
	}

	for _, target := range st.targets() {
		to := nodeSink + s.destinations[target.destination]
		if target.pipeline != nil {
			to = target.pipeline.node(0)
		}
		g.edge(id, to, &target.routed, m)
	}
}
