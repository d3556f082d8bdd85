package livetraces

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

// entrySize is the approximate memory per span in addition to its encoding. Spans of small traces
// use less.
const entrySize = 96

// minTraceSize is the approximate memory of a trace with one span, with its timer and its sampling proposal.
const minTraceSize = 384

// Push buffers the spans of hb and paces a backlog; see pacer.
//
// At the memory limit it blocks until space is freed or ctx is done.
// The payload is retained without copying until hb.Done is called, once every span has been stored
// or counted as dropped. Different senders may push concurrently.
func (buf *Buffer) Push(ctx context.Context, hb handoff.Batch) error {
	b := &checkpoint.Batch{Position: hb.Position, Bytes: int64(len(hb.Payload) + hb.Items*entrySize)}
	b.Tenant = cmp.Or(hb.Tenant, tenant.Default)
	if err := buf.deps.Spans.Reserve(ctx); err != nil {
		return fmt.Errorf("push batch %d of %s: %w", hb.Position, hb.Sender, err)
	}
	if err := buf.memory.acquire(ctx, b.Bytes); err != nil {
		return fmt.Errorf("push batch %d of %s: %w", hb.Position, hb.Sender, err)
	}

	parser := buf.parsers.Get().(*batchParser)
	defer buf.releaseParser(parser)

	parseErr := parser.parse(hb.Payload)
	if parseErr != nil {
		parser.groups, parser.spans = append(parser.groups, spanGroup{first: -1, spans: uint32(hb.Items)}), hb.Items
	}

	replay, accepted, ackNow := buf.deps.Ledger.Begin(&hb, b, parser)
	switch {
	case !accepted:
		buf.memory.release(b.Bytes)
		buf.deps.Repeated.Add(ctx, 1)
		if ackNow {
			hb.Done()
		}
	case parseErr != nil:
		buf.deps.Log.Error("dropping malformed batch", "sender", hb.Sender, "position", hb.Position, "spans", hb.Items, "error", parseErr)
		buf.deps.Ledger.EndMalformed(b)
	default:
		// b is not shared until its first group is in a shard.
		b.Source = parser.source(b.Tenant, &buf.entities)
		if !hb.ReceiveTime.IsZero() {
			b.Received = hb.ReceiveTime.UnixNano()
		}
		if isRedelivery := replay != nil || hb.Progress.Counted; !isRedelivery {
			buf.deps.Tails.Publish(ctx, &b.Source, parser.view.Spans)
		}

		opened := buf.insert(&hb, b, parser, replay)
		delay := buf.pacer.delay(buf.deps.Now().UnixNano(), parser.lastEnd(), b.Bytes, &buf.limits)

		// Only the batch that opens a trace is charged for it. That batch is held until the trace is committed.
		if uncounted := int64(opened*minTraceSize - hb.Items*entrySize); uncounted > 0 {
			buf.memory.grow(uncounted)
			b.Bytes += uncounted
		}

		buf.deps.Ledger.End(b)

		if delay > 0 {
			_ = ctxtime.Sleep(ctx, delay) // the batch is accepted even if ctx is done
		}
	}
	return nil
}

// releaseParser returns a parser to the pool, unless a large batch has grown its buffers. A pool that
// is in use would keep them forever.
func (buf *Buffer) releaseParser(parser *batchParser) {
	if cap(parser.view.Spans) <= model.MaxIdleSpans {
		buf.parsers.Put(parser)
	}
}

// insert records the span metrics of b and adds its groups to their traces, skipping committed ones.
// Span metrics have their own checkpoint, so they receive all groups or none. It returns the number of new traces.
func (buf *Buffer) insert(hb *handoff.Batch, b *checkpoint.Batch, parser *batchParser, replay *checkpoint.Replay) (opened int) {
	now := buf.deps.Now().UnixNano()
	if !hb.Progress.Counted {
		received := b.Received
		if received == 0 {
			received = now
		}

		b.MetricsRound = buf.deps.Spans.Record(hb.Sender, b.Position, &spancount.Request{
			Tenant: b.Tenant, Received: time.Unix(0, received),
			View: &parser.view, Resources: b.Resources, Classes: parser.classes, Spans: parser.spansByTrace(),
		}, func() { buf.deps.Ledger.ReportCounted(b) })
	}

	for _, g := range parser.groups {
		if replay.Has(parser.traceID(g)) {
			continue
		}

		if isNew := buf.shardOf(&parser.view.Spans[g.first].Trace).insert(b, parser, g, now, &buf.limits); isNew {
			opened++
		}
	}

	return opened
}

// batchParser groups the spans of a request by trace. Parsers are pooled.
type batchParser struct {
	view       otlp.Traces
	groups     []spanGroup
	next       []int32           // per span: the next span of its group, or -1
	table      []int32           // open-addressing table from trace ID to group index + 1
	spans      int               // total over all groups
	classes    []spanclass.Class // per span
	traits     []model.Traits
	traitIndex []int32    // per span: index into traits
	traitCache [256]int32 // by hash: index + 1 into traits
	order      []int32    // reused by spansByTrace
	resolved   []*entity.Resolved

	resources []*entity.Resolved // shared with the previous batch; must not be modified
}

// spanGroup is the list of one trace's spans in a batch. first is -1 for a malformed batch.
type spanGroup struct {
	first, last int32
	spans       uint32
}

// traceID returns the trace of a group, or the zero ID for a malformed batch.
func (parser *batchParser) traceID(g spanGroup) id.Trace {
	if g.first < 0 {
		return id.Trace{}
	}
	return parser.view.Spans[g.first].Trace
}

// parse scans and groups a payload. It skips spans with invalid IDs, which ingestion has rejected.
func (parser *batchParser) parse(payload []byte) error {
	parser.groups, parser.spans = parser.groups[:0], 0
	if err := parser.view.Scan(payload, otlp.LevelFields); err != nil {
		return err
	}

	n := len(parser.view.Spans)
	size := 16
	for size < 2*n {
		size *= 2
	}

	parser.table = append(parser.table[:0], make([]int32, size)...)
	parser.next = slices.Grow(parser.next[:0], n)[:n]
	parser.traitIndex, parser.traits = slices.Grow(parser.traitIndex[:0], n)[:n], parser.traits[:0]
	parser.classes = slices.Grow(parser.classes[:0], n)[:n]
	clear(parser.traitCache[:])

	for i := range parser.view.Spans {
		if s := &parser.view.Spans[i]; s.Violation == 0 {
			parser.addToGroup(int32(i))
			parser.classes[i] = spanclass.Classify(&parser.view, s)
			traits := model.NewTraits(&parser.view, s, &parser.classes[i])
			parser.traitIndex[i] = parser.intern(&traits)
			parser.spans++
		}
	}
	return nil
}

// lastEnd returns the latest end of a span in Unix nanoseconds.
func (parser *batchParser) lastEnd() (end int64) {
	for i := range parser.view.Spans {
		end = max(end, int64(parser.view.Spans[i].End))
	}
	return end
}

// spansByTrace returns the indexes of the valid spans, group by group.
func (parser *batchParser) spansByTrace() []int32 {
	parser.order = parser.order[:0]
	for _, g := range parser.groups {
		for i := g.first; i >= 0; i = parser.next[i] {
			parser.order = append(parser.order, i)
		}
	}
	return parser.order
}

// intern returns the index of t. Most spans of a batch share a few traits.
func (parser *batchParser) intern(t *model.Traits) int32 {
	h := t.Keys.Hash() + uint64(model.BoolToInt(t.Failed)+2*model.BoolToInt(t.Connect))
	if len(t.Endpoint.Location) > 0 {
		h += maphash.Bytes(seed, t.Endpoint.Location) + 4*uint64(t.Endpoint.Port)
	}

	at := &parser.traitCache[h%uint64(len(parser.traitCache))]
	if *at == 0 || !parser.traits[*at-1].Equal(t) {
		parser.traits = append(parser.traits, *t)
		*at = int32(len(parser.traits))
	}
	return *at - 1
}

// entry returns the entry of span i in a trace whose given part is this batch.
func (parser *batchParser) entry(i int32, part int) model.Entry {
	e := model.NewEntry(&parser.view.Spans[i], &parser.traits[parser.traitIndex[i]], int32(part))
	e.Traits = parser.traitIndex[i]
	return e
}

// addToGroup appends span i to the group of its trace.
func (parser *batchParser) addToGroup(i int32) {
	t := &parser.view.Spans[i].Trace
	mask := uint32(len(parser.table) - 1)
	at := hashTrace(t) & mask
	for ; parser.table[at] != 0; at = (at + 1) & mask {
		g := &parser.groups[parser.table[at]-1]
		if parser.view.Spans[g.first].Trace == *t {
			parser.next[g.last] = i
			parser.next[i] = -1
			g.last = i
			g.spans++
			return
		}
	}

	parser.next[i] = -1
	parser.groups = append(parser.groups, spanGroup{first: i, last: i, spans: 1})
	parser.table[at] = int32(len(parser.groups))
}

// source returns a view of the payload that remains valid when the parser is reused.
func (parser *batchParser) source(tenant string, entities *entity.Cache) model.Source {
	s := model.Source{Tenant: tenant, View: otlp.Traces{Groups: parser.view.Clone()}, Traits: slices.Clone(parser.traits)}
	parser.resolved = parser.resolved[:0]
	for r := range s.View.Resources {
		parser.resolved = append(parser.resolved, entities.Resolve(&s.View.Groups, int32(r)))
	}
	if !slices.Equal(parser.resolved, parser.resources) { // consecutive batches usually have the same resources
		parser.resources = slices.Clone(parser.resolved)
	}

	s.Resources = parser.resources
	return s
}

// Size implements checkpoint.Groups.
func (parser *batchParser) Size() (groups, spans int) { return len(parser.groups), parser.spans }

// Group implements checkpoint.Groups.
func (parser *batchParser) Group(i int) (t id.Trace, spans int) {
	return parser.traceID(parser.groups[i]), int(parser.groups[i].spans)
}
