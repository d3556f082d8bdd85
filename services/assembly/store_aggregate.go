package assembly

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
)

// summaryRanges is the number of key ranges that workers share, for load balancing.
const rowParts = 32

// Aggregate implements tracestore.Store. It reads only summaries unless attributes are involved.
func (s *diskStore) Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error) {
	q.Cursor = ""
	db, done, err := s.use()
	if err != nil {
		return nil, err
	}
	defer done()
	select {
	case s.counting <- struct{}{}:
		defer func() { <-s.counting }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	within, err := blockQuery(&q)
	if err != nil {
		return nil, err
	}
	s.moving.RLock()
	snapshot := db.NewSnapshot()
	s.moving.RUnlock()
	defer snapshot.Close()
	var parts int
	var count func(c *counting, part int) error
	if len(q.Attributes) > 0 || by.attributes() {
		at := s.spans.Choose(within)
		parts = len(at)
		count = func(c *counting, part int) error { return s.spans.Look(&within, at[part], c.piece) }
	} else {
		keys := s.ranges(&within)
		parts = len(keys) - 1
		count = func(c *counting, part int) error { return c.rowsIn(ctx, keys[part], keys[part+1]) }
	}
	table, err := groupby.Share(ctx, parts, maxTallied, func(t *groupby.Table) func(part int) error {
		c := &counting{looking: newLooking(s, snapshot, &q), by: &by, table: t}
		return func(part int) error { return count(c, part) }
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate: %w", err)
	}
	return table, nil
}

// ranges partitions the summary keys within the time range of q. Range i is [keys[i], keys[i+1]).
func (s *diskStore) ranges(q *blockstore.Query) [][]byte {
	first, end := []byte{prefixRow}, []byte{prefixRow + 1}
	if q.MinStart > 0 { // negative times wrap around in the key
		first, end = rowKey(q.MaxStart, id.Trace{}), rowKey(q.MinStart-1, id.Trace{})
	}
	keys := [][]byte{first}
	for _, start := range s.spans.Spread(rowParts) {
		if key := rowKey(start-1, id.Trace{}); bytes.Compare(keys[len(keys)-1], key) < 0 && bytes.Compare(key, end) < 0 {
			keys = append(keys, key)
		}
	}
	return append(keys, end)
}

// aggregator is the state of one Aggregate worker.
type counting struct {
	looking
	by    *Grouping
	table *groupby.Table
	// Reused buffers.
	key    []byte
	values [][]byte
}

// countRange aggregates the summaries in [from, to).
func (c *counting) rowsIn(ctx context.Context, from, to []byte) (err error) {
	it, err := c.rows.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			err = c.countRow(it.Key(), value)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), it.Error())
}

func (c *counting) countRow(key, value []byte) error {
	if len(key) != 1+8+16 {
		return errRow
	}
	if err := c.row.read(int64(^binary.BigEndian.Uint64(key[1:])), value); err != nil {
		return err
	}
	fits, look := c.row.matches(c.query)
	switch {
	case !fits:
		return nil
	case look || !c.by.Traces && len(c.row.outline) == 0:
		spans, _, err := c.store.read(c.row.places)
		if err != nil {
			return err
		}
		return c.count(spans, look)
	case c.by.Traces:
		c.addTrace()
		return nil
	}
	for r := (reader{b: c.row.outline}); len(r.b) > 0; {
		o := readOutlined(&r, c.row.start)
		if r.bad || o.group >= uint64(len(c.row.groups)) {
			return errRow
		}
		g := &c.row.groups[o.group]
		c.addSpan(g.service, g.operation, &o)
	}
	return nil
}

// countChunk aggregates a trace if h is its newest chunk.
func (c *counting) piece(h *blockstore.Hit) error {
	fits, look, err := c.find(h)
	if !fits || err != nil {
		return err
	}
	spans, err := c.spans(h)
	if err != nil {
		return err
	}
	return c.count(spans, look)
}

// countSpans aggregates a trace from its spans, first matching them if checkSpans is set.
func (c *counting) count(all []Spans, look bool) error {
	if look {
		if fits, err := c.spansMatch(all); !fits || err != nil {
			return err
		}
	}
	c.values = append(c.values[:0], make([][]byte, len(c.by.Keys))...)
	if !c.by.Traces {
		return c.each(all, func(v *otlp.Traces, s *otlp.Span) {
			clear(c.values)
			c.by.read(v, s, c.values)
			c.addSpan(serviceOf(v, s.Resource), v.BytesOf(s.Name), &outlined{
				kind: known(s.Kind, otlp.KindConsumer), status: known(s.Status, otlp.StatusError),
				start: filed(s.Start, s.End, c.row.start), duration: lasted(s.Start, s.End),
			})
		})
	}
	for _, root := range []bool{true, false} {
		err := c.each(all, func(v *otlp.Traces, s *otlp.Span) {
			if s.Parent.IsZero() == root {
				c.by.read(v, s, c.values)
			}
		})
		if err != nil {
			return err
		}
	}
	c.addTrace()
	return nil
}

func (c *counting) each(all []Spans, visit func(*otlp.Traces, *otlp.Span)) error {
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
func (c *counting) addSpan(service, operation []byte, o *outlined) {
	if c.query.Service != "" && string(service) != c.query.Service || c.query.Operation != "" && string(operation) != c.query.Operation {
		return
	}
	c.add(service, operation, o)
}

// addTrace counts the current summary.
func (c *counting) addTrace() {
	o := outlined{start: c.row.start, duration: uint64(c.row.duration)}
	if c.row.errors > 0 {
		o.status = otlp.StatusError
	}
	c.add(c.row.root, c.row.operation, &o)
}

func (c *counting) add(service, operation []byte, o *outlined) {
	c.key = c.key[:0]
	for i := range c.by.Keys {
		switch c.by.Keys[i].Of {
		case byService:
			c.key = appendText(c.key, short(service))
		case byOperation:
			c.key = appendText(c.key, short(operation))
		case byKind:
			c.key = append(c.key, 1, o.kind)
		case byStatus:
			c.key = append(c.key, 1, o.status)
		case byTime:
			at := o.start - o.start%int64(c.by.Step)
			c.key = binary.BigEndian.AppendUint64(append(c.key, 8), uint64(at))
		default:
			c.key = appendText(c.key, short(c.values[i]))
		}
	}
	c.table.Add(c.key, &groupby.Seen{Weight: c.row.weight, Duration: o.duration, Failed: o.status == otlp.StatusError})
}
