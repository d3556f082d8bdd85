package record

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed reports invalid protobuf.
var ErrMalformed = errors.New("malformed protobuf")

// Field is one field of a message.
type Field struct {
	Num  protowire.Number
	Type protowire.Type
	// Start and End are the offsets of the field, including its tag.
	Start, End int
	// Value is the content of a bytes field.
	Value []byte
	// Bits is the raw value of a numeric field.
	Bits uint64
}

// Is reports whether f is the length-delimited field num.
func (f *Field) Is(num protowire.Number) bool { return f.Num == num && f.Type == protowire.BytesType }

// Cursor iterates over the fields of a message.
type Cursor struct {
	Field
	b   []byte
	err error
}

// NewCursor returns a cursor positioned before the first field of b.
func NewCursor(b []byte) Cursor { return Cursor{b: b} }

// Next advances to the next field. It returns false at the end or on an error; see Err.
func (c *Cursor) Next() bool {
	p := c.End
	if p >= len(c.b) || c.err != nil {
		return false
	}
	c.Field = Field{Start: p}
	num, typ, n := protowire.ConsumeTag(c.b[p:])
	if n < 0 {
		return c.fail(n)
	}
	p += n
	switch typ {
	case protowire.BytesType:
		c.Value, n = protowire.ConsumeBytes(c.b[p:])
	case protowire.VarintType:
		c.Bits, n = protowire.ConsumeVarint(c.b[p:])
	case protowire.Fixed64Type:
		c.Bits, n = protowire.ConsumeFixed64(c.b[p:])
	case protowire.Fixed32Type:
		var v uint32
		v, n = protowire.ConsumeFixed32(c.b[p:])
		c.Bits = uint64(v)
	default:
		n = protowire.ConsumeFieldValue(num, typ, c.b[p:])
	}
	if n < 0 {
		return c.fail(n)
	}
	c.Num, c.Type, c.End = num, typ, p+n
	return true
}

func (c *Cursor) fail(n int) bool {
	c.err = fmt.Errorf("%w: byte %d: %w", ErrMalformed, c.Start, protowire.ParseError(n))
	return false
}

// Err returns the error that stopped Next, if any.
func (c *Cursor) Err() error { return c.err }

// Raw returns the encoded field, including its tag.
func (c *Cursor) Raw() []byte { return c.b[c.Start:c.End:c.End] }

// Splice is a copy-on-write editor for Message. Fields must be edited in order.
type Splice struct {
	Message []byte
	out     []byte
	done    int // bytes of Message consumed
	touched bool
}

// Replace replaces f with a length-delimited field containing value.
func (s *Splice) Replace(f *Field, value []byte) {
	s.Remove(f)
	s.out = AppendBytes(s.out, f.Num, value)
}

// Remove removes f.
func (s *Splice) Remove(f *Field) {
	if !s.touched {
		s.touched, s.out = true, make([]byte, 0, len(s.Message)+16)
	}
	s.out = append(s.out, s.Message[s.done:f.Start]...)
	s.done = f.End
}

// End returns the edited copy, to which the caller may append fields. No edits may follow.
func (s *Splice) End() []byte {
	if !s.touched {
		s.out = make([]byte, 0, len(s.Message)+64)
	}
	s.out = append(s.out, s.Message[s.done:]...)
	s.done, s.touched = len(s.Message), true
	return s.out
}

// Result returns the message and reports whether it was edited.
func (s *Splice) Result() ([]byte, bool) {
	if !s.touched {
		return s.Message, false
	}
	return s.End(), true
}

// AppendBytes appends a bytes field.
func AppendBytes(dst []byte, num protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, num, protowire.BytesType), value)
}

// sizeBytes returns the encoded size of a field with n bytes of content.
func sizeBytes(num protowire.Number, n int) int {
	return protowire.SizeTag(num) + protowire.SizeBytes(n)
}
