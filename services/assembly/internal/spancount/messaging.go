package spancount

import (
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// countConsumer counts the delivery of a message, or of a batch, to span i. The edge starts at the
// queue, or at the producing service if neither side names a queue.
func (g *graphBuilder) countConsumer(i int32) {
	s := &g.spans[i]
	if !g.isDelivery(i) {
		// A failed receive has no process span to report the error.
		if s.op.Messaging != spanclass.Receive || !s.op.failed() || len(g.tree.Children(i)) > 0 {
			g.markAuxiliary(i)
		}
		return
	}
	if receive := g.receiveOf(i); receive != tree.None {
		g.markAuxiliary(receive) // even if it names a different destination, or none
	}

	g.states[i].receivesMessage = true

	var from *node
	if s.op.PeerKind == spanclass.Queue {
		from = &s.op.peer
	}

	parent := g.upstream(i)
	var producer *span
	if parent != tree.None && g.spans[parent].op.sends() {
		producer = &g.spans[parent]
		switch {
		case producer.op.PeerKind == spanclass.Queue:
			from = &producer.op.peer // connects the graph if a subscription is named differently from its topic
		case from != nil:
			g.states[parent].target = from
		default:
			g.states[parent].replaced = true
		}
	} else if s.linkTrace != 0 {
		producer = g.linkedProducer(s)
	}

	producerNamesQueue := producer != nil && producer.op.PeerKind == spanclass.Queue
	switch {
	case producerNamesQueue && (from == nil || producer.op.Peer == s.op.Peer):
		from = &producer.op.peer // the consumer may report a different environment
	case from != nil:
	case producer != nil:
		from = &producer.op.service
	case parent != tree.None:
		from = &g.spans[parent].op.service
	default:
		return
	}

	g.setEdge(i, route{client: from, server: &s.op.service, messaging: true})
	g.setServerTime(i, s)

	// The pause before a retry is not queueing time.
	if producer != nil && producer.end != 0 && !g.nodes[i].Retry {
		g.setTransit(i, producer.end, s.deliveryTime())
	}
}

// deliveryTime returns when a consumer had the message.
func (s *span) deliveryTime() uint64 {
	if s.op.Messaging == spanclass.Receive {
		return s.end
	}
	return s.start
}

// isDelivery selects one of the spans that a consumer creates for a message: the outermost process
// span, or the receive span if the service has no process spans for the queue.
func (g *graphBuilder) isDelivery(i int32) bool {
	s := &g.spans[i]
	switch s.op.Messaging {
	case spanclass.Receive:
		if s.op.Role == spanclass.Poll && s.op.failed() {
			return true
		}
		return !s.op.EmptyBatch && g.lookup(s.op.peerFact) == nil
	case spanclass.Process:
		g.facts.learn(s.op.peerFact, s, &s.op.peer)
		if outer := g.states[i].outer; outer != tree.None {
			return g.spans[outer].op.Messaging != spanclass.Process || g.spans[outer].op.Peer != s.op.Peer
		}
	}
	return true
}

// markAuxiliary excludes span i from the requests of its service, if it is a consumer span.
func (g *graphBuilder) markAuxiliary(i int32) {
	if s := &g.tree.Spans[i]; s.Kind == tree.Consumer {
		s.Kind = tree.Internal // its time and calls belong to the enclosing request
		g.results[i].flags |= isAuxiliary
	}
}

// receiveOf returns the receive span above process span i, or None.
func (g *graphBuilder) receiveOf(i int32) int32 {
	if outer := g.states[i].outer; outer != tree.None && g.spans[i].op.Messaging == spanclass.Process && g.spans[outer].op.Messaging == spanclass.Receive {
		return outer
	}
	return tree.None
}

// upstream returns the parent of consumer span i, skipping its receive span.
func (g *graphBuilder) upstream(i int32) int32 {
	if receive := g.receiveOf(i); receive != tree.None {
		i = receive
	}
	return g.tree.Parent[i]
}

// linkedProducer returns the producer span that s links to, or nil.
func (g *graphBuilder) linkedProducer(s *span) *span {
	producers, cached := g.producers[s.linkTrace]
	if !cached {
		producers = g.loadProducers(s.linkTrace)
	}
	if p := producers[s.linkSpan]; p == nil || p.end == 0 {
		g.tag(s.linkTrace)
	}
	return producers[s.linkSpan]
}

// loadProducers caches the producer spans of a trace, to which many other traces may link.
func (g *graphBuilder) loadProducers(key uint64) map[id.Span]*span {
	spans := g.spans
	if key != g.key {
		g.traces.get(key, &g.linked)
		spans = g.linked.spans
	}

	producers := make(map[id.Span]*span)
	for i := range spans {
		if spans[i].op.produces() {
			producers[spans[i].id] = new(spans[i])
		}
	}
	if g.producers == nil || len(g.producers) >= maxCacheEntries {
		g.producers = make(map[uint64]map[id.Span]*span)
	}

	g.producers[key] = producers
	return producers
}
