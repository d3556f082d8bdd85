package otlp

import (
	"encoding/base64"
	"iter"
	"math"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Value is a view of an AnyValue. The zero Value is the empty one.
type Value struct{ raw []byte }

// ValueOf returns a view of an encoded AnyValue.
func ValueOf(b []byte) Value { return Value{b} }

// Encoded returns the AnyValue without copying. It is the inverse of ValueOf.
func (v Value) Encoded() []byte { return v.raw }

// ValueKind is the type of a Value. Its values are the field numbers in AnyValue.
type ValueKind uint8

// The kinds of Value.
const (
	ValueEmpty  ValueKind = 0
	ValueString ValueKind = 1
	ValueBool   ValueKind = 2
	ValueInt    ValueKind = 3
	ValueDouble ValueKind = 4
	ValueArray  ValueKind = 5
	ValueMap    ValueKind = 6
	ValueBytes  ValueKind = 7
)

// decode returns the oneof member that is set. As in protobuf, the last one wins.
func (v Value) decode() (k ValueKind, bits uint64, b []byte) {
	// Fast path: a single short string or integer.
	if r := v.raw; startsWithShortField(r) && int(r[1]) == len(r)-2 {
		return ValueString, 0, r[2:]
	}

	if r := v.raw; len(r) > 1 && r[0] == uint8(ValueInt)<<3 {
		if n, end := wire.Uvarint(r, 1); end == len(r) {
			return ValueInt, n, nil
		}
	}

	c := wire.Cursor{Buf: v.raw, End: len(v.raw)}
	for c.Next() {
		f := schema.Messages[schema.AnyValue].Field(c.Num)
		if f == nil || c.Num > uint32(ValueBytes) || f.Kind.WireType() != c.Type {
			continue
		}

		k, bits, b = ValueKind(c.Num), c.Val, nil
		if c.Type == wire.Bytes {
			b = c.Value()
		}
	}

	return k, bits, b
}

// startsWithShortField reports whether b starts with field 1 and a length of one byte. That field
// is the string of an AnyValue or the key of a KeyValue.
func startsWithShortField(b []byte) bool {
	return len(b) > 1 && b[0] == 1<<3|wire.Bytes && b[1] < 0x80
}

// Kind returns the type of v.
func (v Value) Kind() ValueKind {
	k, _, _ := v.decode()
	return k
}

// Bytes returns the content without copying and reports whether v is a string or bytes.
func (v Value) Bytes() ([]byte, bool) {
	k, _, b := v.decode()
	return b, k == ValueString || k == ValueBytes
}

// StringBytes returns the content without copying and reports whether v is a string.
func (v Value) StringBytes() ([]byte, bool) {
	k, _, b := v.decode()
	return b, k == ValueString
}

// Int returns the value and reports whether v is an integer.
func (v Value) Int() (int64, bool) {
	k, bits, _ := v.decode()
	return int64(bits), k == ValueInt
}

// Float returns the value and reports whether v is a double or an integer.
func (v Value) Float() (float64, bool) {
	switch k, bits, _ := v.decode(); k {
	case ValueDouble:
		return math.Float64frombits(bits), true
	case ValueInt:
		return float64(int64(bits)), true
	}
	return 0, false
}

// Bool returns the value and reports whether v is a bool.
func (v Value) Bool() (value, ok bool) {
	k, bits, _ := v.decode()
	return bits != 0, k == ValueBool
}

// Text formats v as a new string: numbers in their shortest form, bytes as base64, arrays and maps
// as JSON, and the empty value as "".
func (v Value) Text() string {
	var buf [64]byte // avoids a second allocation for short values
	return string(v.AppendText(buf[:0]))
}

// AppendText appends the result of Text to dst.
func (v Value) AppendText(dst []byte) []byte {
	k, bits, b := v.decode()
	switch k {
	case ValueEmpty:
		return dst
	case ValueString:
		return append(dst, b...)
	case ValueBytes:
		return base64.StdEncoding.AppendEncode(dst, b)
	case ValueDouble:
		return strconv.AppendFloat(dst, math.Float64frombits(bits), 'g', -1, 64)
	}
	return v.appendJSON(dst, 0)
}

// Literals returns byte sequences for prefiltering encoded data: a Value whose Text is text
// contains at least one of them. It returns nil if the value could be empty, a number, a bool, an
// array or a map.
func Literals(text string) [][]byte {
	if text == "" {
		return nil
	}

	_, err := strconv.ParseFloat(text, 64)
	isNumber := err == nil
	isBool := text == "true" || text == "false"
	isCollection := text[0] == '[' || text[0] == '{'
	if isNumber || isBool || isCollection {
		return nil
	}

	forms := [][]byte{[]byte(text)}
	if b, err := base64.StdEncoding.DecodeString(text); err == nil {
		forms = append(forms, b)
	}

	return forms
}

// appendJSON appends v as plain JSON. NaN and infinities become strings.
func (v Value) appendJSON(dst []byte, depth int) []byte {
	if depth > MaxDepth {
		return append(dst, "null"...)
	}

	k, bits, b := v.decode()
	switch k {
	case ValueString:
		return appendJSONString(dst, b)
	case ValueBool:
		return strconv.AppendBool(dst, bits != 0)
	case ValueInt:
		return strconv.AppendInt(dst, int64(bits), 10)
	case ValueDouble:
		f := math.Float64frombits(bits)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return strconv.AppendQuote(dst, strconv.FormatFloat(f, 'g', -1, 64))
		}
		return strconv.AppendFloat(dst, f, 'g', -1, 64)
	case ValueBytes:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), b), '"')
	case ValueArray:
		dst = append(dst, '[')
		for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
			if c.Num == 1 && c.Type == wire.Bytes {
				dst = Value{c.Value()}.appendJSON(appendComma(dst, '['), depth+1)
			}
		}
		return append(dst, ']')
	case ValueMap:
		dst = append(dst, '{')
		for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
			if c.Num == 1 && c.Type == wire.Bytes {
				key, value := splitKeyValue(c.Value())
				dst = append(appendJSONString(appendComma(dst, '{'), key), ':')
				dst = value.appendJSON(dst, depth+1)
			}
		}
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

// appendComma appends a separator unless dst ends with the opening delimiter.
func appendComma(dst []byte, open byte) []byte {
	if dst[len(dst)-1] == open {
		return dst
	}
	return append(dst, ',')
}

func splitKeyValue(b []byte) (key []byte, v Value) {
	// Fast path: one key followed by one value.
	if len(b) > 2 && b[0] == 1<<3|wire.Bytes && b[1] < 0x80 {
		if end := 2 + int(b[1]); end < len(b) && b[end] == 2<<3|wire.Bytes {
			if size, at := wire.ShortLength(b, end+1); size == len(b)-at {
				return b[2:end], Value{b[at:]}
			}
		}
	}

	for c := (wire.Cursor{Buf: b, End: len(b)}); c.Next(); {
		switch {
		case c.Num == 1 && c.Type == wire.Bytes:
			key = c.Value()
		case c.Num == 2 && c.Type == wire.Bytes:
			v = Value{c.Value()}
		}
	}
	return key, v
}

// findAttr returns the first attribute with the given key in field num of the message at r.
func findAttr(b []byte, r Range, num uint32, key string) (Value, bool) {
	c := wire.NewCursor(b, r)
	for c.Next() {
		if c.Num != num || c.Type != wire.Bytes {
			continue
		}

		kv := c.Value()
		// The key normally comes first, so its length rules out most attributes.
		if startsWithShortField(kv) && int(kv[1]) != len(key) {
			continue
		}

		if k, v := splitKeyValue(kv); string(k) == key {
			return v, true
		}
	}

	return Value{}, false
}

// attrs yields the attributes in field num of the message at r.
func attrs(b []byte, r Range, num uint32) iter.Seq2[[]byte, Value] {
	return func(yield func([]byte, Value) bool) {
		for c := wire.NewCursor(b, r); ; {
			if k, v, ok := nextAttr(&c, num); !ok || !yield(k, v) {
				return
			}
		}
	}
}

// nextAttr advances c past the next attribute in field num. It only maintains the position of c.
func nextAttr(c *wire.Cursor, num uint32) (key []byte, v Value, ok bool) {
	// Fast path: a short attribute, with one key followed by one value, is next.
	b := c.Buf[c.Pos:c.End]
	isAttribute := len(b) > 4 && num < 16 && uint32(b[0]) == num<<3|wire.Bytes
	if isAttribute && b[2] == 1<<3|wire.Bytes {
		end, keyEnd := 2+int(b[1]), 4+int(b[3])
		inBounds := b[1] < 0x80 && end <= len(b) && keyEnd+2 <= end
		if inBounds && b[keyEnd] == 2<<3|wire.Bytes && keyEnd+2+int(b[keyEnd+1]) == end {
			c.Pos += end
			return b[4:keyEnd], Value{b[keyEnd+2 : end]}, true
		}
	}

	for c.Next() {
		if c.Num == num && c.Type == wire.Bytes {
			key, v = splitKeyValue(c.Value())
			return key, v, true
		}
	}

	return nil, Value{}, false
}
