package otlp

import (
	"iter"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Range is a byte range within a scanned request. The zero Range denotes an absent field.
type Range = wire.Range

// Group is a view of a ResourceSpans or ScopeSpans, or of the equivalent for logs and metrics.
type Group struct {
	// Parent is the index of the resource that a scope belongs to.
	Parent int32
	// Self is the Resource or InstrumentationScope message.
	Self Range
	// Schema is the URL of the schema.
	Schema Range

	header header
	keys   KeyFilter // resources only
}

// Groups holds the resources and scopes of a request. The views of all signals embed it.
type Groups struct {
	// Bytes is the scanned request.
	Bytes []byte
	// Resources and Scopes are in the order of the request.
	Resources, Scopes []Group

	root  header
	level Level
}

// UnknownService is the service name of a resource without service.name.
const UnknownService = "unknown_service"

// Clone returns a copy that remains valid when the view is reused. It shares Bytes.
func (g *Groups) Clone() Groups {
	c := *g
	both := slices.Concat(g.Resources, g.Scopes) // one allocation, because many clones may be retained
	n := len(g.Resources)
	c.Resources, c.Scopes = both[:n:n], both[n:]
	return c
}

// BytesOf returns the subslice of g.Bytes at r. It is nil only if the field was absent.
func (g *Groups) BytesOf(r Range) []byte {
	if r == (Range{}) {
		return nil
	}
	return g.Bytes[r.Off : r.Off+r.Len : r.Off+r.Len]
}

// Text returns a copy of the bytes at r.
func (g *Groups) Text(r Range) string { return string(g.BytesOf(r)) }

// Service returns a copy of the resource's service.name, or UnknownService.
func (g *Groups) Service(resource int32) string {
	if v, ok := g.ResourceAttr(resource, "service.name"); ok {
		if s := v.Text(); s != "" {
			return s
		}
	}
	return UnknownService
}

// ResourceAttr finds an attribute of a resource.
func (g *Groups) ResourceAttr(resource int32, key string) (Value, bool) {
	r := &g.Resources[resource]
	if !r.keys.MayContain(key) {
		return Value{}, false
	}
	return findAttr(g.Bytes, r.Self, 1, key)
}

// ResourceAttrs yields the attributes of a resource. The keys alias g.Bytes.
func (g *Groups) ResourceAttrs(resource int32) iter.Seq2[[]byte, Value] {
	return attrs(g.Bytes, g.Resources[resource].Self, 1)
}

// ScopeName returns a copy of the scope's name.
func (g *Groups) ScopeName(scope int32) string {
	name := Range{}
	for c := wire.NewCursor(g.Bytes, g.Scopes[scope].Self); c.Next(); {
		if c.Num == 1 && c.Type == wire.Bytes {
			name = c.Range()
		}
	}
	return g.Text(name)
}

// ScopeAttr finds an attribute of a scope.
func (g *Groups) ScopeAttr(scope int32, key string) (Value, bool) {
	return findAttr(g.Bytes, g.Scopes[scope].Self, 3, key)
}

// itemView is the signal-specific part of a view.
type itemView interface {
	// add scans the span, log record or metric at rng.
	add(scope int32, rng Range) (at int, status wire.Status)
	// count returns the number of items scanned so far.
	count() int
	// invalidate applies a container's violation to the items at index from and later.
	invalidate(from int, f Violation)
}

// ScopeAttrs yields the attributes of a scope. The keys alias g.Bytes.
func (g *Groups) ScopeAttrs(scope int32) iter.Seq2[[]byte, Value] {
	return attrs(g.Bytes, g.Scopes[scope].Self, 3)
}

// scan indexes the export request b of type root and passes the children of each scope to v.
func (g *Groups) scan(root schema.MessageID, b []byte, level Level, v itemView) error {
	*g = Groups{Bytes: b, Resources: g.Resources[:0], Scopes: g.Scopes[:0], level: level}
	if len(b) > math.MaxInt32 {
		return malformed(b, root, 0, wire.TooLarge)
	}

	g.root = newHeader(root, Range{Len: uint32(len(b))})
	c := wire.Cursor{Buf: b, End: len(b)}
	for c.Next() {
		if c.Num != 1 || c.Type != wire.Bytes {
			continue
		}
		g.root.addChild(&c)
		if at, status := g.group(schema.Messages[root].Fields[1].Message, 0, c.Range(), v); status != wire.OK {
			return malformed(b, root, at, status)
		}
	}
	if c.Status != wire.OK {
		return malformed(b, root, c.Start, c.Status)
	}
	return nil
}

// group scans a resource group or scope group. Both use the same field numbers in all signals.
func (g *Groups) group(id schema.MessageID, parent int32, rng Range, v itemView) (int, wire.Status) {
	list := &g.Scopes
	if schema.Messages[id].Role == schema.RoleSource {
		list = &g.Resources
	}

	index, from, violation := int32(len(*list)), v.count(), Violation(0)
	*list = append(*list, Group{})
	found := Group{Parent: parent, header: newHeader(id, rng)}
	c := wire.NewCursor(g.Bytes, rng)
	for c.Next() {
		if c.Type != wire.Bytes {
			continue
		}

		at, status := c.Start, wire.OK
		switch c.Num {
		case 1:
			if found.Self != (Range{}) {
				return c.Start, wire.DuplicateField
			}

			found.Self = c.Range()
			if list == &g.Resources {
				found.keys = newKeyFilter(g.Bytes, found.Self, 1)
			}
			if g.level == LevelAll {
				var f Violation
				f, at, status = findViolation(g.Bytes, schema.Messages[id].Fields[1].Message, c.Range())
				violation = worse(violation, f)
			}
		case 2:
			found.header.addChild(&c)
			if list == &g.Resources {
				at, status = g.group(schema.Messages[id].Fields[2].Message, index, c.Range(), v)
			} else {
				at, status = v.add(index, c.Range())
			}
		case 3:
			found.Schema = c.Range()
			if g.level == LevelAll && !utf8.Valid(c.Value()) {
				violation = worse(violation, ViolationUTF8)
			}
		}
		if status != wire.OK {
			return at, status
		}
	}

	(*list)[index] = found
	if violation != 0 {
		v.invalidate(from, violation)
	}
	return c.Start, c.Status
}

// worse returns the more severe violation. ViolationUTF8 is the least severe because it is
// repairable.
func worse(old, f Violation) Violation {
	isLessSevere := f == ViolationUTF8 && old != 0
	if f == 0 || isLessSevere {
		return old
	}

	return f
}
