package spancount

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// placement is the part of a span's summary that depends on other spans. It is zero if the span is not counted.
type placement struct {
	selfNanos uint64
	// request, callee and call are indexes of spans, or tree.None. call is the span that names the peer and
	// the statement.
	request, callee, call int32

	role    summary.Role
	outcome summary.Outcome
	flags   summary.Flags
	// measures has a bit for each summary.Measure that counts the span.
	measures uint8
}

// place returns the placements of the spans of the trace that was built last. They are valid until the next call.
func (g *graphBuilder) place() []placement {
	g.placements = slices.Grow(g.placements[:0], len(g.spans))[:len(g.spans)]
	last := tree.None

	for _, i := range g.topDown {
		g.placements[i] = g.placeSpan(i)

		if g.placements[i].measures != 0 && g.lacksAncestor(i) && (last == tree.None || g.endsAfter(i, last)) {
			last = i
		}
	}

	if last != tree.None {
		g.placements[last].measures |= 1 << summary.Unfinished
	}

	for _, i := range g.topDown {
		g.mergeRepeatedQueries(g.tree.Children(i))
	}

	g.mergeLinkedQueries()
	g.markOrigins()

	return g.placements
}

func (g *graphBuilder) placeSpan(i int32) placement {
	s, n := &g.spans[i], &g.nodes[i]
	if s.end == 0 || n.OwnExport {
		return placement{}
	}

	p := placement{
		selfNanos: g.workload.Self[i], request: tree.None, callee: g.states[i].server, call: i,
		role: g.roleInSummary(i), outcome: g.outcomeInSummary(i), measures: 1 << summary.SelfTime,
	}
	if request := g.workload.RequestOf[i]; request != tree.None {
		p.request = g.workload.Requests[request].Root
	}

	switch {
	case n.Marks&spanclass.LongRunning != 0, s.op.Role == spanclass.Poll, g.results[i].flags&isAuxiliary != 0:
		p.flags |= summary.Waits
	case p.selfNanos >= uint64(summary.StallTime):
		p.measures |= 1 << summary.Stalled
	}

	if g.isBackground(i, p.request) {
		p.flags |= summary.Background
	}
	if p.request != tree.None && g.nodes[p.request].Purpose == spanclass.Probe {
		p.flags |= summary.Probe
	}

	switch p.role {
	case summary.Request:
		p.measures |= 1 << summary.Duration
		p.callee = g.backendOf(i)

		if n.Purpose != spanclass.Probe && g.isEntry(i) {
			p.flags |= summary.Entry
		}
	case summary.Send:
		p.callee = g.consumerOf(i)
	case summary.Internal, summary.Connect: // the phases of a call have its peer
		if call := g.enclosingCall(i); call != tree.None && g.placements[call].measures != 0 {
			p.call = g.placements[call].call
		}
	default:
	}

	return p
}

// isBackground reports whether no caller waits for span i, which belongs to a request or to tree.None.
func (g *graphBuilder) isBackground(i, request int32) bool {
	root := &g.spans[i]
	if request != tree.None {
		root = &g.spans[request]
	}

	// A span without a kind may be a server span.
	mayServe := root.op.Kind == otlp.KindServer || root.op.Kind == otlp.KindUnspecified

	return root.op.consumes() || root.parent.IsZero() && !mayServe
}

func (g *graphBuilder) roleInSummary(i int32) summary.Role {
	switch op, state := g.spans[i].op, &g.states[i]; {
	case op.Role == spanclass.Connect:
		return summary.Connect
	case op.Role == spanclass.Call && op.produces():
		return summary.Send
	case state.transport, state.replaced:
		return summary.Internal
	case op.Role == spanclass.Call, op.Role == spanclass.Poll:
		return summary.Call
	case g.tree.LocalRoot(i):
		return summary.Request
	}

	return summary.Internal
}

func (g *graphBuilder) outcomeInSummary(i int32) summary.Outcome {
	s, n := &g.spans[i], &g.nodes[i]
	hasMessage := s.variant != nil && s.variant.Message.Template != ""

	// Some libraries record no status code. If such a call hangs, its time shows that.
	lacksOnlyCode := s.op.Outcome == spanclass.NoResponse && s.op.Status != otlp.StatusError && !hasMessage

	switch {
	case lacksOnlyCode:
		return summary.OK
	case n.Canceled && !n.Failed():
		return summary.Canceled
	case s.op.Outcome == spanclass.CallerError:
		return summary.Rejected
	case s.op.failed(), n.Outcome >= spanclass.Error:
		return summary.Failed
	case s.variant != nil && s.variant.Status != "": // whatever the span status is
		return summary.Rejected
	case hasMessage:
		return summary.Warning
	}

	return summary.OK
}

// backendOf returns the server span directly below request i, as a proxy without client spans has, or tree.None.
func (g *graphBuilder) backendOf(i int32) int32 {
	if children := g.tree.Children(i); len(children) == 1 && g.isBackend(children[0], &g.spans[i]) {
		return children[0]
	}

	return tree.None
}

// consumerOf returns the first span that received the message of span i within summary.StallTime, or tree.None.
func (g *graphBuilder) consumerOf(i int32) int32 {
	for _, c := range g.tree.Children(i) {
		child := &g.spans[c]
		isReceiver := child.op.consumes() || child.op.isRequest()

		if isReceiver && child.start <= g.spans[i].end+uint64(summary.StallTime) {
			return c
		}
	}

	return tree.None
}

// lacksAncestor reports whether span i has a missing parent that would be waiting for it. The caller of a
// server or consumer span may not send spans at all.
func (g *graphBuilder) lacksAncestor(i int32) bool {
	s := &g.spans[i]
	isRemoteChild := s.op.Kind == otlp.KindServer || s.op.consumes()

	return g.tree.Parent[i] == tree.None && !s.parent.IsZero() && !isRemoteChild
}

func (g *graphBuilder) endsAfter(i, j int32) bool { return g.spans[i].end > g.spans[j].end }

// mergeRepeatedQueries counts a query once if two libraries report it as siblings, one within the other.
// Concurrent queries of one library have the same span name.
func (g *graphBuilder) mergeRepeatedQueries(siblings []int32) {
	for n := 1; n < len(siblings); n++ {
		outer, inner := &g.spans[siblings[n-1]], &g.spans[siblings[n]]
		if outer.message == 0 || outer.op.PeerKind != spanclass.Database || inner.end > outer.end {
			continue
		}

		isSameQuery := inner.message == outer.message && inner.op.PeerID == outer.op.PeerID
		if isSameQuery && inner.op.Name != outer.op.Name {
			g.placements[siblings[n-1]] = placement{}
		}
	}
}

// mergeLinkedQueries gives a query without a statement the statement of the span to which it links, and which
// has only prepared it.
func (g *graphBuilder) mergeLinkedQueries() {
	var prepared map[id.Span]int32

	for i := range g.spans {
		s := &g.spans[i]
		if s.linkTrace != g.key || s.message != 0 || g.placements[i].role != summary.Call {
			continue
		}
		if prepared == nil {
			prepared = g.spansWithStatement()
		}

		if call, ok := prepared[s.linkSpan]; ok {
			g.placements[i].call = call
			g.placements[call].role = summary.Internal
		}
	}
}

func (g *graphBuilder) spansWithStatement() map[id.Span]int32 {
	found := map[id.Span]int32{}

	for i := range g.spans {
		if s := &g.spans[i]; s.variant != nil && s.variant.IsQuery {
			found[s.id] = int32(i)
		}
	}

	return found
}

// markOrigins marks the errors without an error below them. A parent does not wait for the consumer of its
// message, and a cancellation comes from above.
func (g *graphBuilder) markOrigins() {
	for _, i := range slices.Backward(g.topDown) {
		p, state := &g.placements[i], &g.states[i]
		if p.outcome != summary.OK && !state.hasErrorBelow {
			p.flags |= summary.Origin
		}

		hasError := state.hasErrorBelow || p.outcome >= summary.Rejected && !g.nodes[i].Canceled
		if parent := g.tree.Parent[i]; hasError && parent != tree.None && !state.receivesMessage {
			g.states[parent].hasErrorBelow = true
		}
	}
}

// retractPlacements must precede the replacement of a span, to which other placements may refer.
func (c *Counter) retractPlacements(t *trace) {
	for i := range t.spans {
		c.revise(t, &t.spans[i], placement{}, t.spans[i].counted)
	}
}

// countPlacement adds or retracts s.placed, apart from the row of viewsOf.
func (c *Counter) countPlacement(spans []span, s *span, sign float64, trace id.Trace) {
	p := &s.placed

	for measure := summary.SelfTime; p.measures>>measure != 0; measure++ {
		if p.measures&(1<<measure) == 0 || measure == summary.Duration {
			continue
		}

		at := s.end
		if measure == summary.Stalled {
			at = s.start + uint64(summary.StallTime)
		}

		c.summaries.Observe(c.summarySeries(spans, s, measure), eventtime.WindowEnd(at), p.selfNanos, sign*s.weight, trace)
	}
}

// summaryKey consists of hashes and has no padding, which a map hashes fastest.
type summaryKey struct{ span, call, request, callee, traits uint64 }

// stepKey returns a hash of the result of summaryStep, and of the tenant.
func (s *span) stepKey() uint64 {
	if s.variant == nil {
		return s.op.stepKey
	}

	return s.op.stepKey ^ s.variant.key
}

func (c *Counter) summarySeries(spans []span, s *span, measure summary.Measure) *summary.Series {
	p := &s.placed
	key := summaryKey{
		span: s.stepKey(), call: spans[p.call].stepKey(),
		traits: uint64(p.role)<<24 | uint64(p.outcome)<<16 | uint64(p.flags)<<8 | uint64(measure),
	}
	if p.request != tree.None {
		key.request = spans[p.request].op.childFact
	}
	if p.callee != tree.None {
		key.callee = spans[p.callee].op.stepKey
	}

	series := c.summaryHandles.get(key)
	if series == nil {
		series = summary.NewSeries(s.op.Tenant, describeRow(spans, s, measure))
		c.summaryHandles.put(key, series)
	}

	return series
}

func describeRow(spans []span, s *span, measure summary.Measure) *summary.Key {
	p := &s.placed
	k := &summary.Key{Step: s.summaryStep(), Role: p.role, Outcome: p.outcome, Measure: measure, Flags: p.flags}

	call := spans[p.call].summaryStep()
	k.Peer = cmp.Or(call.Peer, k.Peer)

	if p.role == summary.Call {
		k.Detail = call.Detail
	}
	if measure != summary.Duration {
		k.Flags &^= summary.Entry
	}
	if p.request != tree.None {
		k.Request = summaryName(spans[p.request].op.Name)
	}

	if p.callee != tree.None {
		callee := spans[p.callee].op
		k.Callee = summary.Callee{Service: callee.Service, Request: summaryName(callee.Name)}

		if isIPAddress(k.Peer.Address) {
			k.Callee.Replica = callee.Replica
		}
	}

	return k
}
