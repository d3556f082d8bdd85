package spancount

import (
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// matchServer pairs server span i with its call. A call with several server spans of one service, as
// when a proxy retries, is paired with the last. A server span without a call is counted by itself.
func (g *graphBuilder) matchServer(i int32) {
	s, parent := &g.spans[i], g.tree.Parent[i]
	if parent == tree.None {
		return
	}

	call := parent
	if g.spans[parent].op.Role == spanclass.Internal {
		call = g.enclosingCall(parent)
	}

	client := &g.spans[parent].op.service
	if call != tree.None && g.spans[call].op.Role == spanclass.Call {
		caller, state := &g.spans[call], &g.states[call]
		if caller.op.produces() { // a push subscription
			g.countConsumer(i)
			return
		}
		if caller.op.hasAddress() {
			g.facts.learn(caller.op.peerFact, caller, &s.op.service)
		}
		if state.server == tree.None || g.spans[state.server].op.ServiceKey == s.op.ServiceKey {
			state.server = i
			return
		}
	}
	g.setEdge(i, route{client: client, server: &s.op.service})
	g.setServerTime(i, s)
}

// inferCall counts the call that led to local root i, which has no kind. A parent without a kind
// is taken as the client span if it has no other child and is not a request itself.
func (g *graphBuilder) inferCall(i int32) {
	parent := g.tree.Parent[i]
	if parent == tree.None || g.spans[parent].op.produces() {
		return
	}
	if op := g.spans[parent].op; !op.lacksKind() || op.Role != spanclass.Internal {
		g.matchServer(i)
		return
	}

	server, client, call := &g.spans[i], &g.spans[parent], i
	if len(g.tree.Children(parent)) == 1 && !g.tree.LocalRoot(parent) && server.end != 0 {
		call = parent
	}
	g.setEdge(call, route{client: &client.op.service, server: &server.op.service, failed: g.hidesError(i)})
	g.setServerTime(call, server)
	if call == parent {
		g.setTransit(call, server.duration(), client.duration())
	}
}

// enclosingCall returns the call or poll of the same service during which span i started, or None.
func (g *graphBuilder) enclosingCall(i int32) int32 {
	if outer := g.states[i].outer; outer != tree.None && g.spans[i].end != 0 {
		if s := &g.spans[outer]; (s.op.Role == spanclass.Call || s.op.Role == spanclass.Poll) && g.spans[i].start < s.end {
			return outer
		}
	}
	return tree.None
}

// identifiesTarget reports whether more than an address is known about the target of call i.
func (g *graphBuilder) identifiesTarget(i int32) bool {
	return g.states[i].server != tree.None || g.spans[i].op.PeerKind > spanclass.Endpoint
}

// markTransport marks call i if it only carries an enclosing call, like the HTTP request of a database
// client. Enclosing calls must have been marked.
func (g *graphBuilder) markTransport(i int32) {
	if outer := g.enclosingCall(i); outer != tree.None && !g.identifiesTarget(i) {
		g.states[i].transport = g.states[outer].transport || g.identifiesTarget(outer)
	}
}

// countCall counts call i unless a nested call, which must have been visited, was counted instead.
func (g *graphBuilder) countCall(i int32) {
	s, state := &g.spans[i], &g.states[i]
	if s.op.PeerKind == spanclass.Database && s.op.PeerHost != "" {
		g.facts.learn(s.op.hostFact, s, &s.op.peer)
	}

	switch {
	case state.server != tree.None:
		server := &g.spans[state.server]
		state.target = &server.op.service
		state.answered = true
		succeeded := s.omitsSuccessCode(server)
		if succeeded {
			g.tree.Spans[i].Failed = false
		}
		g.setEdge(i, route{client: &s.op.service, server: state.target, succeeded: succeeded, failed: g.hidesError(state.server)})
		if server.end != 0 {
			g.setServerTime(i, server)
			g.setTransit(i, server.duration(), s.duration())
		}
	case state.transport:
		return
	case !state.replaced:
		if state.target == nil {
			state.target = g.targetOf(s)
		}
		if state.target.id == "" {
			return
		}
		g.setEdge(i, route{client: &s.op.service, server: state.target, messaging: s.op.produces()})
	}

	// A query or request made while sending a message does not replace the message.
	outer := g.enclosingCall(i)
	if outer == tree.None {
		return
	}
	if s.op.produces() || !g.spans[outer].op.produces() {
		g.states[outer].replaced = true
		g.states[outer].target = state.target
		g.states[outer].answered = state.answered
	}
}

// omitsSuccessCode reports whether a call without a status code succeeded, judging by its server span.
// Zipkin instrumentation omits 2xx codes. The JavaScript SDK records the code of every response.
func (s *span) omitsSuccessCode(server *span) bool {
	if s.op.Outcome != spanclass.NoResponse || s.op.Status == otlp.StatusError || tree.Truncated(s.start, s.end) {
		return false
	}

	serverEndedFirst := server.end != 0 && server.end < s.end
	return serverEndedFirst && !server.op.failed()
}

// targetOf returns the target of a call without a server span.
func (g *graphBuilder) targetOf(s *span) *node {
	if s.op.hasAddress() {
		if service := g.lookup(s.op.peerFact); service != nil {
			return service
		}
	}
	return &s.op.peer
}

// countConnect counts the outermost span of a connection wait. Background reconnects are ignored.
func (g *graphBuilder) countConnect(i int32) {
	s := &g.spans[i]
	outer := g.states[i].outer
	isNested := outer != tree.None && g.spans[outer].op.Role == spanclass.Connect
	if s.parent.IsZero() || isNested {
		return
	}

	var target *node
	switch call := g.enclosingCall(i); {
	case call != tree.None:
		target = g.states[call].target
	case s.op.PeerKind == spanclass.Endpoint:
		target = g.lookup(s.op.peerFact)
	case s.op.PeerKind == spanclass.Database:
		target = &s.op.peer
		if s.op.PeerHost == "" {
			if learned := g.lookup(s.op.hostFact); learned != nil {
				target = learned
			}
		}
		if learned := g.lookup(hash(s.op.ServiceKey, target.id)); learned != nil {
			target = learned
		}
	}

	if target != nil {
		g.setEdge(i, route{client: &s.op.service, server: target})
		if g.preventedQuery(i, target) {
			g.results[i].flags |= isFailedCall
		}
	}
}

// preventedQuery reports whether connection wait i failed and no query span reports that failure.
func (g *graphBuilder) preventedQuery(i int32, target *node) bool {
	const maxSiblings = 64 // bounds the work per span
	s := &g.spans[i]
	if !s.op.failed() || s.op.PeerKind != spanclass.Database {
		return false
	}
	if g.enclosingCall(i) != tree.None || g.tree.Background(i) {
		return false
	}

	if parent := g.tree.Parent[i]; parent != tree.None {
		siblings := g.tree.Children(parent)
		for _, c := range siblings[:min(len(siblings), maxSiblings)] {
			call := &g.spans[c]
			to := g.states[c].target
			sameTarget := to != nil && to.key == target.key
			overlaps := call.start < s.end && s.start < call.end
			if sameTarget && overlaps && call.op.failed() {
				return false
			}
		}
	}
	return true
}
