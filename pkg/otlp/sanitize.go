package otlp

import (
	"bytes"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// RepairKind identifies a correction made by Request.Sanitized.
type RepairKind uint8

const (
	// RepairLink removes a link without valid IDs.
	RepairLink RepairKind = iota + 1
	// RepairParentID removes an all-zero parent span ID, which some SDKs send for root spans.
	RepairParentID
	// RepairUTF8 replaces each run of invalid bytes with U+FFFD and sets QualityKey on the item.
	RepairUTF8
)

// String returns the name used in metrics and the API.
func (k RepairKind) String() string {
	switch k {
	case RepairLink:
		return "link"
	case RepairParentID:
		return "parent_span_id"
	case RepairUTF8:
		return "utf8"
	}
	return "none"
}

// text describes the repair to the client.
func (k RepairKind) text() string {
	switch k {
	case RepairLink:
		return "invalid or all-zero ID, link removed"
	case RepairParentID:
		return "all zero, removed"
	case RepairUTF8:
		return "invalid UTF-8 replaced with U+FFFD"
	}
	return ""
}

type repairSet uint8

func (r repairSet) has(k RepairKind) bool { return r&(1<<k) != 0 }

// An item with repaired strings gets the attribute QualityKey with the value QualityInvalidUTF8.
const (
	QualityKey         = "triflow.quality"
	QualityInvalidUTF8 = "invalid_utf8"
)

// Repair summarizes the repairs of one kind to accepted items.
type Repair struct {
	Kind RepairKind
	// Count is the number of links, IDs or strings repaired.
	Count int
	// Path locates the first repair, using protobuf field names; see JSONPath.
	Path string
	// Text describes the problem and the repair.
	Text string
}

// Repairs returns the repairs that Sanitized makes, one per kind, ordered by kind.
func (r *Request) Repairs() []Repair {
	if len(r.edits) == 0 {
		return nil
	}
	var out []Repair
	for k := RepairLink; k <= RepairUTF8; k++ {
		if n := r.applyEdits().count[k]; n > 0 {
			out = append(out, Repair{Kind: k, Count: n, Path: r.path(r.applyEdits().first[k]), Text: k.text()})
		}
	}
	return out
}

// sanitizer copies b to out, applying repairs.
type sanitizer struct {
	b, out []byte
	count  [RepairUTF8 + 1]int // repairs by kind
	first  [RepairUTF8 + 1]int // offset of the first repair of each kind
}

func (s *sanitizer) record(k RepairKind, at int) {
	if s.count[k]++; s.count[k] == 1 {
		s.first[k] = at
	}
}

// open starts the submessage at c. It reserves the original length prefix, whose size rarely
// changes.
func (s *sanitizer) open(c *wire.Cursor) (start int) {
	s.out = wire.AppendPrefix(s.out, protowire.Number(c.Num), c.Pos-c.Off)
	return len(s.out)
}

// close writes the length of a submessage started by open.
func (s *sanitizer) close(start int, c *wire.Cursor) {
	s.out = wire.FixLength(s.out, start, protowire.SizeVarint(uint64(c.Pos-c.Off)))
}

// field copies and repairs the field at c.
func (s *sanitizer) field(f *schema.Field, c *wire.Cursor) {
	switch {
	case f == nil || c.Type != wire.Bytes:
	case f.Kind == schema.KindString:
		if !utf8.Valid(c.Value()) {
			s.record(RepairUTF8, c.Start)
		}

		s.out = wire.AppendBytes(s.out, protowire.Number(c.Num), toValidUTF8(c.Value()))
		return
	case f.Message == schema.SpanLink && !validLink(c.Value()):
		s.record(RepairLink, c.Start)
		return
	case f.Kind == schema.KindMessage:
		start := s.open(c)
		s.message(f.Message, c.Range())
		s.close(start, c)
		return
	case isZeroParent(f, c.Value()):
		s.record(RepairParentID, c.Start)
		return
	}

	s.out = append(s.out, s.b[c.Start:c.Pos]...)
}

// message copies and repairs the message at rng.
func (s *sanitizer) message(id schema.MessageID, rng Range) {
	attributes := uint32(0)
	if schema.Messages[id].Role == schema.RoleItem && validate(s.b, id, rng, 0).repairs.has(RepairUTF8) {
		attributes = attributesField(id)
	}

	parent := -1 // offset of the last parent ID, which wins
	if id == schema.Span {
		for c := wire.NewCursor(s.b, rng); c.Next(); {
			if c.Num == 4 && c.Type == wire.Bytes {
				parent = c.Start
			}
		}
	}

	for c := wire.NewCursor(s.b, rng); c.Next(); {
		isReplacedParent := c.Start < parent && c.Num == 4 && c.Type == wire.Bytes
		isAttribute := attributes > 0 && c.Num == attributes && c.Type == wire.Bytes

		switch {
		case isReplacedParent && !allZero(c.Value()):
		case isAttribute && isQuality(c.Value()):
			if validate(s.b, schema.KeyValue, c.Range(), 0).repairs != 0 {
				s.record(RepairUTF8, c.Start)
			}
		default:
			s.field(schema.Messages[id].Field(c.Num), &c)
		}
	}

	if attributes > 0 {
		value := wire.AppendBytes(nil, 1, []byte(QualityInvalidUTF8))
		s.out = wire.AppendBytes(s.out, protowire.Number(attributes), wire.AppendBytes(wire.AppendBytes(nil, 1, []byte(QualityKey)), 2, value))
	}
}

// attributesField returns the field number of an item's attributes.
func attributesField(id schema.MessageID) uint32 {
	for num := range schema.Messages[id].Fields {
		if schema.Messages[id].Fields[num].Name == "attributes" {
			return uint32(num)
		}
	}
	return 0
}

func isQuality(kv []byte) bool {
	key, _ := splitKeyValue(kv)
	return string(key) == QualityKey
}

// toValidUTF8 replaces each run of invalid bytes. It does not copy valid input.
func toValidUTF8(b []byte) []byte {
	if utf8.Valid(b) {
		return b
	}
	return bytes.ToValidUTF8(b, []byte(string(utf8.RuneError)))
}

// edit is a byte range that Sanitized must change: either a field to repair, or a run of adjacent
// fields rejected for the same violation. A rejected field is an item, or a container whose header
// is invalid. Edits are ordered and do not overlap.
type edit struct {
	start, end uint32     // includes the tag
	at         uint32     // offset of the first violation
	items      uint32     // number of rejected items
	source     int32      // an index into sources
	violation  Violation  // 0 for a repair
	itemErr    *ItemError // set if a transcoder found the violation
}

// addEdit records e, merging it with the previous edit if possible.
func (r *Request) addEdit(e edit) wire.Status {
	e.source = int32(len(r.sources)) - 1
	if n := len(r.edits); n > 0 && e.violation != 0 {
		if last := &r.edits[n-1]; last.violation == e.violation && last.source == e.source && last.end == e.start {
			last.end = e.end
			last.items += e.items
			return wire.OK
		}
	}
	if len(r.edits) == MaxViolations {
		return wire.TooManyViolations
	}

	r.edits = append(r.edits, e)
	return wire.OK
}

// Sanitized returns the request with rejected items removed and repairs applied, or r.Bytes itself
// if nothing changes. Repairs at most about double the size. The caller must not modify the result.
func (r *Request) Sanitized() []byte {
	if len(r.edits) == 0 {
		return r.Bytes
	}
	return r.applyEdits().out
}

// applyEdits applies the edits on first use and caches the result.
func (r *Request) applyEdits() *sanitizer {
	if r.sanitizer == nil {
		r.sanitizer = &sanitizer{b: r.Bytes, out: make([]byte, 0, len(r.Bytes))}
		r.sanitizer.container(r.Signal.root(), Range{Len: uint32(len(r.Bytes))}, r.edits)
	}
	return r.sanitizer
}

// container copies the container at rng, applying edits, and returns the remaining edits.
func (s *sanitizer) container(id schema.MessageID, rng Range, edits []edit) []edit {
	c := wire.NewCursor(s.b, rng)
	for c.Next() {
		for len(edits) > 0 && int(edits[0].end) <= c.Start {
			edits = edits[1:]
		}

		switch {
		case len(edits) == 0 || int(edits[0].start) >= c.Pos:
			s.out = append(s.out, s.b[c.Start:c.Pos]...)
		case int(edits[0].start) > c.Start:
			start := s.open(&c)
			edits = s.container(schema.Messages[id].Field(c.Num).Message, c.Range(), edits)
			s.close(start, &c)
		case edits[0].violation == 0:
			s.field(schema.Messages[id].Field(c.Num), &c)
		default:
			c.Pos = int(edits[0].end)
		}
	}
	return edits
}
