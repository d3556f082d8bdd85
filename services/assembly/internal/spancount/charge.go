package spancount

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// This file has the rows of the summary that detection reads. Each depends only on the spans that have ended by the
// time of its window, so live data and a replay have the same rows.

// verdict says who is responsible for an entry, and in which span. Its outcome is succeeded if only time is charged.
type verdict struct {
	subject
	span    int32
	outcome outcome
}

var (
	chargedOutcomes = [...]summary.Outcome{
		causedFailure: summary.Failed, causedRejection: summary.Rejected, causedDegradation: summary.Warning,
	}
	chargedRoles = [...]summary.Role{
		wholeEntry: summary.Request, partSelf: summary.Request, partTransit: summary.Call, partPool: summary.Connect,
		partQueue: summary.Send, partDependency: summary.Call,
	}
)

// postCharge adds the row of the measure summary.Charged for the current entry. delay is its time in a queue.
func (g *graphBuilder) postCharge(entry int32, v verdict, delay uint64) {
	l := &g.ledger
	if l.entry.stage == revised {
		return
	}

	// Some libraries record the status code under a name that the ledger does not know.
	if v.outcome == succeeded && g.nodes[entry].Purpose != spanclass.Probe && g.outcomeInSummary(entry) == summary.Rejected {
		v = verdict{subject: subject{owner: &l.entry.op.service, part: partSelf}, span: entry, outcome: causedRejection}
	}

	charged := &g.spans[g.spanWithError(entry, v)]
	flags := g.chargeFlags(entry, v)

	key := accountKey{
		entry:  combine(l.entry.key, l.entry.stepKey()),
		client: combine(g.spans[v.span].op.stepKey, v.client.keyOrZero()),
		owner:  v.owner.keyOrZero(),
		traits: rowTraits(l.entry.span, summary.Charged, uint64(v.part)<<12|uint64(v.outcome)<<4|uint64(flags)),
	}
	if v.outcome != succeeded {
		key.owner = combine(key.owner, charged.stepKey())
	}

	a := l.accounts.byKey.get(key)
	if a == nil {
		row := g.describeCharge(v)
		row.Flags = flags

		if v.outcome != succeeded {
			row.Status = cmp.Or(g.spans[v.span].variant.fields().Status, charged.variant.fields().Status)
			row.Message = charged.variant.fields().Message
		}

		a = l.accounts.putRow(key, l.entry.op.Tenant, row)
	}

	l.addRow(a, l.entry.span, l.entry.end, delay+l.entry.duration())
}

// spanWithError returns the span whose message describes a failed entry. The origin may have only a status code, and
// an exception may be recorded above it.
func (g *graphBuilder) spanWithError(entry int32, v verdict) int32 {
	if v.outcome == succeeded {
		return v.span
	}

	const maxAncestors = 8 // bounds the work per entry

	i := v.span

	for range maxAncestors {
		if g.spans[i].variant.fields().Message.Template != "" {
			return i
		}
		if i == entry || g.tree.Parent[i] == tree.None {
			break
		}

		i = g.tree.Parent[i]
	}

	return v.span
}

func (g *graphBuilder) chargeFlags(entry int32, v verdict) summary.Flags {
	flags := summary.Entry

	if g.nodes[entry].Marks&(spanclass.Excluded|spanclass.LongRunning) != 0 {
		flags |= summary.Waits
	}
	if g.isBackground(entry, entry) {
		flags |= summary.Background
	}
	if v.span == entry {
		flags |= summary.Origin
	}

	return flags
}

func (g *graphBuilder) describeCharge(v verdict) *summary.Key {
	entry := &g.ledger.entry

	row := &summary.Key{
		Step: summary.Step{
			Service: entry.op.Service, Name: summaryName(spanclass.EntryName(entry.route, entry.graphQL)),
			Detail: entry.variant.fields().Detail,
		},
		Role: chargedRoles[v.part], Outcome: chargedOutcomes[v.outcome], Measure: summary.Charged,
		Charge: summary.Charge{Owner: entry.op.Service},
	}

	if v.owner != nil {
		row.Charge.Owner = v.owner.id
	}
	if v.client != nil {
		row.Charge.Client = v.client.id
		row.Peer = g.spans[v.span].summaryStep().Peer
	}
	if v.part == partTransit {
		row.Callee.Service = v.owner.id
	}

	return row
}

// postDelivery adds the row of the measure summary.Delivery for the message of span i and one of its usual consumers.
func (g *graphBuilder) postDelivery(i int32, consumer *node) {
	l, s := &g.ledger, &g.spans[i]
	if l.entry.stage == revised {
		return
	}

	due := s.end + uint64(summary.DeliveryTime)
	result := summary.Failed

	for _, c := range g.tree.Children(i) {
		if child := &g.spans[c]; child.op.service.key == consumer.key && child.end <= due {
			result = summary.OK
		}
	}

	key := accountKey{entry: s.op.stepKey, owner: consumer.key, traits: rowTraits(s, summary.Delivery, uint64(result))}

	a := l.accounts.byKey.get(key)
	if a == nil {
		a = l.accounts.putRow(key, s.op.Tenant, &summary.Key{
			Step: summary.Step{Service: s.op.Service, Name: summaryName(s.op.Name), Peer: s.summaryStep().Peer},
			Role: summary.Send, Outcome: result, Measure: summary.Delivery,
			Charge: summary.Charge{Owner: consumer.id, Client: s.op.Service},
		})
	}

	l.addRow(a, s, due, 0)
}

// postHanging adds the row of the measure summary.Hanging, if the trace has one.
func (g *graphBuilder) postHanging() {
	l := &g.ledger
	l.ends = l.ends[:0]

	var first *span

	for i := range int32(len(g.spans)) {
		s := &g.spans[i]

		isEarlier := first == nil || s.end < first.end
		if isEarlier && g.leavesParentOpen(i) && g.isFollowedByPause(s) {
			first = s
		}
	}

	if first == nil {
		return
	}

	key := accountKey{entry: first.stepKey(), traits: rowTraits(first, summary.Hanging, 0)}

	a := l.accounts.byKey.get(key)
	if a == nil {
		step := first.summaryStep()
		step.Status = ""
		step.Message = summary.Message{}

		a = l.accounts.putRow(key, first.op.Tenant, &summary.Key{Step: step, Measure: summary.Hanging})
	}

	l.addRow(a, first, first.end+uint64(summary.HangTime), 0)
}

// leavesParentOpen reports whether the parent of span i, in the same process, is still open summary.HangTime after it.
func (g *graphBuilder) leavesParentOpen(i int32) bool {
	s := &g.spans[i]

	isRemoteChild := s.op.Kind == otlp.KindServer || s.op.consumes()
	if s.end == 0 || s.parent.IsZero() || isRemoteChild || g.nodes[i].OwnExport {
		return false
	}

	parent := g.tree.Parent[i]

	return parent == tree.None || g.spans[parent].end > s.end+uint64(summary.HangTime)
}

// isFollowedByPause reports whether no span of the trace ends in the summary.HangTime after s.
func (g *graphBuilder) isFollowedByPause(s *span) bool {
	l := &g.ledger

	if len(l.ends) == 0 {
		for i := range g.spans {
			l.ends = append(l.ends, g.spans[i].end)
		}

		slices.Sort(l.ends)
	}

	next, _ := slices.BinarySearch(l.ends, s.end+1)

	return next == len(l.ends) || l.ends[next] > s.end+uint64(summary.HangTime)
}

// rowTraits returns accountKey.traits for a row of the summary. variant has at most 16 bits.
func rowTraits(s *span, measure summary.Measure, variant uint64) uint64 {
	const isRow = 1 << 23 // no part has this bit

	return s.end>>periodBits<<24 | isRow | uint64(measure)<<16 | variant
}

// putRow interns the account of a row.
func (t *accountTable) putRow(key accountKey, tenant string, row *summary.Key) *account {
	f := accountFields{Tenant: tenant, Outcome: summarized, Row: *row}

	a := t.byFields.get(f)
	if a == nil {
		a = newAccount(f)
		t.byFields.put(f, a)
	}

	t.byKey.put(key, a)

	return a
}

// addRow adds one observation with the weight of s at a time.
func (l *ledgerBuilder) addRow(a *account, s *span, at, nanos uint64) {
	l.postings = append(l.postings, posting{account: a, window: eventtime.WindowEnd(at), weight: s.weight, nanos: nanos})
}

func (n *node) keyOrZero() uint64 {
	if n == nil {
		return 0
	}

	return n.key
}
