package otlp

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// MessageType identifies an OTLP message type. The zero value is unknown.
type MessageType struct{ id schema.MessageID }

// MessageTypeAt returns the type of the message at a range of r.Bytes, such as Rejection.Item.
func (r *Request) MessageTypeAt(at Range) MessageType {
	id, c := r.Signal.root(), wire.Cursor{Buf: r.Bytes, End: len(r.Bytes)}
	for c.Next() {
		f := schema.Messages[id].Field(c.Num)
		containsRange := c.Off <= int(at.Off) && int(at.Off+at.Len) <= c.Pos
		if !f.IsMessage(c.Type) || !containsRange {
			continue
		}

		if c.Range() == at {
			return MessageType{f.Message}
		}

		id, c = f.Message, wire.NewCursor(r.Bytes, c.Range())
	}

	return MessageType{}
}

// AppendItemJSON appends the message b as OTLP/JSON for display. Output longer than limit bytes is
// truncated at a rune boundary and ends in "…". Malformed input is rendered as far as possible.
func AppendItemJSON(dst []byte, m MessageType, b []byte, limit int) []byte {
	start := len(dst)
	w := jsonEncoder{out: dst, b: b, limit: start + limit}
	w.message(m.id, Range{Len: uint32(len(b))}, 0)
	const end = "…"
	switch {
	case len(w.out) <= w.limit:
		return w.out
	case limit < len(end):
		return w.out[:start]
	}

	at := w.limit - len(end)
	for at > start && !utf8.RuneStart(w.out[at]) {
		at--
	}
	return append(w.out[:at], end...)
}

// AppendJSON appends an export request as OTLP/JSON, with lowerCamelCase keys, hex IDs, quoted
// 64-bit integers and numeric enums. It omits unknown fields and replaces invalid UTF-8 with
// U+FFFD; otherwise Transcode reverses it. It fails on excessive nesting, and with a
// *MalformedError on invalid protobuf.
func AppendJSON(dst []byte, s Signal, b []byte) ([]byte, error) {
	if len(b) > math.MaxInt32 {
		return nil, malformed(b, s.root(), 0, wire.TooLarge)
	}

	w := jsonEncoder{out: dst, b: b, limit: math.MaxInt}
	w.message(s.root(), Range{Len: uint32(len(b))}, 0)

	switch {
	case w.status != wire.OK:
		return nil, malformed(b, s.root(), w.at, w.status)
	case w.tooDeep:
		return nil, fmt.Errorf("%s: values nested deeper than %d at byte %d", pathTo(wire.Cursor{Buf: b, End: len(b)}, s.root(), 0, w.at), MaxDepth, w.at)
	}
	return w.out, nil
}

// jsonEncoder converts protobuf to JSON. It skips malformed input and records the first error.
type jsonEncoder struct {
	out     []byte
	b       []byte // input
	limit   int    // soft limit on len(out)
	status  wire.Status
	tooDeep bool
	at      int // offset of the first error
}

func (e *jsonEncoder) full() bool { return len(e.out) > e.limit }

// clip truncates b to the remaining output limit plus one rune.
func (e *jsonEncoder) clip(b []byte) []byte {
	return b[:min(len(b), max(e.limit-len(e.out), 0)+utf8.UTFMax)]
}

// fieldIndex records which fields of a message are present.
type fieldIndex struct {
	set   uint32
	first [schema.MaxFields]int // offset of the first effective occurrence
	last  [schema.MaxFields]int
}

// indexFields locates the fields of the message at rng. The last member of a oneof wins.
func (e *jsonEncoder) indexFields(id schema.MessageID, rng Range) (p fieldIndex) {
	m, c := &schema.Messages[id], wire.NewCursor(e.b, rng)
	for c.Next() {
		f := m.Field(c.Num)
		if f == nil || !f.Accepts(c.Type) {
			continue
		}
		if choice := id.Oneof(); choice&(1<<c.Num) != 0 {
			p.set &^= choice &^ (1 << c.Num)
		}
		if p.set&(1<<c.Num) == 0 {
			p.first[c.Num] = c.Start
		}

		p.set, p.last[c.Num] = p.set|1<<c.Num, c.Start
	}
	e.setError(c.Start, c.Status)
	return p
}

func (e *jsonEncoder) setError(at int, status wire.Status) {
	if e.status == wire.OK && !e.tooDeep && status != wire.OK {
		e.at, e.status = at, status
	}
}

// message writes the message at rng. depth is the number of enclosing AnyValues.
func (e *jsonEncoder) message(id schema.MessageID, rng Range, depth int) {
	if id == schema.AnyValue {
		if depth++; depth > MaxDepth {
			if e.status == wire.OK && !e.tooDeep {
				e.at, e.tooDeep = int(rng.Off), true
			}

			e.out = append(e.out, "null"...)
			return
		}
	}

	p := e.indexFields(id, rng)
	e.out = append(e.out, '{')
	for num := range schema.Messages[id].Fields {
		if p.set&(1<<num) == 0 || e.full() {
			continue
		}

		f := &schema.Messages[id].Fields[num]
		e.out = appendJSONName(appendComma(e.out, '{'), f.Name)
		c := wire.Cursor{Buf: e.b, Pos: p.first[num], End: int(rng.Off + rng.Len)}
		switch {
		case f.Repeated:
			e.list(f, uint32(num), c, depth)
		case f.Kind == schema.KindMessage && p.first[num] != p.last[num]:
			e.merged(f, uint32(num), c, depth)
		default:
			c.Pos = p.last[num]
			c.Next()
			e.value(f, &c, depth)
		}
	}

	e.out = append(e.out, '}')
}

// list writes the repeated field num, starting at c.
func (e *jsonEncoder) list(f *schema.Field, num uint32, c wire.Cursor, depth int) {
	e.out = append(e.out, '[')
	for !e.full() && c.Next() {
		switch {
		case c.Num != num || !f.Accepts(c.Type):
		case c.Type == f.Kind.WireType():
			e.out = appendComma(e.out, '[')
			e.value(f, &c, depth)
		default:
			e.packed(f, &c)
		}
	}

	e.out = append(e.out, ']')
}

// merged writes a message field that occurs more than once, merged as in protobuf.
func (e *jsonEncoder) merged(f *schema.Field, num uint32, c wire.Cursor, depth int) {
	var all []byte
	first := c.Pos
	for c.Next() {
		if c.Num == num && c.Type == wire.Bytes {
			all = append(all, c.Value()...)
		}
	}

	part := jsonEncoder{out: e.out, b: all, limit: e.limit}
	part.message(f.Message, Range{Len: uint32(len(all))}, depth)
	e.out = part.out
	e.setError(first, part.status)
	if part.tooDeep && e.status == wire.OK && !e.tooDeep {
		e.at, e.tooDeep = first, true
	}
}

// value writes the value at c.
func (e *jsonEncoder) value(f *schema.Field, c *wire.Cursor, depth int) {
	switch f.Kind {
	case schema.KindMessage:
		e.message(f.Message, c.Range(), depth)
	case schema.KindString:
		e.out = appendJSONString(e.out, e.clip(c.Value()))
	case schema.KindID:
		e.out = append(hex.AppendEncode(append(e.out, '"'), e.clip(c.Value())), '"')
	case schema.KindBytes:
		e.out = append(base64.StdEncoding.AppendEncode(append(e.out, '"'), e.clip(c.Value())), '"')
	default:
		e.out = appendJSONNumber(e.out, f.Kind, c.Val)
	}
}

// packed writes the numbers of a packed list.
func (e *jsonEncoder) packed(f *schema.Field, c *wire.Cursor) {
	for b := c.Value(); len(b) > 0 && !e.full(); {
		v, n := consumeNumber(b, f.Kind.WireType())
		if n < 0 {
			e.setError(c.Start, wire.BadPacked)
			return
		}

		e.out = appendJSONNumber(appendComma(e.out, '['), f.Kind, v)
		b = b[n:]
	}
}

// appendJSONNumber writes the bits of a varint or fixed field.
func appendJSONNumber(dst []byte, k schema.Kind, v uint64) []byte {
	switch k {
	case schema.KindBool:
		return strconv.AppendBool(dst, v != 0)
	case schema.KindEnum, schema.KindInt32:
		return strconv.AppendInt(dst, int64(int32(v)), 10)
	case schema.KindSint32:
		return strconv.AppendInt(dst, protowire.DecodeZigZag(v&math.MaxUint32), 10)
	case schema.KindUint32, schema.KindFixed32:
		return strconv.AppendUint(dst, v&math.MaxUint32, 10)
	case schema.KindInt64, schema.KindSfixed64:
		return append(strconv.AppendInt(append(dst, '"'), int64(v), 10), '"')
	case schema.KindUint64, schema.KindFixed64:
		return append(strconv.AppendUint(append(dst, '"'), v, 10), '"')
	}

	switch x := math.Float64frombits(v); {
	case math.IsNaN(x):
		return append(dst, `"NaN"`...)
	case math.IsInf(x, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(x, -1):
		return append(dst, `"-Infinity"`...)
	default:
		return strconv.AppendFloat(dst, x, 'g', -1, 64)
	}
}

// appendJSONName writes the name of a field as a key.
func appendJSONName(dst []byte, name string) []byte {
	dst = append(dst, '"')
	for i := 0; i < len(name); i++ {
		c := name[i]
		if c == '_' {
			i++
			c = name[i] - 'a' + 'A'
		}

		dst = append(dst, c)
	}
	return append(dst, `":`...)
}

// appendJSONString appends s as a JSON string with minimal escaping.
func appendJSONString(dst, s []byte) []byte {
	dst = append(dst, '"')
	for len(s) > 0 {
		r, n := utf8.DecodeRune(s)
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case r == '\t':
			dst = append(dst, `\t`...)
		case r < ' ':
			dst = hex.AppendEncode(append(dst, `\u00`...), s[:1])
		default:
			dst = utf8.AppendRune(dst, r)
		}

		s = s[n:]
	}
	return append(dst, '"')
}
