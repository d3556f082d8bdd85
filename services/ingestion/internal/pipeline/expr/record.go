package expr

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Amounts read per step, so that cost grows with item size.
const (
	pairsPerStep = 16
	bytesPerStep = 256
)

// Record binds the variables of an expression. The zero value is ready for Bind. It is not safe for
// concurrent use.
type Record struct {
	raw                      []byte
	kind                     protowire.Number // metric type of a data point
	metric                   *record.Group
	scope                    []byte
	part                     []byte // event or link
	tenant                   types.String
	cost                     int64 // steps of the current evaluation
	itemAttrs, resourceAttrs Attributes
	scopeAttrs               Attributes
	partAttrs                Attributes
}

var _ cel.Activation = (*Record)(nil)

// Bind makes r a view of an item of b.
func (r *Record) Bind(b *record.Batch, it record.Item, tenant string) {
	r.BindGroup(b, b.Depth()-1, it.Group, tenant)
	r.raw = it.Raw
	r.itemAttrs = Attributes{message: it.Raw, num: b.Shape(it).Attributes, owner: r}
}

// BindPart binds an event or link of the current item.
func (r *Record) BindPart(part []byte, shape *record.Shape) {
	r.part = part
	r.partAttrs = Attributes{message: part, num: shape.Attributes, owner: r}
}

// BindGroup binds a group of b and its ancestors, without an item.
func (r *Record) BindGroup(b *record.Batch, level int, at int32, tenant string) {
	r.raw, r.part, r.metric, r.kind, r.scope = nil, nil, nil, 0, nil
	if level == record.Metrics {
		r.metric = &b.Levels[level][at]
		r.kind = r.metric.Kind
		level, at = record.Scopes, r.metric.Parent
	}
	if level == record.Scopes {
		g := &b.Levels[level][at]
		r.scope, at = g.Self, g.Parent
		r.scopeAttrs = Attributes{message: r.scope, num: record.GroupShape(record.Scopes).Attributes, owner: r}
	}
	r.resourceAttrs = Attributes{message: b.Levels[record.Resources][at].Self, num: record.GroupShape(record.Resources).Attributes, owner: r}
	if string(r.tenant) != tenant {
		r.tenant = types.String(tenant)
	}
}

// ResolveName implements cel.Activation.
func (r *Record) ResolveName(name string) (any, bool) {
	switch name {
	case "attributes":
		return &r.itemAttrs, true
	case "resource":
		return &r.resourceAttrs, true
	case "item":
		return r, true
	case "scope":
		return (*scopeView)(r), true
	case "metric", "event", "link":
		return r, true
	case "tenant":
		return r.tenant, true
	}
	return nil, false
}

// Parent implements cel.Activation.
func (r *Record) Parent() cel.Activation { return nil }

// scopeView backs the scope variable.
type scopeView Record

// find returns the last occurrence of field num.
func find(message []byte, num protowire.Number) (f record.Field) {
	for c := record.NewCursor(message); c.Next(); {
		if c.Num == num {
			f = c.Field
		}
	}
	return f
}

func (r *Record) text(num protowire.Number) types.String { return types.String(find(r.raw, num).Value) }

func (r *Record) number(num protowire.Number) uint64 { return find(r.raw, num).Bits }
