package meter

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// record is an element of a history.
type record struct {
	at           int64
	value, extra uint64
	flags        uint8 // four bits
}

// history is a compressed stack of records. The zero value is empty. Popping from a copy does not
// affect the original, so the newest n records can be read in O(n) time.
//
// Each record below the top is encoded relative to its successor, as in Gorilla (Pelkonen et al.
// 2015) but aligned to bytes: the change of the time step and the XOR of value and of extra, without
// leading zero bytes, followed by two bytes with their three lengths and the flags.
type history struct {
	top  record
	step int64 // time between top and its predecessor
	len  int
	buf  []byte
}

const maxRecordBytes = 3*8 + 2

func (h *history) push(r record) {
	if h.len++; h.len > 1 {
		step := r.at - h.top.at
		if cap(h.buf)-len(h.buf) < maxRecordBytes {
			h.buf = slices.Grow(h.buf, 4*maxRecordBytes)
		}
		trailer := h.pushWord(protowire.EncodeZigZag(step-h.step))<<12 | h.pushWord(r.value^h.top.value)<<8 |
			h.pushWord(r.extra^h.top.extra)<<4 | uint16(h.top.flags)
		h.buf, h.step = binary.LittleEndian.AppendUint16(h.buf, trailer), step
	}
	h.top = r
}

func (h *history) pushWord(x uint64) (sizeBytes uint16) {
	size := (bits.Len64(x) + 7) / 8
	h.buf = binary.LittleEndian.AppendUint64(h.buf, x)[:len(h.buf)+size]
	return uint16(size)
}

// pop removes and returns the top of a history that is not empty.
func (h *history) pop() record {
	r := h.top
	if h.len--; h.len > 0 {
		trailer := h.popWord(2)
		h.top.flags = uint8(trailer & 15)
		h.top.extra ^= h.popWord(trailer >> 4 & 15)
		h.top.value ^= h.popWord(trailer >> 8 & 15)
		h.top.at -= h.step
		h.step -= protowire.DecodeZigZag(h.popWord(trailer >> 12))
	}
	return r
}

func (h *history) popWord(sizeBytes uint64) (x uint64) {
	start := len(h.buf) - int(sizeBytes)
	for _, b := range slices.Backward(h.buf[start:]) {
		x = x<<8 | uint64(b)
	}
	h.buf = h.buf[:start]
	return x
}

// keep removes all but the newest n records, in O(n) time. n must be positive.
func (h *history) keep(n int) {
	if h.len <= n {
		return
	}
	older := *h
	for range n - 1 {
		older.pop()
	}
	h.buf, h.len = slices.Delete(h.buf, 0, len(older.buf)), n
}

// overflows reports whether enough records exceed limit to amortize the cost of keep.
func (h *history) overflows(limit int) bool { return h.len > limit+limit/4 }
