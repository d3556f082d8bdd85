package blockstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/triflow/triflow/pkg/id"
)

const (
	segmentMagic = 0x676573_65636172 // "racesg"
	indexMagic   = 0x786469_65636172
	blockMagic   = 0x6b6c6272
	version      = 2

	// align is the alignment of blocks and term lists.
	align     = 64
	entrySize = 16 + 8 + 8 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// fileHeader starts a segment or index file. Previous is the end offset of the preceding segment.
type fileHeader struct {
	Magic    uint64
	Version  uint32
	Checksum uint32 // covers the rest of the header
	Number   uint64
	Previous uint64
	// Index files only: the segment's end offset, the section sizes, and the checksum of the
	// sections that stay in memory.
	End                         uint64
	Blocks, BloomLines, IDPages uint32
	ResidentChecksum            uint32
	PostingsPages               uint32
	_                           [4]byte
}

const fileHeaderSize, fileChecksumEnd = 64, 16

// blockHeader starts a block.
type blockHeader struct {
	Magic    uint32
	Checksum uint32 // covers the rest of the header
	// Segment and Offset prevent stale data from being mistaken for a block.
	Segment, Offset uint64
	// TermsCorrupt is set to 1, in memory and in the index, if the term list is unreadable.
	TermsCorrupt       uint32
	StatisticsChecksum uint32
	// Count is the number of entries.
	Count uint32
	// StatisticsSize is in bytes, and 0 if the block has no statistics.
	StatisticsSize uint32
	// The sizes of the body in bytes.
	CompressedSize, RawSize uint32
	bounds
	// Written is the write time in Unix nanoseconds.
	Written                       int64
	EntriesChecksum, BodyChecksum uint32
	// TermsSize is the size of the term list in bytes, or 0 if the terms are unknown. The size
	// and the checksum include the statistics, which versions without statistics therefore ignore.
	TermsSize, TermsChecksum uint32
}

const blockHeaderSize, blockChecksumEnd = 104, 8

// bounds holds inclusive ranges of chunk start times and durations in nanoseconds.
type bounds struct{ MinStart, MaxStart, MinDuration, MaxDuration int64 }

func emptyBounds() bounds { return bounds{math.MaxInt64, math.MinInt64, math.MaxInt64, math.MinInt64} }

func (b bounds) union(o bounds) bounds {
	return bounds{min(b.MinStart, o.MinStart), max(b.MaxStart, o.MaxStart), min(b.MinDuration, o.MinDuration), max(b.MaxDuration, o.MaxDuration)}
}

// maxEnd returns the latest possible end time, saturating on overflow.
func (b bounds) maxEnd() int64 {
	return b.MaxStart + max(min(b.MaxDuration, math.MaxInt64-max(b.MaxStart, 0)), 0)
}

// Offsets are relative to the start of the block; size includes padding.
func (h *blockHeader) termsOffset() int { return alignUp(blockHeaderSize + int(h.Count)*entrySize) }
func (h *blockHeader) bodyOffset() int  { return h.termsOffset() + int(h.TermsSize) }
func (h *blockHeader) size() int        { return alignUp(h.bodyOffset() + int(h.CompressedSize)) }

func (h *blockHeader) statisticsOffset() int { return h.bodyOffset() - int(h.StatisticsSize) }

func alignUp(n int) int { return (n + align - 1) &^ (align - 1) }

// encodeHeader writes the fileHeader or blockHeader v to b and fills in the checksum field, which
// ends at checksumEnd.
func encodeHeader(b []byte, v any, size, checksumEnd int) {
	n, err := binary.Encode(b[:size], binary.LittleEndian, v)
	if err != nil || n != size {
		panic(fmt.Sprintf("blockstore: encoded %T has %d bytes, expected %d: %v", v, n, size, err))
	}
	binary.LittleEndian.PutUint32(b[checksumEnd-4:], headerChecksum(b[:size], checksumEnd))
}

// headerChecksum returns the checksum of b excluding its checksum field.
func headerChecksum(b []byte, checksumEnd int) uint32 {
	return crc32.Update(checksum(b[:checksumEnd-4]), castagnoli, b[checksumEnd:])
}

// decodeHeader decodes b into v and reports whether its checksum is valid.
func decodeHeader(b []byte, v any, size, checksumEnd int) bool {
	if len(b) < size || binary.LittleEndian.Uint32(b[checksumEnd-4:]) != headerChecksum(b[:size], checksumEnd) {
		return false
	}

	_, err := binary.Decode(b[:size], binary.LittleEndian, v)
	return err == nil
}

// Position is the sort key of search results: descending start time, then ascending ID.
type Position struct {
	Start int64
	ID    id.Trace
}

// Before reports whether p sorts before q.
func (p Position) Before(q Position) bool {
	if p.Start != q.Start {
		return p.Start > q.Start
	}
	return p.ID.Compare(q.ID) < 0
}

// Location identifies a stored chunk. It is assigned before the block is written and remains valid
// if that block ends up at the start of the next segment.
type Location struct {
	// Segment and Offset are where the block starts, or would have started.
	Segment, Offset uint64
	// Index is the chunk's index within the block.
	Index uint32
}

// Entry is the metadata of a chunk.
type Entry struct {
	Position
	Duration int64
	Location Location
	length   uint32
}

func appendEntry(dst []byte, p *Chunk) []byte {
	dst = append(dst, p.ID[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(p.Start))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(p.Duration))
	return binary.LittleEndian.AppendUint32(dst, uint32(len(p.Data)))
}

// parseEntry decodes entry i of block b.
func parseEntry(at Location, b []byte, i int) Entry {
	b = b[blockHeaderSize+i*entrySize:][:entrySize]
	at.Index = uint32(i)
	return Entry{
		Position: Position{ID: id.Trace(b[:16]), Start: int64(binary.LittleEndian.Uint64(b[16:]))},
		Duration: int64(binary.LittleEndian.Uint64(b[24:])), length: binary.LittleEndian.Uint32(b[32:]),
		Location: at,
	}
}
