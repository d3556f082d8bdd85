package logs

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/groupby"
)

// MaxGroups limits the distinct groups of an aggregation.
const MaxGroups = 10_000

// Aggregate implements Store.
func (s *diskStore) Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error) {
	return s.aggregate(ctx, q, by, s.tombstones.Load())
}

func (s *diskStore) aggregate(ctx context.Context, q Query, by Grouping, without *tombstones) (*groupby.Table, error) {
	q.Cursor = ""
	_, done, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer done()
	select {
	case s.aggregateSlot <- struct{}{}:
		defer func() { <-s.aggregateSlot }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	searcher, err := s.newSearcher(&q, without)
	if err != nil {
		return nil, err
	}
	blocks := s.records.Choose(searcher.blockQuery)
	table, err := groupby.Share(ctx, len(blocks), MaxGroups, func(t *groupby.Table) func(part int) error {
		local := *searcher
		c := &aggregator{searcher: &local, by: &by, table: t}
		return func(part int) error { return s.records.Look(&searcher.blockQuery, blocks[part], c.count) }
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate logs: %w", err)
	}
	return table, nil
}

// aggregator is the state of one Aggregate worker.
type aggregator struct {
	*searcher
	by    *Grouping
	table *groupby.Table
	key   []byte // reused buffer
}

// count adds the matching records of a chunk to the table.
func (c *aggregator) count(h *blockstore.Hit) error {
	_, candidate, err := c.open(h)
	if !candidate || err != nil {
		return err
	}
	for i := range c.chunk.logs.Records {
		if at := c.chunk.position(i); c.blockQuery.Has(at) && c.matches(i) {
			c.key = c.by.appendKey(c.key[:0], &c.chunk, i, at.Start)
			c.table.Add(c.key, &groupby.Seen{Weight: 1})
		}
	}
	return nil
}

// appendGroupKey appends the group key of record i in the format that Grouping.Values decodes.
func (g *Grouping) appendKey(dst []byte, o *chunkView, i int, at int64) []byte {
	v, r := &o.logs, &o.logs.Records[i]
	for _, k := range g.Keys {
		var value otlp.Value
		switch k.Field {
		case ByTenant:
			dst = appendText(dst, o.tenant)
			continue
		case ByService:
			dst = appendText(dst, ServiceName(v, r.Resource))
			continue
		case BySeverity:
			dst = append(dst, 1, byte(SeverityRank(v, r)+3)/4)
			continue
		case ByTemplate:
			dst = appendText(dst, o.templates[i][:])
			continue
		case ByEvent:
			dst = appendText(dst, truncateValue(v.BytesOf(r.EventName)))
			continue
		case ByTime:
			dst = binary.BigEndian.AppendUint64(append(dst, 8), uint64(at-at%int64(g.Step)))
			continue
		case ByResource:
			value, _ = v.ResourceAttr(r.Resource, k.Attribute)
		case ByScope:
			value, _ = v.ScopeAttr(r.Scope, k.Attribute)
		case ByRecord:
			value, _ = v.RecordAttr(r, k.Attribute)
		}
		dst = appendText(dst, truncateValue(textOf(value)))
	}
	return dst
}

// maxValue is the length in bytes at which group values are truncated.
const maxValue = 1000

func truncateValue(text []byte) []byte { return text[:min(len(text), maxValue)] }
