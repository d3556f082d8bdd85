package spancount

import (
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// postImpliedCalls adds the rows of the measure summary.ImpliedCall.
func (g *graphBuilder) postImpliedCalls() {
	l := &g.ledger

	for i := range int32(len(g.spans)) {
		if !g.lacksClientSpan(i) {
			continue
		}

		server, caller, connect := &g.spans[i], &g.spans[g.tree.Parent[i]], g.connectionTo(i)

		key := accountKey{entry: caller.op.stepKey, owner: server.op.stepKey, traits: rowTraits(server, summary.ImpliedCall, 0)}
		if connect != nil {
			key.client = connect.stepKey()
		}

		a := l.accounts.byKey.get(key)
		if a == nil {
			op := caller.op

			step := summary.Step{Service: op.Service, Replica: op.Replica, Version: op.Version, Name: summaryName(op.Name)}
			if connect != nil {
				step.Peer = connect.summaryStep().Peer
			}

			a = l.accounts.putRow(key, op.Tenant, &summary.Key{
				Step: step, Role: summary.Call, Measure: summary.ImpliedCall,
				Callee: summary.Callee{Service: server.op.Service, Request: summaryName(server.op.Name)},
			})
		}

		l.addRow(a, server, server.end, 0)
	}
}

// lacksClientSpan reports whether span i is a request from another service, and no other row has that request as its callee.
func (g *graphBuilder) lacksClientSpan(i int32) bool {
	s, parent := &g.spans[i], g.tree.Parent[i]
	if parent == tree.None || g.spans[parent].op.ServiceKey == s.op.ServiceKey || s.end == 0 || s.op.consumes() {
		return false
	}

	role := g.spans[parent].op.Role
	isCall := role != spanclass.Internal && role != spanclass.Request || g.enclosingCall(parent) != tree.None
	isProxy := g.tree.LocalRoot(parent) && g.backendOf(parent) == i

	return !isCall && !isProxy && !g.nodes[i].OwnExport
}

// connectionTo returns the span that has opened the connection for request i, or nil. That span is known only if the parent of the
// request does nothing else than connect to one address.
func (g *graphBuilder) connectionTo(i int32) (connect *span) {
	// The other children are a DNS lookup and a TLS handshake.
	const maxChildren = 4

	children := g.tree.Children(g.tree.Parent[i])
	if len(children) > maxChildren {
		return nil
	}

	for _, c := range children {
		switch s := &g.spans[c]; {
		case c == i:
		case s.op.Role != spanclass.Connect, s.op.hasAddress() && connect != nil:
			return nil
		case s.op.hasAddress():
			connect = s
		}
	}

	return connect
}
