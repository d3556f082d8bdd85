package api

import (
	"strings"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
	"github.com/triflow/triflow/services/ingestion/internal/router"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// maxProducers limits the number of producer nodes in the data flow graph.
const maxProducers = 200

// edgeRates derives rates from snapshots of the edge counters. It is safe for concurrent use.
type edgeRates struct {
	mu         sync.Mutex // guards the fields below
	prevTime   time.Time
	prev       map[edgeKey]edgeCounts
	latest     map[edgeKey]edgeCounts
	latestTime time.Time
}

type edgeKey struct {
	from, to  string
	flow      ingestionv1.FlowType
	transform ingestionv1.FlowTransform
	effect    ingestionv1.FlowEffect
}

type edgeCounts struct{ items, bytes uint64 }

// Rates are averaged over one to two ratePeriods.
const ratePeriod = 30 * time.Second

// due reports whether it is time for a new snapshot.
func (r *edgeRates) due(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Sub(r.latestTime) >= ratePeriod
}

// update sets the rates of edges and takes a snapshot if one is due.
func (r *edgeRates) update(now time.Time, edges []*ingestionv1.FlowEdge) {
	r.mu.Lock()
	defer r.mu.Unlock()

	counts := make(map[edgeKey]edgeCounts, len(edges))
	elapsed := now.Sub(r.prevTime).Seconds()
	for _, e := range edges {
		key := edgeKey{e.GetFrom(), e.GetTo(), e.GetType(), e.GetTransform(), e.GetEffect()}
		counts[key] = edgeCounts{e.GetItems(), e.GetBytes()}
		before := r.prev[key]
		if before.items > e.GetItems() { // counters reset when pipelines are reloaded
			before = edgeCounts{}
		}
		if !r.prevTime.IsZero() && elapsed > 0 {
			e.ItemsPerSecond = float64(e.GetItems()-before.items) / elapsed
			e.BytesPerSecond = float64(e.GetBytes()-min(e.GetBytes(), before.bytes)) / elapsed
		}
	}

	switch {
	case r.prevTime.IsZero():
		r.prevTime = now
		r.prev = counts
		r.latestTime = now
		r.latest = counts
	case now.Sub(r.latestTime) >= ratePeriod:
		r.prevTime = r.latestTime
		r.prev = r.latest
		r.latestTime = now
		r.latest = counts
	}
}

// dataFlow returns the current data flow graph, without rates.
func (s *Server) dataFlow(v view) ([]*ingestionv1.FlowNode, []*ingestionv1.FlowEdge) {
	g := &graph{known: map[string]bool{}}
	for _, f := range s.deps.Senders.ServiceStats(s.deps.Now(), senderstats.Query{Tenant: v.tenant}) {
		signal, id := otlp.Signal(f.Signal-1), "producer/"+f.Service
		if !g.known[id] && g.producers < maxProducers {
			g.producers++
			g.addNode(id, ingestionv1.FlowRole_FLOW_ROLE_PRODUCER, entity.ServiceName(f.Service))
		}
		if g.known[id] {
			g.edges = append(g.edges, edge(id, "received/"+signal.String(), signal, f.Accepted, f.Bytes))
		}
	}

	for _, st := range s.deps.Router.Streams() {
		g.addStream(st, v)
	}
	s.tenants.Peek(v.tenant).peerStats().addTo(g)
	if !v.shared {
		return g.nodes, g.edges
	}

	n, e := s.deps.Attestor.DataFlow()
	return append(g.nodes, n...), append(g.edges, e...)
}

// graph builds a data flow graph.
type graph struct {
	known     map[string]bool // node IDs
	producers int
	nodes     []*ingestionv1.FlowNode
	edges     []*ingestionv1.FlowEdge
}

func (g *graph) addNode(id string, role ingestionv1.FlowRole, name string) {
	if !g.known[id] {
		g.known[id] = true
		g.nodes = append(g.nodes, node(id, role, name))
	}
}

// addStream adds the pipelines and destinations of one signal. Edges to an external destination use
// the counters of that destination's own pipeline set.
func (g *graph) addStream(st *router.Stream, v view) {
	received := "received/" + st.Signal.String()
	consumer := "sink/" + st.ServiceName()
	g.addNode(received, ingestionv1.FlowRole_FLOW_ROLE_STAGE, st.Signal.String()+" received")
	g.addNode(consumer, ingestionv1.FlowRole_FLOW_ROLE_SINK, st.ServiceName())
	sets := st.Pipelines()
	if len(sets) == 0 || !v.shared {
		items, bytes := st.Sent(v.tenant)
		g.edges = append(g.edges, edge(received, consumer, st.Signal, items, bytes))
		return
	}

	const service = "sink/" + pipeline.DefaultDestination
	nodes, edges := sets[pipeline.DefaultDestination].Graph()
	for _, n := range nodes {
		if n.GetId() != service {
			g.addNode(n.GetId(), n.GetRole(), n.GetName())
		}
	}

	kind := edge("", "", st.Signal, 0, 0).GetType()
	for _, e := range edges {
		to, toSink := strings.CutPrefix(e.GetTo(), "sink/")
		isExternal := toSink && to != pipeline.DefaultDestination
		if e.GetType() != kind || isExternal {
			continue
		}
		if e.GetTo() == service {
			e.To = consumer
		}

		g.edges = append(g.edges, e)
	}

	for _, rt := range st.Routes() {
		if set := sets[rt.Name]; set != nil { // nil while the route is being removed
			g.addRoute(rt, st.Signal, set, kind)
		}
	}
}

// addRoute adds the edges to an external destination, through its batching stage.
func (g *graph) addRoute(rt *router.Route, signal otlp.Signal, set *pipeline.Set, kind ingestionv1.FlowType) {
	batch, sink := "batch/"+rt.Name, "sink/"+rt.Name
	g.addNode(batch, ingestionv1.FlowRole_FLOW_ROLE_STAGE, rt.Name+": batch")

	_, edges := set.Graph()
	for _, e := range edges {
		if e.GetTo() == sink && e.GetType() == kind {
			e.To = batch
			g.edges = append(g.edges, e)
		}
	}

	items, bytes := rt.Sent()
	e := edge(batch, sink, signal, items, bytes)
	e.Transform = ingestionv1.FlowTransform_FLOW_TRANSFORM_BATCH
	g.edges = append(g.edges, e)
}

func node(id string, role ingestionv1.FlowRole, name string) *ingestionv1.FlowNode {
	return &ingestionv1.FlowNode{Id: id, Role: role, Name: name}
}

// edge returns a lossless forward edge.
func edge(from, to string, signal otlp.Signal, items, bytes uint64) *ingestionv1.FlowEdge {
	return &ingestionv1.FlowEdge{
		From: from, To: to, Items: items, Bytes: bytes, Effect: ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS, Direction: ingestionv1.FlowDirection_FLOW_DIRECTION_FORWARD,
		Type: [...]ingestionv1.FlowType{ingestionv1.FlowType_FLOW_TYPE_SPAN, ingestionv1.FlowType_FLOW_TYPE_LOG, ingestionv1.FlowType_FLOW_TYPE_METRIC}[signal],
	}
}
