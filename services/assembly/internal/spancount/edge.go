package spancount

import (
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// node is a service, which has the kind NoPeer, or a dependency. The zero value is no node.
type node struct {
	id   string
	kind spanclass.PeerKind
	key  uint64
}

func newNode(id string, kind spanclass.PeerKind) node {
	if id == "" {
		return node{}
	}
	return node{id, kind, hash(uint64(kind), id)}
}

// edgeFields holds the labels of the edge series.
type edgeFields struct {
	Tenant, Client, Server string
	ClientKind, ServerKind spanclass.PeerKind
	Messaging, Failed      bool
	Marks                  spanclass.Marks
}

type edge struct {
	edgeFields
	symbol symbol
	series *edgeSeries
	// client and server are the ends after limits are applied.
	client, server node
}

func newEdge(f edgeFields) *edge {
	return &edge{edgeFields: f, client: newNode(f.Client, f.ClientKind), server: newNode(f.Server, f.ServerKind)}
}

// route describes an edge before limits are applied.
type route struct {
	client, server *node
	messaging      bool
	// succeeded and failed override the outcome of the span. failed takes precedence.
	succeeded, failed bool
}

type edgeKey struct {
	tenant, client, server uint64
	period                 uint32
	messaging, failed      bool
	marks                  spanclass.Marks
}

// edgeTable interns edges and limits their number.
type edgeTable struct {
	limits   Limits
	limiter  limiter
	byKey    cache[edgeKey, edge]
	byFields cache[edgeFields, edge]
}

// get returns the edge on which s is counted, or nil if an end is unknown or both are the same.
func (t *edgeTable) get(s *span, r route, marks spanclass.Marks) *edge {
	hasUnknownEnd := r.client.id == "" || r.server.id == ""
	if hasUnknownEnd || r.client.id == r.server.id || s.end == 0 {
		return nil
	}

	key := edgeKey{
		s.op.TenantKey, r.client.key, r.server.key, uint32(s.end >> periodBits),
		r.messaging, r.failed, marks,
	}
	e := t.byKey.get(key)
	if e != nil {
		return e
	}

	f := edgeFields{s.op.Tenant, r.client.id, r.server.id, r.client.kind, r.server.kind, key.messaging, key.failed, marks}
	switch {
	case t.admit(s, r):
	case r.client.kind == spanclass.Queue:
		f.Client = spanseries.Overflow
	default:
		f.Server = spanseries.Overflow
	}
	if e = t.byFields.get(f); e == nil {
		e = newEdge(f)
		t.byFields.put(f, e)
	}
	t.byKey.put(key, e)
	return e
}

// admit charges an edge to its client, or to its server if the client is a queue.
func (t *edgeTable) admit(s *span, r route) bool {
	owner, other := r.client, r.server
	if owner.kind == spanclass.Queue {
		owner, other = other, owner
	}

	service := combine(s.op.TenantKey, owner.key)
	if other.kind != spanclass.NoPeer && !t.limiter.admit(combine(service, uint64(other.kind)), other.key, s.end, maxDependencies) {
		return false
	}
	return t.limiter.admitShared(s.op.TenantKey, service, combine(r.client.key, r.server.key), s.end, t.limits.Edges, t.limits.Services)
}
