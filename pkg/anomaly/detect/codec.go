package detect

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// bufferBytes is a power of two above MaxEncodedBytes.
const bufferBytes = 4096

// codec writes fields to its buffer or reads them from it. The position wraps around, which makes
// bounds checks unnecessary, so the decoder must compare the final position with the input's length.
type codec struct {
	position          uint
	decoding, invalid bool
	fixedWidth        bool // decodes fixedWidthVersion
	compact           bool // uses compactVersion
	buffer            [bufferBytes + 8]byte
}

// put writes the low size bytes of v.
func (c *codec) put(v uint64, size uint) {
	binary.LittleEndian.PutUint64(c.buffer[c.position%bufferBytes:], v)
	c.position += size
}

// get reads a value of up to 8 bytes.
func (c *codec) get(size uint) uint64 {
	v := binary.LittleEndian.Uint64(c.buffer[c.position%bufferBytes:])
	c.position += size
	return v & (1<<(8*size) - 1)
}

// bounded encodes and returns v, or returns the decoded value. It is from 0 to limit, at most 255.
func (c *codec) bounded(v, limit int) int {
	b := &c.buffer[c.position%bufferBytes]
	c.position++
	if !c.decoding {
		*b = byte(v)
	} else if v = int(*b); v > limit {
		c.invalid = true
		return 0
	}
	return v
}

// varying is like bounded for any value. It stores a length and omits the high bytes that are zero.
func (c *codec) varying(v uint64) uint64 {
	// Most fields take this path, so it updates the position only once.
	at := c.position % bufferBytes
	field := (*[9]byte)(c.buffer[at:])

	if c.decoding {
		size := uint(field[0])
		if size > 8 {
			c.invalid = true
			size = 0
		}

		c.position += 1 + size

		return binary.LittleEndian.Uint64(field[1:]) & (1<<(8*size) - 1)
	}

	size := uint(bits.Len64(v)+7) / 8
	field[0] = byte(size)
	binary.LittleEndian.PutUint64(field[1:], v)

	c.position += 1 + size

	return v
}

func (c *codec) flag(p *bool) {
	v := 0
	if *p {
		v = 1
	}

	*p = c.bounded(v, 1) == 1
}

// optional reports whether a part follows. The encoder omits it unless present is set.
func (c *codec) optional(present bool) bool {
	if c.fixedWidth {
		return true
	}

	c.flag(&present)
	return present
}

// integer is for a value that is often equal or close to base.
func (c *codec) integer(p *int64, base int64) {
	if c.fixedWidth {
		*p = int64(c.get(8))
	} else {
		*p = base ^ int64(c.varying(uint64(*p^base)))
	}
}

func (c *codec) count(p *int32) {
	if c.fixedWidth {
		*p = int32(c.get(4))
	} else {
		*p = int32(c.varying(uint64(*p)))
	}
}

func (c *codec) double(p *float64) {
	if c.decoding {
		*p = math.Float64frombits(c.get(8))
	} else {
		c.put(math.Float64bits(*p), 8)
	}
}

// number is for a value that is often zero or an integer, whose low bytes are zero.
func (c *codec) number(p *float64) {
	if c.fixedWidth {
		c.double(p)
	} else {
		*p = math.Float64frombits(bits.ReverseBytes64(c.varying(bits.ReverseBytes64(math.Float64bits(*p)))))
	}
}

// average is for a value that Series.round has reduced to single precision.
func (c *codec) average(p *float64) {
	if c.fixedWidth {
		c.double(p)
		*p = float64(float32(*p))
		return
	}

	v := float32(*p)
	c.single(&v)
	*p = float64(v)
}

func (c *codec) single(p *float32) {
	if c.decoding {
		*p = math.Float32frombits(uint32(c.get(4)))
	} else {
		c.put(uint64(math.Float32bits(*p)), 4)
	}
}

func (c *codec) singles(values []float32) {
	for i := range values {
		c.single(&values[i])
	}
}

// smallNumber is like number in single precision.
func (c *codec) smallNumber(p *float32) {
	if c.fixedWidth {
		c.single(p)
	} else {
		v := c.varying(uint64(bits.ReverseBytes32(math.Float32bits(*p))))
		*p = math.Float32frombits(bits.ReverseBytes32(uint32(v)))
	}
}

// tail omits the bits that tail.round has cleared.
func (c *codec) tail(t *tail) {
	switch {
	case c.fixedWidth:
		for _, p := range [...]*float32{&t.peak, &t.mean, &t.deviation, &t.first, &t.second, &t.limit} {
			c.single(p)
		}
		t.round()
	case c.decoding:
		t.peak, t.mean = splitFloats(c.get(pairBytes))
		t.deviation, t.first = splitFloats(c.get(pairBytes))
		t.limit, t.second = splitFloats(c.get(pairBytes))
	default:
		c.put(joinFloats(t.peak, t.mean), pairBytes)
		c.put(joinFloats(t.deviation, t.first), pairBytes)
		c.put(joinFloats(t.limit, t.second), pairBytes)
	}
}

const pairBytes = (coarseBits + fineBits) / 8

// joinFloats concatenates the high coarseBits of one value and the high fineBits of another.
func joinFloats(coarse, fine float32) uint64 {
	return uint64(math.Float32bits(coarse)>>(32-coarseBits))<<fineBits | uint64(math.Float32bits(fine)>>(32-fineBits))
}

func splitFloats(v uint64) (coarse, fine float32) {
	return math.Float32frombits(uint32(v>>fineBits) << (32 - coarseBits)), math.Float32frombits(uint32(v) << (32 - fineBits))
}
