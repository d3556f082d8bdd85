package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

const (
	version           = 1
	headerBytes       = 64 // segment header or checkpoint slot
	recordHeaderBytes = 40 // record header
	terminatorBytes   = 8  // zero terminator after the last record
	alignment         = 8
	maxSegmentBytes   = alignment << 32 // sizes and counts must fit in 32-bit header fields
	recordMarker      = 0x8d5afe1b
)

var (
	castagnoli      = crc32.MakeTable(crc32.Castagnoli)
	segmentMagic    = [8]byte{'T', 'R', 'I', 'F', 'L', 'W', 'A', 'L'}
	checkpointMagic = [8]byte{'T', 'R', 'I', 'F', 'L', 'M', 'R', 'K'}
	byteOrder       = binary.LittleEndian
)

var errVersion = errors.New("unsupported WAL format version")

// segmentHeader describes a segment and seals its predecessor.
type segmentHeader struct {
	id                    uint64
	base, baseTotal       uint64
	previous, previousEnd uint64 // base and end offset of the previous segment; 0 if none
	records               uint32 // records in the previous segment, including corrupt ones
	size                  int64  // file size at creation; a multiple of alignment
}

// previousLast returns the last position in the previous segment. Positions are contiguous within a
// segment.
func (h segmentHeader) previousLast() uint64 {
	return h.previous + uint64(h.records) - 1
}

func (h segmentHeader) encode() []byte {
	b := make([]byte, headerBytes)
	copy(b, segmentMagic[:])
	byteOrder.PutUint32(b[8:], version)

	for i, v := range []uint64{h.id, h.base, h.baseTotal, h.previous, h.previousEnd, uint64(h.records)<<32 | uint64(h.size/alignment)} {
		byteOrder.PutUint64(b[16+8*i:], v)
	}
	byteOrder.PutUint32(b[12:], blockChecksum(b))
	return b
}

func decodeSegmentHeader(b []byte) (segmentHeader, bool) {
	if !checkBlock(b, segmentMagic) {
		return segmentHeader{}, false
	}

	at := func(i int) uint64 { return byteOrder.Uint64(b[16+8*i:]) }
	return segmentHeader{
		id: at(0), base: at(1), baseTotal: at(2), previous: at(3), previousEnd: at(4),
		records: uint32(at(5) >> 32), size: int64(uint32(at(5))) * alignment,
	}, true
}

type recordHeader struct {
	length, payloadChecksum uint32
	position, weight, total uint64
}

// size returns the size of the record on disk, including header and padding.
func (h recordHeader) size() int64 { return recordSize(int64(h.length)) }

func recordSize(payload int64) int64 {
	return (recordHeaderBytes + payload + alignment - 1) &^ (alignment - 1)
}

func (h recordHeader) encode(id uint64, b []byte) {
	byteOrder.PutUint64(b[0:], id) // overwritten below; yields recordChecksum without a scratch buffer
	byteOrder.PutUint32(b[8:], h.length)
	byteOrder.PutUint32(b[12:], h.payloadChecksum)
	byteOrder.PutUint64(b[16:], h.position)
	byteOrder.PutUint64(b[24:], h.weight)
	byteOrder.PutUint64(b[32:], h.total)
	sum := crc32.Checksum(b[:recordHeaderBytes], castagnoli)
	byteOrder.PutUint32(b[0:], recordMarker)
	byteOrder.PutUint32(b[4:], sum)
}

// decodeRecordHeader parses b and reports whether its checksum is valid for the log ID.
func decodeRecordHeader(id uint64, b []byte) (recordHeader, bool) {
	if len(b) < recordHeaderBytes || byteOrder.Uint32(b) != recordMarker || byteOrder.Uint32(b[4:]) != recordChecksum(id, b) {
		return recordHeader{}, false
	}
	return recordHeader{
		length:          byteOrder.Uint32(b[8:]),
		payloadChecksum: byteOrder.Uint32(b[12:]),
		position:        byteOrder.Uint64(b[16:]),
		weight:          byteOrder.Uint64(b[24:]),
		total:           byteOrder.Uint64(b[32:]),
	}, true
}

func recordChecksum(id uint64, b []byte) uint32 {
	var salt [8]byte
	byteOrder.PutUint64(salt[:], id)
	return crc32.Update(crc32.Checksum(salt[:], castagnoli), castagnoli, b[8:recordHeaderBytes])
}

// checkBlock reports whether b is a valid segment header or slot of the current version.
func checkBlock(b []byte, magic [8]byte) bool {
	v, ok := blockVersion(b, magic)
	return ok && v == version
}

// blockVersion returns the version of an intact segment header or slot.
func blockVersion(b []byte, magic [8]byte) (uint32, bool) {
	if len(b) != headerBytes || [8]byte(b) != magic || byteOrder.Uint32(b[12:]) != blockChecksum(b) {
		return 0, false
	}
	return byteOrder.Uint32(b[8:]), true
}

// checkVersion returns errVersion if b is intact but has an unsupported version.
func checkVersion(b []byte, magic [8]byte) error {
	if v, ok := blockVersion(b, magic); ok && v != version {
		return fmt.Errorf("%w %d, expected %d", errVersion, v, version)
	}
	return nil
}

func blockChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[16:headerBytes])
}
