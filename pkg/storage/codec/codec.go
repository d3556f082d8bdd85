package codec

import (
	"encoding/binary"
	"math"
)

// AppendBytes appends b with a length prefix.
func AppendBytes[T string | []byte](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// AppendBool appends one byte.
func AppendBool(dst []byte, f bool) []byte {
	if f {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// AppendFloat encodes f exactly. A non-negative integer is a varint of f+1, and any other value is
// a zero byte followed by its bits.
func AppendFloat(dst []byte, f float64) []byte {
	if !math.Signbit(f) && f < 1<<53 && f == math.Trunc(f) {
		return binary.AppendUvarint(dst, uint64(f)+1)
	}
	return binary.BigEndian.AppendUint64(append(dst, 0), math.Float64bits(f))
}

// Field reads one protobuf field.
func (r *Reader) Field() (tag, number uint64, text []byte) {
	switch tag = r.Uvarint(); tag & 7 {
	case WireVarint:
		number = r.Uvarint()
	case WireBytes:
		text = r.Bytes()
	case WireFixed64:
		if len(r.Buf) >= 8 {
			number, r.Buf = binary.LittleEndian.Uint64(r.Buf), r.Buf[8:]
			return tag, number, nil
		}
		fallthrough
	default:
		r.Buf, r.Failed = nil, true
	}
	return tag, number, text
}

// Reader consumes Buf. After the first error, Failed is set and all reads return zero values.
type Reader struct {
	Buf    []byte
	Failed bool
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	if len(r.Buf) > 0 && r.Buf[0] < 0x80 { // fast path
		v := r.Buf[0]
		r.Buf = r.Buf[1:]
		return uint64(v)
	}
	return r.longUvarint()
}

func (r *Reader) longUvarint() uint64 {
	v, n := binary.Uvarint(r.Buf)
	if n <= 0 {
		r.Buf, r.Failed = nil, true
		return 0
	}

	r.Buf = r.Buf[n:]
	return v
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	v := r.Uvarint()
	return int64(v>>1) ^ -int64(v&1) // zigzag encoding
}

// Bytes reads length-prefixed bytes. The result aliases Buf.
func (r *Reader) Bytes() []byte { return r.Next(r.Uvarint()) }

// Next reads n bytes. The result aliases Buf.
func (r *Reader) Next(n uint64) []byte {
	if n > uint64(len(r.Buf)) {
		r.Buf, r.Failed = nil, true
		return nil
	}

	t := r.Buf[:n:n]
	r.Buf = r.Buf[n:]
	return t
}

// Float reads a value written by AppendFloat.
func (r *Reader) Float() float64 {
	if n := r.Uvarint(); n > 0 {
		return float64(n - 1)
	}
	if b := r.Next(8); !r.Failed {
		return math.Float64frombits(binary.BigEndian.Uint64(b))
	}
	return 0
}

// Bool reads a value written by AppendBool.
func (r *Reader) Bool() bool { return r.Byte() != 0 }

// Byte reads one byte.
func (r *Reader) Byte() uint8 {
	if len(r.Buf) == 0 {
		r.Failed = true
		return 0
	}

	f := r.Buf[0]
	r.Buf = r.Buf[1:]
	return f
}

// Protobuf wire types.
const WireVarint, WireFixed64, WireBytes = 0, 1, 2
