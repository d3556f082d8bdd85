package otlp

import (
	"math/bits"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// validation is the result of validate. The zero value means valid.
type validation struct {
	// at is the offset of the violation or wire error, or -1 if it concerns the entire message.
	at        int
	violation Violation
	status    wire.Status
	repairs   repairSet // repairable problems

	times       times  // set for a valid item
	fallbackEnd uint64 // used if times.end is 0
}

// timestamps returns the start and end of a valid item.
func (v *validation) timestamps() times {
	t := v.times
	if t.end == 0 {
		t.end = v.fallbackEnd
	}
	return t
}

// validateItem is like validate but also checks histogram buckets.
func validateItem(b []byte, id schema.MessageID, rng Range) validation {
	if id == schema.NumberPoint {
		if t, ok := fastNumberPoint(b[rng.Off : rng.Off+rng.Len]); ok {
			return validation{times: t}
		}
	}

	result := validate(b, id, rng, 0)
	isValid := result.violation == 0 && result.status == wire.OK
	hasBuckets := id == schema.HistogramPoint || id == schema.ExponentialPoint
	if isValid && hasBuckets {
		if _, text := sumBuckets(b, id, rng).mismatch(); text != "" {
			result.fail(ViolationBuckets, -1)
		}
	}

	return result
}

// validate checks a message recursively and stops at the first violation. depth is the number of
// enclosing AnyValues.
func validate(b []byte, id schema.MessageID, rng Range, depth int) (found validation) {
	found.message(b, id, rng, depth)
	return found
}

// message validates the message at rng and reports whether it is valid.
func (v *validation) message(b []byte, id schema.MessageID, rng Range, depth int) bool {
	if id == schema.AnyValue {
		if depth++; depth > MaxDepth {
			return v.fail(ViolationDepth, -1)
		}
	}

	m := &schema.Messages[id]
	elements, seen := 0, uint32(0)
	c := wire.NewCursor(b, rng)
	for c.Next() {
		f := m.Field(c.Num)
		if f == nil {
			continue
		}
		if c.Type != f.Kind.WireType() {
			if f.Repeated && c.Type == wire.Bytes && !validPacked(c.Value(), f.Kind.WireType()) {
				return v.failMalformed(wire.BadPacked, c.Start)
			}
			continue
		}

		seen |= 1 << c.Num
		if f.Repeated {
			if elements++; elements > MaxElements {
				return v.fail(ViolationCount, c.Start)
			}
		}

		switch f.Kind {
		case schema.KindMessage:
			if f.Message == schema.KeyValue && depth < MaxDepth && fastKeyValue(c.Value()) {
				continue
			}
			if !v.nested(b, f.Message, &c, depth) {
				return false
			}
		case schema.KindString:
			if !utf8.Valid(c.Value()) {
				v.repairs |= 1 << RepairUTF8
			}
		case schema.KindFixed64:
			v.time(m, &c)
		case schema.KindID:
			if f.Size != 0 && !validID(f, c.Value()) {
				return v.fail(idViolation(f), c.Start)
			}
			if isZeroParent(f, c.Value()) {
				v.repairs |= 1 << RepairParentID
			}
		}
	}
	if c.Status != wire.OK {
		return v.failMalformed(c.Status, c.Start)
	}
	if missing := m.Required &^ seen; missing != 0 {
		return v.fail(idViolation(&m.Fields[bits.TrailingZeros32(missing)]), -1)
	}
	if m.Role == schema.RoleItem && elements == MaxElements && v.repairs.has(RepairUTF8) { // no room for QualityKey
		return v.fail(ViolationCount, -1)
	}
	return true
}

// nested validates the submessage at c.
func (v *validation) nested(b []byte, id schema.MessageID, c *wire.Cursor, depth int) bool {
	before := v.repairs
	if !v.message(b, id, c.Range(), depth) {
		if v.at < 0 && depth == 0 {
			v.at = c.Start // attribute excessive nesting to the outermost value
		}
		return false
	}
	if id == schema.SpanLink && !validLink(c.Value()) {
		v.repairs = before | 1<<RepairLink
	}
	return true
}

// time records the field at c if it is one of the item's timestamps.
func (v *validation) time(m *schema.Message, c *wire.Cursor) {
	switch c.Num {
	case m.Times.Start:
		v.times.start = c.Val
	case m.Times.End:
		v.times.end = c.Val
	case m.Times.Fallback:
		v.fallbackEnd = c.Val
	}
}

func (v *validation) fail(f Violation, at int) bool {
	v.violation, v.at = f, at
	return false
}

func (v *validation) failMalformed(status wire.Status, at int) bool {
	v.status, v.at = status, at
	return false
}

// validID reports whether b is a valid value of the ID field f.
func validID(f *schema.Field, b []byte) bool {
	if f.ZeroOK && len(b) == 0 {
		return true
	}
	return len(b) == int(f.Size) && (f.ZeroOK || !allZero(b))
}

// isZeroParent reports whether b is an all-zero parent span ID.
func isZeroParent(f *schema.Field, b []byte) bool {
	return f.IDType == schema.ParentID && len(b) > 0 && allZero(b)
}

// validLink reports whether a link has valid trace and span IDs. The last occurrence of each wins.
func validLink(link []byte) bool {
	var trace, span bool
	for c := (wire.Cursor{Buf: link, End: len(link)}); c.Next(); {
		switch {
		case c.Type != wire.Bytes:
		case c.Num == 1:
			trace = c.Pos-c.Off == 16 && !allZero(c.Value())
		case c.Num == 2:
			span = c.Pos-c.Off == 8 && !allZero(c.Value())
		}
	}
	return trace && span
}

func allZero(b []byte) bool {
	for _, x := range b {
		if x != 0 {
			return false
		}
	}
	return true
}

// validPacked reports whether b is a well-formed packed list of the given wire type.
func validPacked(b []byte, wireType uint8) bool {
	switch wireType {
	case wire.Fixed64:
		return len(b)%8 == 0
	case wire.Fixed32:
		return len(b)%4 == 0
	case wire.Varint:
		for p := 0; p < len(b); {
			if _, p = wire.Uvarint(b, p); p < 0 {
				return false
			}
		}
	}
	return true
}
