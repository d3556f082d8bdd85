package spancount

import (
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxTags bounds the facts and traces whose changes cause one trace to be counted again.
const maxTags = 64

// graphBuilder computes the results of the spans of a trace, reusing its buffers.
type graphBuilder struct {
	facts  *factTable
	traces *traceStore
	edges  edgeTable
	// producers holds the producer spans of linked traces during one round.
	producers map[uint64]map[id.Span]*span

	// tags lists the facts and traces on which the last results depend.
	tags []uint64
	// hasProducer reports whether other traces may depend on the last one.
	hasProducer bool

	key        uint64
	spans      []span
	inferred   []span // the copy to which applyInferredKinds sets spans
	results    []result
	placements []placement
	states     []spanState
	nodes      []spanclass.Node
	topDown    []int32 // parents precede their children
	treeSpans  []tree.Span
	tree       *tree.Tree
	builder    tree.Builder
	workload   tree.Workload
	linked     trace
	ledger     ledgerBuilder
}

type spanState struct {
	// outer is the nearest ancestor in the same service whose role is not Internal.
	outer int32
	// server is the server span of a call.
	server int32
	target *node
	// A call is not counted if it is the transport of an enclosing call, or if a nested call or a
	// consumer span replaces it.
	transport, replaced bool
	// answered marks a call whose target sent a span for it or for a nested call.
	answered bool
	// receivesMessage marks a span that a message was delivered to.
	receivesMessage bool
	// markOrigins sets hasErrorBelow.
	hasErrorBelow bool
}

// build returns one result per span. They are valid until the next call.
func (g *graphBuilder) build(key uint64, spans []span) []result {
	g.reset(key, spans)
	spanclass.Mark(g.tree, g.topDown, g.nodes, g)
	g.applyInferredKinds()
	g.findOuterSpans()

	for _, i := range g.topDown {
		switch op := g.spans[i].op; {
		case op.Kind == otlp.KindServer:
			g.matchServer(i)
		case op.consumes():
			g.countConsumer(i)
		case op.Messaging == spanclass.Settle:
			g.markAuxiliary(i)
		case op.lacksKind() && g.tree.LocalRoot(i):
			g.inferCall(i)
		}
	}

	for _, i := range g.topDown {
		if g.spans[i].op.Role == spanclass.Call {
			g.markTransport(i)
		}
	}

	for _, i := range slices.Backward(g.topDown) {
		if g.spans[i].op.Role == spanclass.Call {
			g.countCall(i)
		}
	}

	for _, i := range g.topDown {
		if g.spans[i].op.Role == spanclass.Connect {
			g.countConnect(i)
		}
	}
	g.measureRequests()
	return g.results
}

func (g *graphBuilder) reset(key uint64, spans []span) {
	g.key, g.spans, g.tags, g.hasProducer = key, spans, g.tags[:0], false
	g.results, g.states, g.treeSpans = g.results[:0], g.states[:0], g.treeSpans[:0]
	g.nodes = g.nodes[:0]
	delete(g.producers, key)

	for i := range spans {
		s, op := &spans[i], spans[i].op
		g.hasProducer = g.hasProducer || op.produces()
		g.results, g.states = append(g.results, result{}), append(g.states, spanState{outer: tree.None, server: tree.None})
		g.nodes = append(g.nodes, spanclass.Node{
			Name: op.Name, Message: s.message, Purpose: op.Purpose, Outcome: op.Outcome, Handling: op.Handling, IsBatch: op.IsBatch,
			Canceled: op.Canceled, LacksProtocol: op.LacksProtocol, PeerKind: op.PeerKind, Peer: op.Peer, GraphQL: op.GraphQL,
		})
		g.treeSpans = append(g.treeSpans, tree.Span{
			ID: s.id, Parent: s.parent, Start: s.start, End: s.end, Kind: tree.Kind(op.Kind),
			Service: int32(op.service.key), Instance: op.Process,
			Error: op.Status == otlp.StatusError, Failed: op.failed(), Connect: op.Role == spanclass.Connect,
		})
	}

	g.tree = g.builder.Build(g.treeSpans)
	g.topDown = append(g.topDown[:0], g.tree.Tops...)
	for next := 0; next < len(g.topDown); next++ {
		g.topDown = append(g.topDown, g.tree.Children(g.topDown[next])...)
	}
}

// findOuterSpans sets spanState.outer, which depends on the inferred kinds.
func (g *graphBuilder) findOuterSpans() {
	for _, i := range g.topDown {
		switch parent := g.tree.Parent[i]; {
		case parent == tree.None, g.spans[i].op.ServiceKey != g.spans[parent].op.ServiceKey:
		case g.spans[parent].op.Role == spanclass.Internal:
			g.states[i].outer = g.states[parent].outer
		default:
			g.states[i].outer = parent
		}
	}
}

func (g *graphBuilder) measureRequests() {
	for i := range g.nodes {
		if g.failedWithoutStatus(int32(i)) {
			g.tree.Spans[i].Error = true // for Request.OwnError
		}
		if g.spans[i].op.Outcome == spanclass.CallerError && g.nodes[i].Failed() {
			g.tree.Spans[i].Failed = true
		}
	}

	g.workload.Measure(g.tree)

	for _, request := range g.workload.Requests {
		r := &g.results[request.Root]
		if r.flags&isAuxiliary != 0 {
			continue
		}

		r.self = request.Self
		r.flags |= hasSelf | uint16(g.nodes[request.Root].Marks)<<marksShift
		if request.OwnError {
			r.flags |= isOwnError
		}
		if g.failedWithoutStatus(request.Root) {
			r.flags |= failedWithoutStatus
		}

		first := request.Root
		if p := g.tree.Parent[first]; p != tree.None && g.results[p].flags&isAuxiliary != 0 {
			first = p
		}
		if g.tree.Parent[first] == tree.None && g.spans[first].parent.IsZero() {
			r.flags |= isRoot
		}
	}
}

// failedWithoutStatus reports whether span i failed although it has no error status. Calls are not
// included, because their edges report their outcome.
func (g *graphBuilder) failedWithoutStatus(i int32) bool {
	op := g.spans[i].op
	return g.nodes[i].Outcome >= spanclass.Error && op.Status != otlp.StatusError && !tree.Kind(op.Kind).Sends()
}

func (g *graphBuilder) setEdge(i int32, r route) {
	r.failed = r.failed || g.nodes[i].Outcome >= spanclass.Error && !r.succeeded
	g.results[i].edge = g.edges.get(&g.spans[i], r, g.nodes[i].Marks)
}

// hidesError reports whether request i failed behind a successful response.
func (g *graphBuilder) hidesError(i int32) bool { return g.nodes[i].Cause != tree.None }

func (g *graphBuilder) setServerTime(i int32, server *span) {
	if r := &g.results[i]; r.edge != nil {
		r.server = server.duration()
		r.flags |= hasServer
	}
}

// setTransit records to - from, or zero if that is negative.
func (g *graphBuilder) setTransit(i int32, from, to uint64) {
	if r := &g.results[i]; r.edge != nil {
		r.transit = to - min(from, to)
		r.flags |= hasTransit
	}
}

// lookup returns the value of a fact, or nil, and records the dependency on it.
func (g *graphBuilder) lookup(fact uint64) *node {
	g.tag(fact)
	return g.facts.all[fact].value()
}

func (g *graphBuilder) tag(key uint64) {
	if len(g.tags) < maxTags && !slices.Contains(g.tags, key) {
		g.tags = append(g.tags, key)
	}
}
