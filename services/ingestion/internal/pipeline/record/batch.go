package record

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
)

// Field numbers of the request hierarchy, which are the same in all signals.
const (
	fieldSelf     = 1 // the Resource or InstrumentationScope of a group
	fieldChildren = 2 // scope groups in a resource group; spans, records or metrics in a scope group
	fieldTop      = 1 // resource groups in a request
	fieldPoints   = 1 // points in the data of a metric
)

// Levels of groups.
const (
	Resources = 0
	Scopes    = 1
	Metrics   = 2
)

// Group is a resource, scope or metric.
type Group struct {
	// Parent is an index into the previous level.
	Parent int32
	// Self is the encoded Resource or InstrumentationScope. It is nil if absent, and for a metric.
	Self []byte
	// Rest holds the remaining encoded fields, such as the schema URL, metric name and unknown
	// fields.
	Rest []byte
	// Kind is the number of a metric's data field, and Data holds its fields other than the points.
	Kind protowire.Number
	Data []byte
}

// Item is a span, a log record or a point.
type Item struct {
	// Group is the index of its scope, or of its metric.
	Group int32
	// Raw is the encoded message.
	Raw []byte
}

// Batch is a request split into groups and items. The zero value is ready for Parse.
type Batch struct {
	Signal otlp.Signal
	// Levels holds the groups, indexed by Resources, Scopes and Metrics.
	Levels [3][]Group
	// Items are in the order of the request.
	Items []Item
	// Rest holds the unknown top-level fields.
	Rest []byte
}

// Depth returns the number of group levels of the signal.
func (b *Batch) Depth() int {
	if b.Signal == otlp.SignalMetrics {
		return 3
	}
	return 2
}

// Ancestor returns the index of an item's group at the given level.
func (b *Batch) Ancestor(it Item, level int) int32 {
	g := it.Group
	for l := b.Depth() - 1; l > level; l-- {
		g = b.Levels[l][g].Parent
	}
	return g
}

// Kind returns the metric type of a data point, or 0 for other items.
func (b *Batch) Kind(it Item) protowire.Number {
	if b.Signal != otlp.SignalMetrics {
		return 0
	}
	return b.Levels[Metrics][it.Group].Kind
}

// Parse splits payload, reusing the buffers of b. payload must not change while b is in use. The
// error wraps ErrMalformed.
func (b *Batch) Parse(s otlp.Signal, payload []byte) error {
	for l := range b.Levels {
		b.Levels[l] = b.Levels[l][:0]
	}
	b.Signal, b.Items, b.Rest = s, b.Items[:0], nil
	rest := fieldBuffer{b: payload}
	c := NewCursor(payload)
	for c.Next() {
		if !c.Is(fieldTop) {
			rest.add(&c.Field)
			continue
		}
		if err := b.group(Resources, 0, c.Value); err != nil {
			return err
		}
	}
	b.Rest = rest.bytes()
	return c.Err()
}

// group parses a resource group or scope group.
func (b *Batch) group(level int, parent int32, msg []byte) error {
	at := int32(len(b.Levels[level]))
	b.Levels[level] = append(b.Levels[level], Group{Parent: parent})
	rest := fieldBuffer{b: msg}
	c := NewCursor(msg)
	for c.Next() {
		var err error
		switch {
		case c.Is(fieldSelf):
			if b.Levels[level][at].Self != nil {
				return fmt.Errorf("%w: duplicate resource or scope", ErrMalformed)
			}
			b.Levels[level][at].Self = c.Value
		case c.Is(fieldChildren) && level == Resources:
			err = b.group(Scopes, at, c.Value)
		case c.Is(fieldChildren) && b.Signal == otlp.SignalMetrics:
			err = b.metric(at, c.Value)
		case c.Is(fieldChildren):
			b.Items = append(b.Items, Item{Group: at, Raw: c.Value})
		default:
			rest.add(&c.Field)
		}
		if err != nil {
			return err
		}
	}
	b.Levels[level][at].Rest = rest.bytes()
	return c.Err()
}

// metric parses a metric, creating one group per data field.
func (b *Batch) metric(parent int32, msg []byte) error {
	first := len(b.Levels[Metrics])
	rest := fieldBuffer{b: msg}
	c := NewCursor(msg)
	for c.Next() {
		if PointShape(c.Num) == nil || c.Type != protowire.BytesType {
			rest.add(&c.Field)
			continue
		}
		at := int32(len(b.Levels[Metrics]))
		data := fieldBuffer{b: c.Value}
		d := NewCursor(c.Value)
		for d.Next() {
			if d.Is(fieldPoints) {
				b.Items = append(b.Items, Item{Group: at, Raw: d.Value})
			} else {
				data.add(&d.Field)
			}
		}
		if d.Err() != nil {
			return d.Err()
		}
		b.Levels[Metrics] = append(b.Levels[Metrics], Group{Parent: parent, Kind: c.Num, Data: data.bytes()})
	}
	for i := first; i < len(b.Levels[Metrics]); i++ {
		b.Levels[Metrics][i].Rest = rest.bytes()
	}
	return c.Err()
}

// fieldBuffer collects fields of one message, without copying while they are contiguous.
type fieldBuffer struct {
	b          []byte
	start, end int
	own        []byte // used once the fields are not contiguous
}

func (b *fieldBuffer) add(f *Field) {
	switch {
	case b.own != nil:
		b.own = append(b.own, b.b[f.Start:f.End]...)
	case b.end == 0:
		b.start, b.end = f.Start, f.End
	case b.end == f.Start:
		b.end = f.End
	default:
		b.own = append(append(b.own, b.b[b.start:b.end]...), b.b[f.Start:f.End]...)
	}
}

func (b *fieldBuffer) bytes() []byte {
	if b.own != nil {
		return b.own
	}
	return b.b[b.start:b.end:b.end]
}
