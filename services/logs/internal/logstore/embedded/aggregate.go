package embedded

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Aggregate implements logstore.Store. Each call uses all CPUs, so concurrent calls are serialized.
func (s *Store) Aggregate(ctx context.Context, q logstore.Query, by logstore.Grouping) (*groupby.Table, error) {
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

	searcher, err := s.newSearcher(&q)
	if err != nil {
		return nil, err
	}

	blocks := s.records.SelectBlocks(searcher.blockQuery)
	table, err := groupby.Parallel(ctx, len(blocks), logstore.MaxGroups, func(t *groupby.Table) func(part int) error {
		local := *searcher
		c := &aggregator{searcher: &local, by: &by, table: t}
		return func(part int) error { return s.records.ScanBlock(&searcher.blockQuery, blocks[part], c.count) }
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate logs: %w", err)
	}
	return table, nil
}

// aggregator is the state of one Aggregate worker.
type aggregator struct {
	*searcher
	by    *logstore.Grouping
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
		if at := c.chunk.position(i); c.blockQuery.Contains(at) && c.matches(i) {
			c.key = c.appendGroupKey(c.key[:0], i, at.Start)
			c.table.Add(c.key, &groupby.Sample{Weight: 1})
		}
	}
	return nil
}

// appendGroupKey appends the group key of record i in the format that Grouping.Values decodes.
func (c *aggregator) appendGroupKey(dst []byte, i int, at int64) []byte {
	g, o := c.by, &c.chunk
	v, r := &o.logs, &o.logs.Records[i]
	for _, k := range g.Keys {
		var (
			value     otlp.Value
			isPresent bool
		)

		switch k.Field {
		case logstore.ByTenant:
			dst = codec.AppendBytes(dst, o.store.tenant)
			continue
		case logstore.ByService:
			dst = codec.AppendBytes(dst, o.resource(r.Resource).Service.Name)
			continue
		case logstore.ByServiceID:
			dst = codec.AppendBytes(dst, o.resource(r.Resource).ServiceID)
			continue
		case logstore.ByInstance:
			dst = codec.AppendBytes(dst, o.resource(r.Resource).Instance)
			continue
		case logstore.ByHost:
			dst = codec.AppendBytes(dst, o.resource(r.Resource).Host)
			continue
		case logstore.BySeverity:
			dst = append(dst, 1, byte(logstore.SeverityRank(v, r)+3)/4)
			continue
		case logstore.ByTemplate:
			template := c.template(i)
			dst = codec.AppendBytes(dst, template[:])
			continue
		case logstore.ByEvent:
			dst = codec.AppendBytes(dst, truncateValue(v.BytesOf(r.EventName)))
			continue
		case logstore.ByTime:
			dst = binary.BigEndian.AppendUint64(append(dst, 8), uint64(at-at%int64(g.Step)))
			continue
		case logstore.ByResource:
			value, isPresent = v.ResourceAttr(r.Resource, k.Attribute)
		case logstore.ByScope:
			value, isPresent = v.ScopeAttr(r.Scope, k.Attribute)
		case logstore.ByRecord:
			value, isPresent = v.RecordAttr(r, k.Attribute)
		}

		text := textOf(value)
		if isPresent && len(text) == 0 {
			text = []byte(g.EmptyValue)
		}

		dst = codec.AppendBytes(dst, truncateValue(text))
	}
	return dst
}

func truncateValue(text []byte) []byte { return text[:min(len(text), logstore.MaxGroupValue)] }
