package otlp

import (
	"encoding/binary"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// The fast path validates a typically encoded item in one pass without the schema, about three
// times faster than validate. A true result means valid; false means that validate must decide.
// Fuzz tests compare the two.

// times holds the start and end of an item in Unix nanoseconds, or 0 if unset.
type times struct{ start, end uint64 }

func (t times) invalid() bool { return t.end < t.start || t.end == 0 }

// fastSpan validates a Span and returns its timestamps.
func fastSpan(b []byte) (t times, ok bool) {
	elements, ids := 0, 0
	for p := 0; p < len(b); {
		tag := b[p]
		p++
		switch {
		case tag&7 == wire.Bytes:
			n, at := wire.ShortLength(b, p)
			if n > len(b)-at {
				return t, false
			}

			v := b[at : at+n]
			p = at + n

			switch tag {
			case 9<<3 | wire.Bytes: // attributes
				if elements++; !fastKeyValue(v) && !validKeyValue(v) {
					return t, false
				}
			case 1<<3 | wire.Bytes: // trace_id
				if len(v) != 16 || binary.LittleEndian.Uint64(v)|binary.LittleEndian.Uint64(v[8:]) == 0 {
					return t, false
				}

				ids |= 1
			case 2<<3 | wire.Bytes, 4<<3 | wire.Bytes: // span_id, parent_span_id
				if len(v) != 8 || binary.LittleEndian.Uint64(v) == 0 {
					return t, false
				}

				ids |= int(tag) >> 3 & 2
			case 3<<3 | wire.Bytes, 5<<3 | wire.Bytes: // trace_state, name
				if !isASCII(v) {
					return t, false
				}
			case 11<<3 | wire.Bytes: // events
				if elements++; !fastEvent(v) {
					return t, false
				}
			case 15<<3 | wire.Bytes: // status
				if !fastStatus(v) {
					return t, false
				}
			default:
				return t, false
			}
		case tag == 7<<3|wire.Fixed64 && len(b)-p >= 8:
			t.start = binary.LittleEndian.Uint64(b[p:])
			p += 8
		case tag == 8<<3|wire.Fixed64 && len(b)-p >= 8:
			t.end = binary.LittleEndian.Uint64(b[p:])
			p += 8
		case isSmallSpanField(tag) && p < len(b) && b[p] < 0x80:
			p++
		case tag == 0x85 && len(b)-p >= 5 && b[p] == 1: // flags, whose tag takes two bytes
			p += 5
		default:
			return t, false
		}
	}

	return t, ids == 3 && elements <= MaxElements
}

// isSmallSpanField reports whether tag is that of kind or dropped_attributes_count, whose values
// usually take one byte.
func isSmallSpanField(tag byte) bool { return tag == 6<<3 || tag == 10<<3 }

// fastNumberPoint validates a NumberDataPoint without exemplars and returns its timestamps.
func fastNumberPoint(b []byte) (t times, ok bool) {
	elements := 0
	for len(b) > 0 {
		switch tag := b[0]; {
		case tag == 7<<3|wire.Bytes: // attributes
			n, at := wire.ShortLength(b, 1)
			if elements++; n > len(b)-at || !fastKeyValue(b[at:at+n]) {
				return t, false
			}

			b = b[at+n:]
		case len(b) < 9:
			return t, false
		case tag == 2<<3|wire.Fixed64:
			t.start, b = binary.LittleEndian.Uint64(b[1:]), b[9:]
		case tag == 3<<3|wire.Fixed64:
			t.end, b = binary.LittleEndian.Uint64(b[1:]), b[9:]
		case tag == 4<<3|wire.Fixed64 || tag == 6<<3|wire.Fixed64: // as_double, as_int
			b = b[9:]
		default:
			return t, false
		}
	}
	return t, elements <= MaxElements
}

// fastEvent validates a span event.
func fastEvent(b []byte) bool {
	elements := 0
	for p := 0; p < len(b); {
		tag := b[p]
		p++
		if tag == 1<<3|wire.Fixed64 && len(b)-p >= 8 { // time_unix_nano
			p += 8
			continue
		}

		n, at := wire.ShortLength(b, p)
		if n > len(b)-at {
			return false
		}

		v := b[at : at+n]
		p = at + n

		switch tag {
		case 2<<3 | wire.Bytes: // name
			if !isASCII(v) {
				return false
			}
		case 3<<3 | wire.Bytes: // attributes
			if elements++; !fastKeyValue(v) && !validKeyValue(v) {
				return false
			}
		default:
			return false
		}
	}
	return elements <= MaxElements
}

// fastStatus validates a Status.
func fastStatus(b []byte) bool {
	if n := len(b); n >= 2 && b[n-2] == 3<<3 && b[n-1] < 0x80 { // code follows message
		b = b[:n-2]
	}

	if len(b) == 0 {
		return true
	}
	if len(b) < 2 || len(b) >= 0x82 {
		return false
	}

	isMessage := b[0] == 2<<3|wire.Bytes && int(b[1]) == len(b)-2
	return isMessage && isASCII(b[2:])
}

// validKeyValue validates any KeyValue against the schema.
func validKeyValue(b []byte) bool {
	return validate(b, schema.KeyValue, Range{Len: uint32(len(b))}, 0) == validation{}
}

// fastKeyValue validates a KeyValue with a string, number or bool value.
func fastKeyValue(b []byte) bool {
	if len(b) < 6 || b[0] != 1<<3|wire.Bytes || b[1] >= 0x80 {
		return false
	}

	v := 2 + int(b[1]) // where the value begins
	if len(b) < v+4 || b[v] != 2<<3|wire.Bytes {
		return false
	}

	n, at := wire.ShortLength(b, v+1)
	if n != len(b)-at || n < 2 {
		return false
	}

	switch b[at] {
	case uint8(ValueString)<<3 | wire.Bytes:
		text, from := wire.ShortLength(b, at+1)
		if n < 0x80 { // the tags and lengths are ASCII too, so check everything at once
			return text == len(b)-from && isASCII(b)
		}
		return text == len(b)-from && isASCII(b[2:v]) && isASCII(b[from:])
	case uint8(ValueInt) << 3:
		return isShortVarint(b[at+1:]) && isASCII(b[2:v])
	case uint8(ValueBool) << 3:
		return n == 2 && b[at+1] < 0x80 && isASCII(b[2:v])
	case uint8(ValueDouble)<<3 | wire.Fixed64:
		return n == 9 && isASCII(b[2:v])
	}
	return false
}

// isShortVarint reports whether b is exactly one varint of at most nine bytes. A tenth byte would
// need an overflow check.
func isShortVarint(b []byte) bool {
	if len(b) == 0 || len(b) > 9 || b[len(b)-1] >= 0x80 {
		return false
	}

	for _, x := range b[:len(b)-1] {
		if x < 0x80 {
			return false
		}
	}
	return true
}

// isASCII reports whether b is ASCII. It reads eight bytes at a time; the last two reads may
// overlap.
func isASCII(b []byte) bool {
	const high = 0x8080808080808080
	if len(b) < 8 {
		or := uint8(0)
		for _, x := range b {
			or |= x
		}
		return or < 0x80
	}

	or := binary.LittleEndian.Uint64(b[len(b)-8:])
	for ; len(b) >= 8; b = b[8:] {
		or |= binary.LittleEndian.Uint64(b)
	}
	return or&high == 0
}
