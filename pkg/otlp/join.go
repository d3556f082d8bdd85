package otlp

import (
	"bytes"
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Join concatenates requests of one signal. It preserves order and empty groups, and merges
// adjacent groups with identical resources, scopes and metrics. Items are not validated. The error
// wraps a *MalformedError.
func Join(s Signal, requests ...[]byte) ([]byte, error) {
	size := 0
	for _, b := range requests {
		size += len(b)
	}

	w := Writer{out: make([]byte, 0, size)}
	for i, b := range requests {
		c := copier{b: b, to: &w}
		if err := c.copyRequest(s); err != nil {
			return nil, fmt.Errorf("request %d: %w", i, err)
		}
	}
	return w.Bytes(), nil
}

// Limits is the maximum size of a request. Zero means unlimited.
type Limits struct{ Items, Bytes int }

// Part is one of the requests returned by Split.
type Part struct {
	Bytes []byte
	Items int
}

// Split divides a request into parts within limit; Join reverses it. Each part repeats the
// resources, scopes and metrics of its items, so small limits increase the total size. An item that
// exceeds limit.Bytes on its own gets its own part. A request within the limits is returned without
// copying. The error is a *MalformedError.
func Split(s Signal, b []byte, limit Limits) ([]Part, error) {
	count := copier{b: b}
	if err := count.copyRequest(s); err != nil {
		return nil, err
	}

	itemsFit := limit.Items <= 0 || count.items <= limit.Items
	bytesFit := limit.Bytes <= 0 || len(b) <= limit.Bytes
	if itemsFit && bytesFit {
		return []Part{{b, count.items}}, nil
	}

	c := copier{b: b, to: new(Writer), limit: limit}
	if err := c.copyRequest(s); err != nil {
		return nil, err
	}

	c.finishPart()
	return c.parts, nil
}

// copier copies the groups and items of a request to a Writer.
type copier struct {
	b       []byte
	to      *Writer // nil to count only
	limit   Limits  // per part
	parts   []Part
	root    header
	path    []pathGroup // groups enclosing the current position
	items   int         // in the current part, or in total when counting
	started bool        // the writer is not empty
	entered bool        // the groups of path are open in the writer
}

func (c *copier) copyRequest(s Signal) error {
	root := s.root()
	if len(c.b) > math.MaxInt32 {
		return malformed(c.b, root, 0, wire.TooLarge)
	}

	all := Range{Len: uint32(len(c.b))}
	at, status := c.scanHeader(root, all, &c.root)
	if status == wire.OK {
		at, status = c.copyChildren(&c.root)
	}
	if status != wire.OK {
		return malformed(c.b, root, at, status)
	}
	return nil
}

// scanHeader locates the header of the container at rng.
func (c *copier) scanHeader(id schema.MessageID, rng Range, f *header) (int, wire.Status) {
	*f = newHeader(id, rng)
	field := wire.NewCursor(c.b, rng)
	for field.Next() {
		if !id.IsChild(&field) {
			continue
		}
		f.addChild(&field)
		if id == schema.Metric {
			if f.kind != MetricNone {
				return field.Start, f.kind.duplicateError(field.Num)
			}

			f.kind = MetricKind(field.Num)
		}
	}
	return field.Start, field.Status
}

// copyChildren copies the children of a group, or only its header if it is empty.
func (c *copier) copyChildren(f *header) (int, wire.Status) {
	if f.empty() {
		c.put(nil)
	}

	field := wire.NewCursor(c.b, f.all)
	for field.Next() {
		switch {
		case !f.id.IsChild(&field):
		case schema.Messages[schema.Messages[f.id].Fields[field.Num].Message].Role == schema.RoleItem:
			c.put(&field)
		default:
			g := pathGroup{num: field.Num}
			at, status := c.scanHeader(schema.Messages[f.id].Fields[field.Num].Message, field.Range(), &g.header)
			if status != wire.OK {
				return at, status
			}

			c.path, c.entered = append(c.path, g), false
			if at, status = c.copyChildren(&g.header); status != wire.OK {
				return at, status
			}

			c.path, c.entered = c.path[:len(c.path)-1], false
		}
	}
	return 0, wire.OK
}

// put writes an item, or an empty group if field is nil. It starts a new part if the current one is
// full.
func (c *copier) put(field *wire.Cursor) {
	var b []byte
	items := 0
	if field != nil {
		b, items = c.b[field.Start:field.Pos], 1
	}

	if c.to == nil {
		c.items += items
		return
	}

	if field == nil && c.started && c.to.shared(c.b, c.path) == len(c.path) {
		c.to.addRootFields(c.b, &c.root) // the empty group merges into the identical open group
		return
	}

	if c.started && c.exceedsLimit(items, len(b)) {
		c.finishPart()
	}

	if !c.entered {
		c.to.enter(c.b, &c.root, c.path)
		c.entered = true
	}

	c.to.out = append(c.to.out, b...)
	c.items, c.started = c.items+items, true
}

// exceedsLimit reports whether the current part has no room for items that take size bytes.
func (c *copier) exceedsLimit(items, size int) bool {
	if c.limit.Items > 0 && c.items+items > c.limit.Items {
		return true
	}
	return c.limit.Bytes > 0 && c.to.sizeWith(c.b, &c.root, c.path, size) > c.limit.Bytes
}

func (c *copier) finishPart() {
	c.parts = append(c.parts, Part{bytes.Clone(c.to.Bytes()), c.items})
	c.items, c.started, c.entered = 0, false, false
}
