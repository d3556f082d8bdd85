package codec

import "encoding/binary"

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
	v, n := binary.Varint(r.Buf)
	if n <= 0 {
		r.Buf, r.Failed = nil, true
		return 0
	}

	r.Buf = r.Buf[n:]
	return v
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
