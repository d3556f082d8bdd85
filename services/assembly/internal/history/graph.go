package history

import (
	"cmp"
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Graph returns the services, dependencies and edges of a range.
func (rd *Reader) Graph(ctx context.Context, r Range, view assemblyv1.StatisticsView) (*assemblyv1.GetGraphResponse, error) {
	q, err := rd.discover(ctx, r)
	if err != nil {
		return nil, err
	}

	q.view = view
	if err := q.measure(ctx); err != nil {
		return nil, err
	}

	return &assemblyv1.GetGraphResponse{Services: q.graph.services(), Edges: q.graph.sortedEdges()}, nil
}

// services returns all nodes in order.
func (g *graph) services() (all []*assemblyv1.Service) {
	for id := range g.nodes {
		all = append(all, g.service(id))
	}
	slices.SortFunc(all, compareServices)
	return all
}

// compareServices orders services by name and then by ID.
func compareServices(a, b *assemblyv1.Service) int {
	if c := cmp.Compare(a.GetName(), b.GetName()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetId(), b.GetId())
}

// graph sums series by node and edge.
type graph struct {
	now, length int64
	// covered is the part of length for which there is data.
	covered int64
	index   *entity.Index
	nodes   map[string]*node
	edges   map[edgeKey]*edge
	keys    map[edgeLabels]edgeKey
}

type node struct {
	stats
	kind     assemblyv1.NodeKind
	lastSeen int64
	// operations holds the names of the node's requests, including idle ones.
	operations map[string]*operation
	// byInstance holds the node's InstanceRequests series.
	byInstance []*series
}

type edgeKey struct{ client, server string }

// edgeLabels holds the labels from which an edgeKey is resolved.
type edgeLabels struct{ client, clientKind, server, serverKind string }

type edge struct {
	stats
	transit, connect stats
	// asynchronous and synchronous are the series that declared the edge, by their kind of connection.
	asynchronous, synchronous []*series
	// senders has the services whose series count the calls. See senderOf.
	senders []string
}

func newGraph(now, length int64) *graph {
	return &graph{
		now: now, length: length, covered: length,
		nodes: make(map[string]*node), edges: make(map[edgeKey]*edge), keys: make(map[edgeLabels]edgeKey),
	}
}

// entry returns the value for key, which it creates if necessary.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

// declare creates the nodes, edge or operation that a series refers to.
func (g *graph) declare(s *series) {
	l := s.GetLabels()
	if id := l[spanseries.Service]; s.GetName() == spanseries.Spans {
		if g.index.ResolveID(id, "").Service != entity.ParseService(id) {
			return // a sidecar repeats the requests of its service
		}
		if n := g.declareNode(id, "", lastTime(s)); spanseries.ClassOf(s).Request {
			o := entry(n.operations, l[spanseries.SpanName])
			o.longRunning = o.longRunning || l[spanseries.LongRunning] != ""
		}
		return
	}

	client, server, ok := ends(g.index, s)
	if !ok {
		return
	}

	for _, r := range []entity.Resource{client, server} {
		if r.Dependency == "" {
			g.declareNode(r.Service.ID(), "", 0) // a call to a service does not show that it is running
		} else {
			g.declareNode(r.Service.ID(), r.Dependency, lastTime(s))
		}
	}

	e := entry(g.edges, edgeKey{client.Service.ID(), server.Service.ID()})
	if sender := senderOf(s); !slices.Contains(e.senders, sender) {
		e.senders = append(e.senders, sender)
	}

	if l[spanseries.Connection] == "messaging_system" {
		e.asynchronous = append(e.asynchronous, s)
	} else {
		e.synchronous = append(e.synchronous, s)
	}
}

// isMixed reports whether e has both asynchronous and synchronous calls.
func (e *edge) isMixed() bool { return len(e.asynchronous) > 0 && len(e.synchronous) > 0 }

// isAsynchronous reports whether most calls are asynchronous. The series of a mixed edge must have their values.
func (e *edge) isAsynchronous() bool {
	if !e.isMixed() {
		return len(e.asynchronous) > 0
	}
	return sumCounts(e.asynchronous) > sumCounts(e.synchronous)
}

func sumCounts(all []*series) (sum float64) {
	for _, s := range all {
		for _, inc := range s.GetIncrements() {
			sum += inc.GetCount()
		}
	}
	return sum
}

func (g *graph) declareNode(id, kind string, seen int64) *node {
	n := g.nodes[id]
	if n == nil {
		n = &node{kind: nodeKind(kind), operations: make(map[string]*operation)}
		g.nodes[id] = n
	}

	n.kind = min(n.kind, nodeKind(kind)) // a service takes precedence over a dependency of its name
	n.lastSeen = max(n.lastSeen, seen)
	return n
}

func nodeKind(label string) assemblyv1.NodeKind {
	switch label {
	case "":
		return assemblyv1.NodeKind_NODE_KIND_SERVICE
	case "database":
		return assemblyv1.NodeKind_NODE_KIND_DATABASE
	case "queue":
		return assemblyv1.NodeKind_NODE_KIND_QUEUE
	}
	return assemblyv1.NodeKind_NODE_KIND_EXTERNAL
}

// add adds a series to the statistics. It ignores nodes and edges that were not declared.
func (g *graph) add(s *series) {
	key := g.keyOf(s)
	if e := g.edges[key]; e != nil {
		e.addSeries(s, g.nodes[key.server])
	} else if n := g.nodes[s.GetLabels()[spanseries.Service]]; n != nil {
		n.addSeries(s)
	}
}

// keyOf returns the key of the edge of a series. Each edge has many series, so the key is resolved only once.
func (g *graph) keyOf(s *series) edgeKey {
	l := s.GetLabels()
	labels := edgeLabels{l[spanseries.Client], l[spanseries.ClientKind], l[spanseries.Server], l[spanseries.ServerKind]}

	key, ok := g.keys[labels]
	if !ok {
		client, server, _ := ends(g.index, s)
		key = edgeKey{client.Service.ID(), server.Service.ID()}
		g.keys[labels] = key
	}
	return key
}

func (e *edge) addSeries(s *series, server *node) {
	switch s.GetName() {
	case spanseries.EdgeTransit:
		e.transit.addAs(spanseries.Class{}, s)
	case spanseries.EdgeConnect:
		e.connect.add(s)
	default:
		e.add(s)
		if server.kind != assemblyv1.NodeKind_NODE_KIND_SERVICE {
			server.add(s)
		}
	}
}

func (n *node) addSeries(s *series) {
	name := s.GetLabels()[spanseries.SpanName]
	switch {
	case s.GetName() == spanseries.InstanceRequests:
		n.add(s)
		n.byInstance = append(n.byInstance, s)
	case s.GetName() == spanseries.Spans:
		if c := spanseries.ClassOf(s); c.Request { // the latency of an operation includes its long-running requests
			entry(n.operations, name).addAs(spanseries.Class{Failed: c.Failed}, s)
		}
	case name != "":
		entry(n.operations, name).add(s)
	default:
		n.add(s)
	}
}

func (g *graph) service(id string) *assemblyv1.Service {
	n, parts := g.nodes[id], entity.ParseService(id)
	s := &assemblyv1.Service{
		Id: id, Name: parts.Name, Namespace: parts.Namespace, Environment: parts.Environment,
		Kind: n.kind, Red: n.red(g.length, g.covered),
	}
	if n.lastSeen > 0 {
		s.LastSeenTime = seenTime(n.lastSeen, g.now)
	}
	return s
}

// sendersAround returns the services whose series describe a node and its edges.
func (g *graph) sendersAround(id string) map[string]bool {
	senders := map[string]bool{id: true}

	for key, e := range g.edges {
		if key.client != id && key.server != id {
			continue
		}

		for _, sender := range e.senders {
			senders[sender] = true
		}
	}

	return senders
}

func (g *graph) sortedEdges() (all []*assemblyv1.Edge) {
	for key, e := range g.edges {
		all = append(all, &assemblyv1.Edge{
			ClientId: key.client, Client: entity.ServiceName(key.client),
			ServerId: key.server, Server: entity.ServiceName(key.server),
			Asynchronous: e.isAsynchronous(), Red: e.red(g.length, g.covered),
			Transit:        durationStats(&e.transit.totals.Durations),
			ConnectionWait: durationStats(&e.connect.totals.Durations), ConnectionErrors: round(e.connect.totals.Errors),
		})
	}
	slices.SortFunc(all, compareEdges)
	return all
}

// compareEdges orders edges by client name, server name, client ID and server ID.
func compareEdges(a, b *assemblyv1.Edge) int {
	if c := cmp.Compare(a.GetClient(), b.GetClient()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetServer(), b.GetServer()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetClientId(), b.GetClientId()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetServerId(), b.GetServerId())
}
