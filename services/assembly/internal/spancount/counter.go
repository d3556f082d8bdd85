package spancount

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Uncounted holds numbers of spans by tenant and reason.
type Uncounted map[string]map[string]int64

// Add changes one number.
func (u Uncounted) Add(tenant, reason string, spans int64) {
	if u[tenant] == nil {
		u[tenant] = make(map[string]int64)
	}

	u[tenant][reason] += spans
}

// Merge adds the numbers of o.
func (u Uncounted) Merge(o Uncounted) {
	for tenant, reasons := range o {
		for reason, spans := range reasons {
			u.Add(tenant, reason, spans)
		}
	}
}

// Changes is the outcome of a round. It must be committed atomically with the journal.
type Changes struct {
	Entries []increments.Entry
	// Facts holds the facts to save, and nil for those to delete.
	Facts map[uint64]*Fact
	// Uncounted can be negative, because a finished copy replaces a span without an end time.
	Uncounted Uncounted
	// Overflow is the number of spans and calls with a label beyond a limit.
	Overflow int64
}

// Counter counts spans in rounds, each of which ends with Flush. It is not safe for concurrent use.
type Counter struct {
	salt      string
	partSpans int // see split
	journal   Journal
	traces    traceStore
	facts     *factTable
	graph     graphBuilder
	loads     cache[uint64, loadSeries]

	summaryHandles cache[summaryKey, summary.Series]

	// The state of the current round.
	sums        increments.Accumulator
	summaries   summary.Accumulator
	requests    increments.Tallies
	loadWindows map[uint64]*loadWindow
	changes     Changes
	consumers   []uint64 // traces that link to a producer that has now arrived

	// Reused buffers.
	current, part    trace
	byTrace          map[uint64]*fragment
	arrived          []span
	spareLoadWindows []*loadWindow
}

// NewCounter returns a counter that continues from a journal and the saved facts. salt must be that of
// the Extractor, and must not change during the life of the journal.
func NewCounter(limits Limits, salt string, journal Journal, facts map[uint64]*Fact) *Counter {
	c := &Counter{
		salt: salt, journal: journal, traces: traceStore{journal: journal, salt: salt}, facts: newFactTable(facts),
		loadWindows: make(map[uint64]*loadWindow), changes: Changes{Uncounted: Uncounted{}},
		byTrace: make(map[uint64]*fragment), partSpans: min(cmp.Or(limits.TraceSpans, maxPartSpans), maxPartSpans),
	}
	c.graph = graphBuilder{facts: c.facts, traces: &c.traces, edges: edgeTable{limits: limits}}
	c.graph.ledger.accounts.limits = limits
	return c
}

// Count counts the spans of batches. It does not retain them.
func (c *Counter) Count(batches []*Batch) {
	// Chain the fragments of each trace, so that it is read and written once.
	for _, b := range batches {
		for i := range b.fragments {
			f := &b.fragments[i]
			if last := c.byTrace[f.trace]; last != nil {
				last.next, f.chained = f, true
			}

			c.byTrace[f.trace] = f
		}
	}
	clear(c.byTrace)

	for _, b := range batches {
		for i := range b.fragments {
			if f := &b.fragments[i]; !f.chained {
				c.countTrace(f)
			}
		}
	}
	c.recountDependents()
}

func (c *Counter) countTrace(first *fragment) {
	arrived := first.spans
	if first.next != nil {
		c.arrived = c.arrived[:0]
		for f := first; f != nil; f = f.next {
			c.arrived = append(c.arrived, f.spans...)
		}

		arrived = c.arrived
	}

	for spans := range slices.Chunk(arrived, c.partSpans) {
		c.countSpans(first.trace, first.id, spans)
	}
}

// countSpans adds spans to the trace with the given key.
func (c *Counter) countSpans(key uint64, traceID id.Trace, arrived []span) {
	t := &c.current
	c.traces.get(key, t)
	t.id = traceID
	if !c.merge(t, c.removeCopiesInParts(key, t, arrived)) {
		return
	}
	c.update(key, t, 0)
	c.split(key, t)
	c.traces.put(key, t, c.graph.tags)
	if c.graph.hasProducer {
		c.consumers = c.journal.AppendTagged(c.consumers, key)
	}
}

// update computes the postings of t and the results of its spans that end after since. It reports
// whether any changed.
func (c *Counter) update(key uint64, t *trace, since uint64) (changed bool) {
	results := c.graph.build(key, t.spans)
	c.graph.learnJobs()
	placements := c.graph.place()

	for i := range t.spans {
		s := &t.spans[i]

		revised := s.counted
		if s.end > since {
			revised = results[i]
		}

		if s.placed != placements[i] || s.counted != revised {
			c.revise(t, s, placements[i], revised)

			changed = true
		}
	}

	postings := c.graph.post()
	if slices.Equal(postings, t.postings) {
		return changed
	}

	c.countPostings(t.postings, retract, t.id)
	c.countPostings(postings, add, t.id)
	t.postings = append(t.postings[:0], postings...)
	return true
}

// revise replaces the placement and the result of a span of t.
func (c *Counter) revise(t *trace, s *span, p placement, r result) {
	before := c.viewsOf(t.spans, s)

	if s.placed != p {
		c.countPlacement(t.spans, s, retract, t.id)
		s.placed = p
		c.countPlacement(t.spans, s, add, t.id)
	}

	if s.counted != r {
		c.countResult(s, retract)
		s.counted = r
		c.countResult(s, add)
	}

	if after := c.viewsOf(t.spans, s); after != before {
		window := eventtime.WindowEnd(s.end)

		c.requests.Observe(before, window, s.duration(), retract*s.weight, t.id)
		c.requests.Observe(after, window, s.duration(), add*s.weight, t.id)
	}
}

// viewsOf returns the row and the series that have the duration of a request. Other spans have none.
func (c *Counter) viewsOf(spans []span, s *span) (views increments.Views) {
	if s.placed.measures&(1<<summary.Duration) != 0 {
		views.Row = c.summarySeries(spans, s, summary.Duration)
	}

	switch {
	case !s.op.isRequest(), s.counted.isEmpty():
	case s.counted.flags&isAuxiliary != 0:
		views.Histograms[0] = c.durations(s)
	default:
		series := c.operationSeries(s.op, &s.counted)
		views.Histograms = [...]*increments.Series{series.spans, series.instance}
	}

	return views
}

// recountDependents updates the traces that were counted before a fact or a linked producer was known.
func (c *Counter) recountDependents() {
	changed := maps.Clone(c.facts.changed)
	clear(c.facts.changed)

	for key, at := range changed {
		c.recount(c.journal.AppendTagged(nil, key), at-min(at, factLookback))
	}
	c.recount(c.consumers, 0)
	c.consumers, c.graph.producers = c.consumers[:0], nil
}

func (c *Counter) recount(keys []uint64, since uint64) {
	slices.Sort(keys)

	for _, key := range slices.Compact(keys) {
		if c.traces.get(key, &c.current); c.update(key, &c.current, since) {
			c.traces.put(key, &c.current, c.graph.tags)
		}
	}
}

// Flush ends a round. Its entries are numbered from lastSequence+1.
func (c *Counter) Flush(lastSequence uint64) (changes Changes) {
	c.countBusy()
	c.requests.Flush(&c.sums, &c.summaries)

	changes, c.changes = c.changes, Changes{Uncounted: Uncounted{}}
	changes.Facts, c.facts.dirty = c.facts.dirty, make(map[uint64]*Fact)
	changes.Entries = increments.AppendSummaries(c.sums.Flush(lastSequence), &c.summaries, lastSequence)
	c.releaseLargeBuffers()

	return changes
}

// releaseLargeBuffers discards the buffers that a large trace has grown.
func (c *Counter) releaseLargeBuffers() {
	g := &c.graph
	if max(cap(c.current.spans), cap(c.part.spans), cap(c.arrived), cap(g.linked.spans)) <= model.MaxIdleTraceSpans {
		return
	}

	c.current = trace{}
	c.part = trace{}
	c.arrived = nil
	c.traces.buffer = nil
	*g = graphBuilder{facts: g.facts, traces: g.traces, edges: g.edges, ledger: ledgerBuilder{accounts: g.ledger.accounts}}
}

// Expire releases the operations, edges and accounts that have not been used since the previous call.
// It must be called between rounds, and does not change what is counted.
func (c *Counter) Expire() {
	c.spareLoadWindows = nil
	c.loads.expire()
	c.summaryHandles.expire()
	c.traces.variants.expire()
	c.traces.operations.expire()
	c.traces.edges.expire()
	c.traces.accounts.expire()
	c.graph.edges.byKey.expire()
	c.graph.edges.byFields.expire()
	c.graph.ledger.accounts.byKey.expire()
	c.graph.ledger.accounts.byFields.expire()
}
