package spancount

import (
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

func receiverFact(service uint64) uint64 { return hash(service, "telemetry", "receiver") }

func pollFact(service uint64, name string, kind tree.Kind, peer string) uint64 {
	if kind == tree.Server {
		return hash(service, name, "", "served poll")
	}

	return hash(service, name, peer, "poll")
}

// observe learns from a span that has just arrived.
func (t *factTable) observe(s *span) {
	op := s.op
	isSuccessfulCall := (op.Kind == otlp.KindClient || op.Kind == otlp.KindServer) && op.Outcome == spanclass.OK
	mayBeLongPoll := isSuccessfulCall && spanclass.MayBeLongPoll(op.Purpose, op.PeerKind)

	switch {
	case op.Kind == otlp.KindServer && op.Purpose == spanclass.Export:
		t.learn(receiverFact(op.ServiceKey), s, &op.service)
	case mayBeLongPoll && s.duration() >= spanclass.MinPollTimeout && !op.Overflow:
		t.observeSlowCall(s)
	}
}

func (t *factTable) observeSlowCall(s *span) {
	key := pollFact(s.op.ServiceKey, s.op.Name, tree.Kind(s.op.Kind), s.op.Peer)
	next := Fact{Tenant: s.op.TenantKey}
	if f := t.all[key]; f != nil {
		next = *f
	}

	wasCovered := next.Poll.Covers(s.duration(), s.end)
	wasReissued := next.Poll.IsReissued()
	next.Poll.Observe(s.duration(), s.end)
	next.Seen = max(next.Seen, s.end)

	// A new value causes the earlier calls to be counted again.
	hasChanged := !wasCovered || !wasReissued && next.Poll.IsReissued()
	if hasChanged && next.Poll.Covers(s.duration(), s.end) {
		next.ID = strconv.FormatUint(s.end, 10)
		next.node = newNode(next.ID, spanclass.NoPeer)
	}
	t.replace(key, next, min(next.Poll.Since, next.Poll.Ceiling.Since))
}

// ReceivesTelemetry implements spanclass.History.
func (g *graphBuilder) ReceivesTelemetry(i int32) bool {
	return g.lookup(receiverFact(g.spans[i].op.ServiceKey)) != nil
}

// PollTimeout implements spanclass.History.
func (g *graphBuilder) PollTimeout(i int32) spanclass.PollTimeout {
	s := &g.spans[i]
	key := pollFact(s.op.ServiceKey, s.op.Name, tree.Kind(s.op.Kind), s.op.Peer)
	if g.lookup(key) == nil {
		return spanclass.PollTimeout{}
	}
	return g.facts.all[key].Poll
}

// ReceivesTelemetry reports whether the service with the given ID has received an export request. It
// is safe for concurrent use.
func (c *Counter) ReceivesTelemetry(tenant, service string) bool {
	key := receiverFact(hash(tenantKey(c.salt, tenant), service))

	c.facts.mu.RLock()
	defer c.facts.mu.RUnlock()
	return c.facts.all[key] != nil
}

// PollTimeout returns the timeout of the calls from a service to a peer that have the given span name,
// or of the requests to the service if kind is tree.Server. It is safe for concurrent use.
func (c *Counter) PollTimeout(tenant, service, name string, kind tree.Kind, peer *spanclass.Peer) spanclass.PollTimeout {
	key := pollFact(hash(tenantKey(c.salt, tenant), service), label(name), kind, string(peer.AppendName(nil)))

	c.facts.mu.RLock()
	defer c.facts.mu.RUnlock()
	if f := c.facts.all[key]; f != nil {
		return f.Poll
	}
	return spanclass.PollTimeout{}
}
