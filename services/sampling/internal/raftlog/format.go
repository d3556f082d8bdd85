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
	magic              = "TRIFRAFT"
	version            = 1
	segmentHeaderBytes = 40
	recordHeaderBytes  = 32
	entryHeaderBytes   = 25
	alignment          = 8

	kindEntries      = 1
	kindTruncateTail = 2
	kindTruncateHead = 3
)

var (
	byteOrder  = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func encodeSegmentHeader(number, salt uint64, previousEnd int64) []byte {
	b := make([]byte, segmentHeaderBytes)
	copy(b, magic)
	byteOrder.PutUint32(b[8:], version)
	byteOrder.PutUint64(b[16:], number)
	byteOrder.PutUint64(b[24:], salt)
	byteOrder.PutUint64(b[32:], uint64(previousEnd))
	byteOrder.PutUint32(b[12:], blockSum(b))
	return b
}

func decodeSegmentHeader(b []byte) (number, salt uint64, previousEnd int64, err error) {
	if err := checkBlock(b); err != nil {
		return 0, 0, 0, err
	}
	return byteOrder.Uint64(b[16:]), byteOrder.Uint64(b[24:]), int64(byteOrder.Uint64(b[32:])), nil
}

// checkBlock verifies the magic, checksum and version of a segment header or state slot.
func checkBlock(b []byte) error {
	if string(b[:8]) != magic || byteOrder.Uint32(b[12:]) != blockSum(b) {
		return ErrCorrupt
	}
	if v := byteOrder.Uint32(b[8:]); v != version {
		return fmt.Errorf("unsupported version %d, expected %d", v, version)
	}
	return nil
}

func blockSum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[16:])
}

// header precedes the payload of a record.
type header struct {
	length, kind, sum uint32 // length excludes the header and is a multiple of alignment
	index             uint64
	count, secondSum  uint32
}

func (h header) encode(salt uint64, b []byte) {
	byteOrder.PutUint32(b[4:], h.length)
	byteOrder.PutUint32(b[8:], h.kind)
	byteOrder.PutUint32(b[12:], h.sum)
	byteOrder.PutUint64(b[16:], h.index)
	byteOrder.PutUint32(b[24:], h.count)
	byteOrder.PutUint32(b[28:], h.secondSum)
	byteOrder.PutUint32(b, headerSum(salt, b))
}

// decodeHeader rejects corrupt headers and those left from an earlier use of a recycled segment.
func decodeHeader(salt uint64, b []byte) (header, bool) {
	if kind := byteOrder.Uint32(b[8:]); kind < kindEntries || kind > kindTruncateHead || byteOrder.Uint32(b) != headerSum(salt, b) {
		return header{}, false
	}
	return header{
		byteOrder.Uint32(b[4:]), byteOrder.Uint32(b[8:]), byteOrder.Uint32(b[12:]),
		byteOrder.Uint64(b[16:]), byteOrder.Uint32(b[24:]), byteOrder.Uint32(b[28:]),
	}, true
}

// verifyRecord reports whether b starts with an intact record.
func verifyRecord(salt uint64, b []byte) (header, bool) {
	h, ok := decodeHeader(salt, b)
	if !ok || uint64(h.length) > uint64(len(b)-recordHeaderBytes) {
		return h, false
	}

	payload := b[recordHeaderBytes : recordHeaderBytes+h.length]
	return h, h.sum == checksum(payload) && h.secondSum == crc32.ChecksumIEEE(payload)
}

// repairRecord corrects a single flipped bit in the first record of b and reports whether the
// record is now intact.
func repairRecord(salt uint64, b []byte) bool {
	h, ok := decodeHeader(salt, b)
	if !ok {
		difference := byteOrder.Uint32(b) ^ headerSum(salt, b)
		if bits.OnesCount32(difference) == 1 { // the flipped bit is in the checksum
			byteOrder.PutUint32(b, headerSum(salt, b))
		} else {
			correctBit(b[4:recordHeaderBytes], difference)
		}
		if h, ok = decodeHeader(salt, b); !ok {
			return false
		}
	}
	if uint64(h.length) > uint64(len(b)-recordHeaderBytes) {
		return false
	}

	payload := b[recordHeaderBytes : recordHeaderBytes+h.length]
	if difference := h.sum ^ checksum(payload); difference != 0 {
		correctBit(payload, difference)
	}

	_, ok = verifyRecord(salt, b)
	return ok
}

func headerSum(salt uint64, b []byte) uint32 {
	var s [8]byte
	byteOrder.PutUint64(s[:], salt)
	return crc32.Update(crc32.Checksum(s[:], castagnoli), castagnoli, b[4:recordHeaderBytes])
}

func appendEntry(b []byte, e *raft.Log) []byte {
	var nanos int64
	if !e.AppendedAt.IsZero() {
		nanos = e.AppendedAt.UnixNano()
	}

	b = byteOrder.AppendUint64(byteOrder.AppendUint64(b, e.Term), uint64(nanos))
	b = byteOrder.AppendUint32(append(b, byte(e.Type)), uint32(len(e.Data)))
	b = byteOrder.AppendUint32(b, uint32(len(e.Extensions)))
	return append(append(b, e.Data...), e.Extensions...)
}

func checksum(payload []byte) uint32 { return crc32.Checksum(payload, castagnoli) }

// entryAt returns a copy of the entry at position skip in payload.
func entryAt(payload []byte, skip uint64) (raft.Log, error) {
	for {
		if len(payload) < entryHeaderBytes {
			return raft.Log{}, ErrCorrupt
		}

		data, extensions := uint64(byteOrder.Uint32(payload[17:])), uint64(byteOrder.Uint32(payload[21:]))
		if data+extensions > uint64(len(payload)-entryHeaderBytes) {
			return raft.Log{}, ErrCorrupt
		}
		if skip > 0 {
			skip, payload = skip-1, payload[entryHeaderBytes+data+extensions:]
			continue
		}

		e := raft.Log{Term: byteOrder.Uint64(payload), Type: raft.LogType(payload[16])}
		if nanos := int64(byteOrder.Uint64(payload[8:])); nanos != 0 {
			e.AppendedAt = time.Unix(0, nanos)
		}

		body := make([]byte, data+extensions)
		copy(body, payload[entryHeaderBytes:])
		e.Data, e.Extensions = body[:data:data], body[data:]
		return e, nil
	}
}

// correctBit flips the single bit, if any, that explains the checksum difference. CRCs are linear,
// so a flipped bit changes the checksum by the CRC of that bit followed by zeros.
func correctBit(b []byte, difference uint32) bool {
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
