// Package wire reads and writes the protobuf wire format in place, without allocating.
package wire

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Range is the Len bytes at offset Off of a buffer.
type Range struct{ Off, Len uint32 }

// Protobuf wire types.
const (
	Varint  = 0
	Fixed64 = 1
	Bytes   = 2
	Group   = 3
	Fixed32 = 5
)

// Status is the result of decoding. Unlike an error, it never allocates.
type Status uint8

// Decoding results. String describes each of them.
const (
	OK Status = iota
	BadVarint
	BadTag
	BadWireType
	Truncated
	BadGroup
	DuplicateField
	MultipleDataTypes
	TooLarge
	BadPacked
	TooManyViolations
	TooManySources
)

// String describes the status for an error message.
func (s Status) String() string {
	switch s {
	case BadVarint:
		return "truncated or overlong varint"
	case BadTag:
		return "field number must be between 1 and 536870911"
	case BadWireType:
		return "invalid wire type"
	case Truncated:
		return "length runs past the end of the message"
	case BadGroup:
		return "unterminated group"
	case DuplicateField:
		return "field given twice"
	case MultipleDataTypes:
		return "metric has multiple data types"
	case BadPacked:
		return "truncated packed field"
	case TooManyViolations:
		return "more than 65536 invalid items"
	case TooManySources:
		return "more than 65536 resources"
	case TooLarge:
		return "more than 2147483647 bytes"
	}
	return "ok"
}

// Cursor iterates over the fields of the message in Buf[Pos:End]. All offsets are relative to Buf,
// including those in nested messages.
type Cursor struct {
	Buf      []byte
	Pos, End int
	Start    int    // offset of the field's tag
	Off      int    // offset of the value, after any length prefix
	Num      uint32 // field number
	Val      uint64 // value of a varint or fixed field
	Type     uint8  // wire type
	Status   Status // set if Next stopped on an error
}

// NewCursor returns a cursor over the message at r.
func NewCursor(b []byte, r Range) Cursor {
	return Cursor{Buf: b, Pos: int(r.Off), End: int(r.Off + r.Len)}
}

// Range returns the location of a length-delimited value.
func (c *Cursor) Range() Range { return Range{uint32(c.Off), uint32(c.Pos - c.Off)} }

// Value returns the content of a length-delimited value.
func (c *Cursor) Value() []byte { return c.Buf[c.Off:c.Pos] }

// Next advances to the next field. It returns false at the end of the message or on an error.
func (c *Cursor) Next() bool {
	b, p := c.Buf[:c.End], c.Pos
	if p >= len(b) {
		return false
	}

	c.Start = p
	// Fast path: short length-delimited fields and timestamps.
	switch tag := b[p]; {
	case tag < 1<<3 || tag >= 0x80:
	case tag&7 == Bytes && len(b)-p >= 2 && int(b[p+1]) < min(len(b)-p-1, 0x80):
		c.Num, c.Type, c.Off, c.Pos = uint32(tag>>3), Bytes, p+2, p+2+int(b[p+1])
		return true
	case tag&7 == Fixed64 && len(b)-p >= 9:
		c.Num, c.Type, c.Off, c.Pos, c.Val = uint32(tag>>3), Fixed64, p+1, p+9, binary.LittleEndian.Uint64(b[p+1:])
		return true
	}
	return c.nextSlow(b, p)
}

// SkipRun skips the following length-delimited fields that have the current tag and returns their
// number. It speeds up attributes, which are consecutive and make up half of a typical item.
func (c *Cursor) SkipRun() (n uint32) {
	b, p, tag := c.Buf[:c.End], c.Pos, c.Buf[c.Start]
	for p < len(b) && b[p] == tag && tag < 0x80 {
		size, at := ShortLength(b, p+1)
		if size > len(b)-at {
			break
		}

		p = at + size
		n++
	}

	c.Pos = p
	return n
}

func (c *Cursor) nextSlow(b []byte, p int) bool {
	end := len(b)
	c.Num = 0
	tag := uint64(b[p])
	if tag < 0x80 {
		p++
	} else if tag, p = Uvarint(b, p); p < 0 {
		return c.fail(BadVarint)
	}
	if tag>>3 == 0 || tag>>3 > uint64(protowire.MaxValidNumber) {
		return c.fail(BadTag)
	}

	c.Num, c.Type = uint32(tag>>3), uint8(tag&7)
	switch c.Type {
	case Bytes:
		if p >= end {
			return c.fail(BadVarint)
		}

		n := uint64(b[p])
		if n < 0x80 {
			p++
		} else if n, p = Uvarint(b, p); p < 0 {
			return c.fail(BadVarint)
		}
		if n > uint64(end-p) {
			return c.fail(Truncated)
		}

		c.Off, c.Pos = p, p+int(n)
	case Varint:
		c.Off = p
		if c.Val, p = Uvarint(b, p); p < 0 {
			return c.fail(BadVarint)
		}

		c.Pos = p
	case Fixed64:
		if end-p < 8 {
			return c.fail(Truncated)
		}

		c.Off, c.Pos, c.Val = p, p+8, binary.LittleEndian.Uint64(b[p:])
	case Fixed32:
		if end-p < 4 {
			return c.fail(Truncated)
		}

		c.Off, c.Pos, c.Val = p, p+4, uint64(binary.LittleEndian.Uint32(b[p:]))
	case Group:
		// OTLP has no groups, but an unknown field may be one.
		n := protowire.ConsumeFieldValue(protowire.Number(c.Num), protowire.StartGroupType, b[p:])
		if n < 0 {
			return c.fail(BadGroup)
		}

		c.Off, c.Pos = p, p+n
	default:
		return c.fail(BadWireType)
	}
	return true
}

func (c *Cursor) fail(r Status) bool {
	c.Status = r
	return false
}

// Uvarint decodes the varint at p and returns it with the next offset, which is -1 on error.
func Uvarint(b []byte, p int) (uint64, int) {
	var v uint64
	for shift := uint(0); shift < 64; shift += 7 {
		if p >= len(b) {
			return 0, -1
		}

		x := b[p]
		p++
		if x < 0x80 {
			if shift == 63 && x > 1 {
				return 0, -1
			}
			return v | uint64(x)<<shift, p
		}

		v |= uint64(x&0x7f) << shift
	}
	return 0, -1
}

// ShortLength decodes a one- or two-byte length at p and returns it with the next offset. For a
// longer or truncated length it returns more than the remaining bytes.
func ShortLength(b []byte, p int) (n, next int) {
	if p >= len(b) {
		return 1, p
	}

	n = int(b[p])
	if n < 0x80 {
		return n, p + 1
	}
	if p++; p >= len(b) || b[p] >= 0x80 {
		return len(b), p
	}
	return n&0x7f | int(b[p])<<7, p + 1
}

// SizeField returns the encoded size of a length-delimited field with n bytes of content.
func SizeField(num uint32, n int) int {
	return protowire.SizeTag(protowire.Number(num)) + protowire.SizeBytes(n)
}

// FixLength writes the length of b[start:] into the reserved bytes before start. It moves the
// content if the length needs a different number of bytes.
func FixLength(b []byte, start, reserved int) []byte {
	n := len(b) - start
	if more := protowire.SizeVarint(uint64(n)) - reserved; more != 0 {
		b = append(b, "0123456789"[:max(more, 0)]...)
		copy(b[start+more:], b[start:start+n])
		b = b[:start+more+n]
	}
	protowire.AppendVarint(b[:start-reserved], uint64(n))
	return b
}

// AppendPrefix appends the tag and length of a field with n bytes of content.
func AppendPrefix(dst []byte, num protowire.Number, n int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, num, protowire.BytesType), uint64(n))
}

// AppendBytes appends a length-delimited field.
func AppendBytes(dst []byte, num protowire.Number, b []byte) []byte {
	return append(AppendPrefix(dst, num, len(b)), b...)
}
