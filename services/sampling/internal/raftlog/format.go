package raftlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"time"

	"github.com/hashicorp/raft"
)

const (
	magic        = "TRIFRAFT"
	version      = 1
	segmentBytes = 40 // header of a segment
	recordBytes  = 32 // header of a record
	entryBytes   = 25 // header of an entry
	alignment    = 8

	kindEntries = 1
	kindEnd     = 2
	kindBegin   = 3
)

var (
	little     = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// encodeSegment makes the header of a segment.
func encodeSegment(number, salt uint64, previousEnd int64) []byte {
	b := make([]byte, segmentBytes)
	copy(b, magic)
	little.PutUint32(b[8:], version)
	little.PutUint64(b[16:], number)
	little.PutUint64(b[24:], salt)
	little.PutUint64(b[32:], uint64(previousEnd))
	little.PutUint32(b[12:], blockSum(b))
	return b
}

func decodeSegment(b []byte) (number, salt uint64, previousEnd int64, err error) {
	if err := checkBlock(b); err != nil {
		return 0, 0, 0, err
	}
	return little.Uint64(b[16:]), little.Uint64(b[24:]), int64(little.Uint64(b[32:])), nil
}

// checkBlock checks what a segment and a slot of the state begin with, and that nothing of b was changed.
func checkBlock(b []byte) error {
	if string(b[:8]) != magic || little.Uint32(b[12:]) != blockSum(b) {
		return ErrDamaged
	}
	if v := little.Uint32(b[8:]); v != version {
		return fmt.Errorf("version %d, want %d", v, version)
	}
	return nil
}

func blockSum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[16:])
}

// header is what stands before the payload of a record.
type header struct {
	length, kind, sum uint32 // length without the header, a multiple of alignment
	index             uint64
	count, second     uint32
}

func (h header) encode(salt uint64, b []byte) {
	little.PutUint32(b[4:], h.length)
	little.PutUint32(b[8:], h.kind)
	little.PutUint32(b[12:], h.sum)
	little.PutUint64(b[16:], h.index)
	little.PutUint32(b[24:], h.count)
	little.PutUint32(b[28:], h.second)
	little.PutUint32(b, headerSum(salt, b))
}

// decodeHeader says no to all that was not written in this life of the segment.
func decodeHeader(salt uint64, b []byte) (header, bool) {
	if kind := little.Uint32(b[8:]); kind < kindEntries || kind > kindBegin || little.Uint32(b) != headerSum(salt, b) {
		return header{}, false
	}
	return header{
		little.Uint32(b[4:]), little.Uint32(b[8:]), little.Uint32(b[12:]),
		little.Uint64(b[16:]), little.Uint32(b[24:]), little.Uint32(b[28:]),
	}, true
}

// whole says whether b begins with a record, and none of it was changed.
func whole(salt uint64, b []byte) (header, bool) {
	h, ok := decodeHeader(salt, b)
	if !ok || uint64(h.length) > uint64(len(b)-recordBytes) {
		return h, false
	}
	payload := b[recordBytes : recordBytes+h.length]
	return h, h.sum == sum(payload) && h.second == crc32.ChecksumIEEE(payload)
}

// mend makes b begin with a whole record if one flipped bit keeps it from that.
func mend(salt uint64, b []byte) bool {
	h, ok := decodeHeader(salt, b)
	if !ok {
		difference := little.Uint32(b) ^ headerSum(salt, b)
		if bits.OnesCount32(difference) == 1 { // it is in the sum itself
			little.PutUint32(b, headerSum(salt, b))
		} else {
			flip(b[4:recordBytes], difference)
		}
		if h, ok = decodeHeader(salt, b); !ok {
			return false
		}
	}
	if uint64(h.length) > uint64(len(b)-recordBytes) {
		return false
	}
	payload := b[recordBytes : recordBytes+h.length]
	if difference := h.sum ^ sum(payload); difference != 0 {
		flip(payload, difference)
	}
	_, ok = whole(salt, b)
	return ok
}

func headerSum(salt uint64, b []byte) uint32 {
	var s [8]byte
	little.PutUint64(s[:], salt)
	return crc32.Update(crc32.Checksum(s[:], castagnoli), castagnoli, b[4:recordBytes])
}

// appendEntry writes an entry behind b.
func appendEntry(b []byte, e *raft.Log) []byte {
	var nanos int64
	if !e.AppendedAt.IsZero() {
		nanos = e.AppendedAt.UnixNano()
	}
	b = little.AppendUint64(little.AppendUint64(b, e.Term), uint64(nanos))
	b = little.AppendUint32(append(b, byte(e.Type)), uint32(len(e.Data)))
	b = little.AppendUint32(b, uint32(len(e.Extensions)))
	return append(append(b, e.Data...), e.Extensions...)
}

func sum(payload []byte) uint32 { return crc32.Checksum(payload, castagnoli) }

// entryAt copies the entry that stands so many entries into the payload.
func entryAt(payload []byte, skip uint64) (raft.Log, error) {
	for {
		if len(payload) < entryBytes {
			return raft.Log{}, ErrDamaged
		}
		data, extensions := uint64(little.Uint32(payload[17:])), uint64(little.Uint32(payload[21:]))
		if data+extensions > uint64(len(payload)-entryBytes) {
			return raft.Log{}, ErrDamaged
		}
		if skip > 0 {
			skip, payload = skip-1, payload[entryBytes+data+extensions:]
			continue
		}
		e := raft.Log{Term: little.Uint64(payload), Type: raft.LogType(payload[16])}
		if nanos := int64(little.Uint64(payload[8:])); nanos != 0 {
			e.AppendedAt = time.Unix(0, nanos)
		}
		body := make([]byte, data+extensions)
		copy(body, payload[entryBytes:])
		e.Data, e.Extensions = body[:data:data], body[data:]
		return e, nil
	}
}

// flip flips the one bit that explains why the sum of b differs from the right one by so much, if there is such a bit.
// Sums are linear: a flipped bit changes them by the sum of that bit and as many zeros as follow.
func flip(b []byte, difference uint32) bool {
	for bit := range 8 {
		sum := castagnoli[1<<bit]
		for i := len(b) - 1; i >= 0; i-- {
			if sum == difference {
				b[i] ^= 1 << bit
				return true
			}
			sum = castagnoli[byte(sum)] ^ sum>>8
		}
	}
	return false
}
