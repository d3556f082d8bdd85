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
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/assembly/internal/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// summaryRanges is the number of key ranges that workers share, for load balancing.
const summaryRanges = 32

// Aggregate implements tracestore.Store. It reads only summaries unless attributes are involved.
func (s *Store) Aggregate(ctx context.Context, q tracestore.Query, by tracestore.Grouping) (*groupby.Table, error) {
	q.Cursor = ""
	db, done, err := s.acquire()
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
	within, err := blockQuery(&q)
	if err != nil {
		return nil, err
	}
	s.publishMu.RLock()
	snapshot := db.NewSnapshot()
	s.publishMu.RUnlock()
	defer snapshot.Close()
	var parts int
	var count func(c *aggregator, part int) error
	if len(q.Attributes) > 0 || by.HasAttributes() {
		at := s.spans.Choose(within)
		parts = len(at)
		count = func(c *aggregator, part int) error { return s.spans.Look(&within, at[part], c.countChunk) }
	} else {
		keys := s.ranges(&within)
		parts = len(keys) - 1
		count = func(c *aggregator, part int) error { return c.countRange(ctx, keys[part], keys[part+1]) }
	}
	table, err := groupby.Share(ctx, parts, tracestore.MaxAggregateGroups, func(t *groupby.Table) func(part int) error {
		c := &aggregator{searcher: newSearcher(s, snapshot, &q), by: &by, table: t}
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
	for _, start := range s.spans.Spread(summaryRanges) {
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
	key    []byte
	values [][]byte
}

// countRange aggregates the summaries in [from, to).
func (c *aggregator) countRange(ctx context.Context, from, to []byte) (err error) {
	it, err := c.snapshot.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			err = c.countRecord(it.Key(), value)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), it.Error())
}

func (c *aggregator) countRecord(key, value []byte) error {
	if len(key) != 1+8+16 {
		return model.ErrCorruptSummary
	}
	if err := c.summary.parse(int64(^binary.BigEndian.Uint64(key[1:])), value); err != nil {
		return err
	}
	fits, look := c.summary.matches(c.query)
	switch {
	case !fits:
		return nil
	case look || !c.by.Traces && len(c.summary.outline) == 0:
		spans, _, err := c.store.readChunks(c.summary.locations)
		if err != nil {
			return err
		}
		return c.countSpans(spans, look)
	case c.by.Traces:
		c.addTrace()
		return nil
	}
	for r := (codec.Reader{Buf: c.summary.outline}); len(r.Buf) > 0; {
		o := model.ReadOutline(&r, c.summary.start)
		if r.Failed || o.Group >= uint64(len(c.summary.groups)) {
			return model.ErrCorruptSummary
		}
		g := &c.summary.groups[o.Group]
		c.addSpan(g.service, g.operation, &o)
	}
	return nil
}

// countChunk aggregates a trace if h is its newest chunk.
func (c *aggregator) countChunk(h *blockstore.Hit) error {
	fits, look, err := c.matchSummary(h)
	if !fits || err != nil {
		return err
	}
	spans, err := c.spans(h)
	if err != nil {
		return err
	}
	return c.countSpans(spans, look)
}

// countSpans aggregates a trace from its spans, first matching them if checkSpans is set.
func (c *aggregator) countSpans(all []model.Spans, look bool) error {
	if look {
		if fits, err := c.spansMatch(all); !fits || err != nil {
			return err
		}
	}
	c.values = append(c.values[:0], make([][]byte, len(c.by.Keys))...)
	if !c.by.Traces {
		return c.eachSpan(all, func(v *otlp.Traces, s *otlp.Span) {
			clear(c.values)
			c.by.ReadAttributes(v, s, c.values)
			c.addSpan(serviceName(v, s.Resource), v.BytesOf(s.Name), &model.SpanOutline{
				Kind: model.ValidEnum(s.Kind, otlp.KindConsumer), Status: model.ValidEnum(s.Status, otlp.StatusError),
				Start: model.EventTime(s.Start, s.End, c.summary.start), Duration: model.SpanDuration(s.Start, s.End),
			})
		})
	}
	for _, root := range []bool{true, false} {
		err := c.eachSpan(all, func(v *otlp.Traces, s *otlp.Span) {
			if s.Parent.IsZero() == root {
				c.by.ReadAttributes(v, s, c.values)
			}
		})
		if err != nil {
			return err
		}
	}
	c.addTrace()
	return nil
}

func (c *aggregator) eachSpan(all []model.Spans, visit func(*otlp.Traces, *otlp.Span)) error {
	for _, spans := range all {
		if err := c.view.Scan(spans.Request, otlp.LevelFraming); err != nil {
			return err
		}
		for i := range c.view.Spans {
			visit(&c.view, &c.view.Spans[i])
		}
	}
	return nil
}

// addSpan counts a span if it has the queried service and operation.
func (c *aggregator) addSpan(service, operation []byte, o *model.SpanOutline) {
	if c.query.Service != "" && string(service) != c.query.Service || c.query.Operation != "" && string(operation) != c.query.Operation {
		return
	}
	c.add(service, operation, o)
}

// addTrace counts the current summary.
func (c *aggregator) addTrace() {
	o := model.SpanOutline{Start: c.summary.start, Duration: uint64(c.summary.duration)}
	if c.summary.errors > 0 {
		o.Status = otlp.StatusError
	}
	c.add(c.summary.root, c.summary.operation, &o)
}

func (c *aggregator) add(service, operation []byte, o *model.SpanOutline) {
	c.key = c.key[:0]
	for i := range c.by.Keys {
		switch c.by.Keys[i].Field {
		case tracestore.ByService:
			c.key = codec.AppendBytes(c.key, truncateValue(service))
		case tracestore.ByOperation:
			c.key = codec.AppendBytes(c.key, truncateValue(operation))
		case tracestore.ByKind:
			c.key = append(c.key, 1, o.Kind)
		case tracestore.ByStatus:
			c.key = append(c.key, 1, o.Status)
		case tracestore.ByTime:
			at := o.Start - o.Start%int64(c.by.Step)
			c.key = binary.BigEndian.AppendUint64(append(c.key, 8), uint64(at))
		default:
			c.key = codec.AppendBytes(c.key, truncateValue(c.values[i]))
		}
	}
	c.table.Add(c.key, &groupby.Seen{Weight: c.summary.weight, Duration: o.Duration, Failed: o.Status == otlp.StatusError})
}

// serviceName returns the service name of a resource without copying it.
func serviceName(v *otlp.Traces, resource int32) []byte {
	if value, ok := v.ResourceAttr(resource, "service.name"); ok {
		if b := tracestore.ValueText(value); len(b) > 0 {
			return b
		}
	}
	return []byte(otlp.UnknownService)
}

// maxGroupValueBytes is the length at which group values are truncated.
const maxGroupValueBytes = 1000

func truncateValue(text []byte) []byte { return text[:min(len(text), maxGroupValueBytes)] }
