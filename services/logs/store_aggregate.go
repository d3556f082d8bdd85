package logs

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/groupby"
)

// maxTallied is how many groups are told apart.
const maxTallied = 10_000

// Aggregate implements Store. It reads the blocks that may have what q asks for.
func (s *diskStore) Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error) {
	return s.tally(ctx, q, by, s.deleted.Load())
}

func (s *diskStore) tally(ctx context.Context, q Query, by Grouping, without *deleted) (*groupby.Table, error) {
	q.Cursor = ""
	_, done, err := s.use()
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
	look, err := s.looking(&q, without)
	if err != nil {
		return nil, err
	}
	blocks := s.records.Choose(look.within)
	table, err := groupby.Share(ctx, len(blocks), maxTallied, func(t *groupby.Table) func(part int) error {
		own := *look
		c := &counting{looking: &own, by: &by, table: t}
		return func(part int) error { return s.records.Look(&look.within, blocks[part], c.count) }
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate logs: %w", err)
	}
	return table, nil
}

// counting is a part of the work of Aggregate. One goroutine uses it.
type counting struct {
	*looking
	by    *Grouping
	table *groupby.Table
	key   []byte // used again
}

// count counts the records of a piece.
func (c *counting) count(h *blockstore.Hit) error {
	_, may, err := c.open(h)
	if !may || err != nil {
		return err
	}
	for i := range c.piece.logs.Records {
		if at := c.piece.position(i); c.within.Has(at) && c.matches(i) {
			c.key = c.by.appendKey(c.key[:0], &c.piece, i, at.Start)
			c.table.Add(c.key, &groupby.Seen{Weight: 1})
		}
	}
	return nil
}

// appendKey appends what is the same for a record and others of its group.
func (g *Grouping) appendKey(dst []byte, o *opened, i int, at int64) []byte {
	v, r := &o.logs, &o.logs.Records[i]
	for _, k := range g.Keys {
		var value otlp.Value
		switch k.Of {
		case byTenant:
			dst = appendText(dst, o.tenant)
			continue
		case byService:
			dst = appendText(dst, serviceOf(v, r.Resource))
			continue
		case bySeverity:
			dst = append(dst, 1, byte(rankOf(v, r)+3)/4)
			continue
		case byTemplate:
			dst = appendText(dst, o.templates[i][:])
			continue
		case byEvent:
			dst = appendText(dst, short(v.BytesOf(r.EventName)))
			continue
		case byTime:
			dst = binary.BigEndian.AppendUint64(append(dst, 8), uint64(at-at%int64(g.Step)))
			continue
		case byResource:
			value, _ = v.ResourceAttr(r.Resource, k.Attribute)
		case byScope:
			value, _ = v.ScopeAttr(r.Scope, k.Attribute)
		case byRecord:
			value, _ = v.RecordAttr(r, k.Attribute)
		}
		dst = appendText(dst, short(textOf(value)))
	}
	return dst
}

// maxValue is how much of a text counts.
const maxValue = 1000

func short(text []byte) []byte { return text[:min(len(text), maxValue)] }
