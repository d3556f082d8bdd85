package embedded

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// summaryRanges is the number of key ranges that workers share, for load balancing.
const summaryRanges = 32

// Aggregate implements tracestore.Store. It reads only summaries unless the query or the keys need more than outlines,
// and only the cached rows of the summaries if those suffice.
// Calls use all CPUs and run one at a time.
func (s *Store) Aggregate(ctx context.Context, q tracestore.Query, by tracestore.Grouping) (*groupby.Table, error) {
	q.Cursor = ""
	db, done, err := s.db.Acquire()
	if err != nil {
		return nil, err
	}
	defer done()

	select {
	case s.aggregating <- struct{}{}:
		defer func() { <-s.aggregating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	bounds, err := blockQuery(&q)
	if err != nil {
		return nil, err
	}

	defer s.rows.begin()()

	s.publishMu.RLock()

	snapshot := db.NewSnapshot()
	s.publishMu.RUnlock()
	defer snapshot.Close()
	var parts int
	var count func(c *aggregator, part int) error

	switch {
	case needsOnlyRows(&q, &by):
		keys := alignToPeriods(s.ranges(&bounds))
		parts = len(keys) - 1
		count = func(c *aggregator, part int) error { return c.countPeriods(ctx, keys[part], keys[part+1]) }
	case !q.ReadsOnlyOutlines() || by.HasAttributes():
		at := s.spans.SelectBlocks(bounds)
		parts = len(at)
		count = func(c *aggregator, part int) error {
			return s.spans.ScanBlock(&bounds, at[part], func(h *blockstore.Hit) error { return c.countChunk(ctx, h) })
		}
	default:
		keys := s.ranges(&bounds)
		parts = len(keys) - 1
		count = func(c *aggregator, part int) error { return c.countRange(ctx, keys[part], keys[part+1]) }
	}

	table, err := groupby.Parallel(ctx, parts, tracestore.MaxAggregateGroups, func(t *groupby.Table) func(part int) error {
		c := &aggregator{searcher: newSearcher(s, snapshot, &q), by: &by, table: t, services: map[string]string{}}
		return func(part int) error { return count(c, part) }
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate: %w", err)
	}
	return table, nil
}

// ranges partitions the summary keys within the time range of q. Range i is [keys[i], keys[i+1]).
func (s *Store) ranges(q *blockstore.Query) [][]byte {
	first, end := []byte{prefixSummary}, []byte{prefixSummary + 1}
	if q.MinStart > 0 { // negative times wrap around in the key
		first, end = summaryKey(q.MaxStart, id.Trace{}), summaryKey(q.MinStart-1, id.Trace{})
	}

	keys := [][]byte{first}
	for _, start := range s.spans.SplitPoints(summaryRanges) {
		if key := summaryKey(start-1, id.Trace{}); bytes.Compare(keys[len(keys)-1], key) < 0 && bytes.Compare(key, end) < 0 {
			keys = append(keys, key)
		}
	}
	return append(keys, end)
}

// aggregator is the state of one Aggregate worker.
type aggregator struct {
	searcher
	by    *tracestore.Grouping
	table *groupby.Table
	// Reused buffers.
	key     []byte
	values  [][]byte
	builder traceRowsBuilder
	// outlined and outlinedSpan present a span of an outline to a Matcher.
	outlined     otlp.Traces
	outlinedSpan otlp.Span
	services     map[string]string
}

// countRange aggregates the summaries in [from, to).
func (a *aggregator) countRange(ctx context.Context, from, to []byte) (err error) {
	it, err := a.snapshot.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			err = a.countRecord(it.Key(), value)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), it.Error())
}

// parseRecord sets the current summary.
func (a *aggregator) parseRecord(key, value []byte) error {
	if len(key) != summaryKeyBytes {
		return model.ErrCorruptSummary
	}
	return a.summary.parse(int64(^binary.BigEndian.Uint64(key[1:])), value)
}

func (a *aggregator) countRecord(key, value []byte) error {
	if err := a.parseRecord(key, value); err != nil {
		return err
	}

	match, checkSpans := a.summaryMatches()
	if match && checkSpans && len(a.summary.outline) > 0 {
		var err error
		if match, err = a.outlineMatches(); err != nil {
			return err
		}

		checkSpans = false
	}

	lacksOutline := !a.by.Traces && len(a.summary.outline) == 0
	switch {
	case !match:
		return nil
	case checkSpans || lacksOutline:
		spans, _, err := a.store.readChunks(a.summary.locations, nil)
		if err != nil {
			return err
		}
		return a.countSpans(spans, checkSpans)
	case a.by.Traces:
		a.addTrace()
		return nil
	}

	for r := (codec.Reader{Buf: a.summary.outline}); len(r.Buf) > 0; {
		o := model.ReadOutline(&r, a.summary.start)
		if r.Failed || o.Group >= uint64(len(a.summary.groups)) {
			return model.ErrCorruptSummary
		}

		g := &a.summary.groups[o.Group]
		a.addSpan(g.service, g.operation, &o)
	}
	return nil
}

// outlineMatches evaluates the query on the outline of the current summary. See Query.ReadsOnlyOutlines.
func (a *aggregator) outlineMatches() (bool, error) {
	matcher := a.query.Matcher(a.summary.trace())

	for r := (codec.Reader{Buf: a.summary.outline}); len(r.Buf) > 0 && !matcher.IsDecided(); {
		o := model.ReadOutline(&r, a.summary.start)
		if r.Failed || o.Group >= uint64(len(a.summary.groups)) {
			return false, model.ErrCorruptSummary
		}

		g := &a.summary.groups[o.Group]
		a.outlined.Bytes = g.operation
		a.outlinedSpan = otlp.Span{Name: otlp.Range{Len: uint32(len(g.operation))}, Kind: o.Kind, Status: o.Status, Start: 1, End: 1 + o.Duration}
		matcher.Add(&a.outlined, &a.outlinedSpan, a.intern(g.service))
	}

	return matcher.Matches(), nil
}

// maxInternedServices bounds aggregator.services. Further IDs are copied each time.
const maxInternedServices = 10_000

// intern returns a service ID as a string, usually without allocating.
func (a *aggregator) intern(service []byte) string {
	text, ok := a.services[string(service)]
	if !ok {
		text = string(service)
		if len(a.services) < maxInternedServices {
			a.services[text] = text
		}
	}

	return text
}

// countChunk aggregates a trace if h is its newest chunk.
func (a *aggregator) countChunk(ctx context.Context, h *blockstore.Hit) error {
	match, checkSpans, err := a.matchSummary(ctx, h)
	if !match || err != nil {
		return err
	}

	spans, err := a.spans(ctx, h)
	if err != nil {
		return err
	}
	return a.countSpans(spans, checkSpans)
}

// countSpans aggregates a trace from its spans, first matching them if checkSpans is set.
func (a *aggregator) countSpans(all []model.Spans, checkSpans bool) error {
	if checkSpans {
		if match, err := a.spansMatch(all, a.summary.trace()); !match || err != nil {
			return err
		}
	}

	a.values = append(a.values[:0], make([][]byte, len(a.by.Keys))...)
	if !a.by.Traces {
		return a.eachSpan(all, func(v *otlp.Traces, s *otlp.Span) {
			clear(a.values)
			a.by.ReadAttributes(v, s, a.values)
			a.addSpan([]byte(a.serviceID(v, s)), v.BytesOf(s.Name), &model.SpanOutline{
				Kind: model.ValidEnum(s.Kind, otlp.KindConsumer), Status: model.ValidEnum(s.Status, otlp.StatusError),
				Start: model.EventTime(s.Start, s.End, a.summary.start), Duration: model.SpanDuration(s.Start, s.End),
			})
		})
	}

	for _, root := range []bool{true, false} {
		err := a.eachSpan(all, func(v *otlp.Traces, s *otlp.Span) {
			if s.Parent.IsZero() == root {
				a.by.ReadAttributes(v, s, a.values)
			}
		})
		if err != nil {
			return err
		}
	}
	a.addTrace()
	return nil
}

func (a *aggregator) eachSpan(all []model.Spans, visit func(*otlp.Traces, *otlp.Span)) error {
	for _, spans := range all {
		if err := a.view.Scan(spans.Request, otlp.LevelFraming); err != nil {
			return err
		}

		for i := range a.view.Spans {
			visit(&a.view, &a.view.Spans[i])
		}
	}
	return nil
}

// addSpan counts a span if it has the queried service and operation.
func (a *aggregator) addSpan(service, operation []byte, o *model.SpanOutline) {
	if !matchesService(a.query, service) {
		return
	}
	if a.query.Operation != "" && string(operation) != a.query.Operation {
		return
	}
	a.add(service, operation, o)
}

// addTrace counts the current summary.
func (a *aggregator) addTrace() {
	o := model.SpanOutline{Start: a.summary.start, Duration: uint64(a.summary.duration)}
	if a.summary.errors > 0 {
		o.Status = otlp.StatusError
	}
	a.add(a.summary.root, a.summary.operation, &o)
}

func (a *aggregator) add(service, operation []byte, o *model.SpanOutline) {
	a.key = a.by.AppendKey(a.key[:0], service, operation, o, a.values)
	a.table.Add(a.key, &groupby.Sample{Weight: a.summary.weight, Duration: o.Duration, Failed: o.Status == otlp.StatusError})
}
