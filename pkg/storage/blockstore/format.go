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
	// version 1 had a Bloom filter in each block instead of a list of its terms. It is read, and not written to.
	version = 2

	// align is what blocks and filters begin at a multiple of.
	align = 64
	// entrySize is that of an entry in a block.
	entrySize = 16 + 8 + 8 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func sum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// header begins a file. Of a segment, Previous is where the one before it ends.
type header struct {
	Magic    uint64
	Version  uint32
	Sum      uint32 // of the rest of the header
	Number   uint64
	Previous uint64
	// Of an index only: where its segment ends, what is in it, and the sum of all before the pages.
	End                  uint64
	Blocks, Lines, Pages uint32
	Resident             uint32
	Sheets               uint32
	_                    [4]byte
}

const headerSize, headerSummed = 64, 16

// head begins a block and says what is in it.
type head struct {
	Magic uint32
	Sum   uint32 // of the rest of the head
	// Segment and Offset say where it is, so that what was left from before is not taken for a block.
	Segment, Offset uint64
	// Unlisted is 1 in memory and in an index where the list of terms could not be read.
	Unlisted uint32
	_        [4]byte
	// Count of entries, Lines of the filter in a block of version 1, bytes of the pieces as they are on disk and unpacked.
	Count, Lines, Packed, Raw uint32
	bounds
	// Written is the time of the Write, in Unix ns.
	Written             int64
	EntriesSum, BodySum uint32
	// Terms is the size of the list of terms, 0 if they are not known.
	Terms, TermsSum uint32
}

const headSize, headSummed = 104, 8

// bounds of pieces, inclusive, in ns.
type bounds struct{ MinStart, MaxStart, MinDuration, MaxDuration int64 }

// noBounds are those of nothing.
func noBounds() bounds { return bounds{math.MaxInt64, math.MinInt64, math.MaxInt64, math.MinInt64} }

// and gives the bounds around both.
func (b bounds) and(o bounds) bounds {
	return bounds{min(b.MinStart, o.MinStart), max(b.MaxStart, o.MaxStart), min(b.MinDuration, o.MinDuration), max(b.MaxDuration, o.MaxDuration)}
}

// over is when what is within the bounds is over at the latest.
func (b bounds) over() int64 {
	return b.MaxStart + max(min(b.MaxDuration, math.MaxInt64-max(b.MaxStart, 0)), 0)
}

// filterAt is where the filter begins in the block, and else the list of terms, bodyAt where the pieces do; size is that of the
// block with the zeros.
func (h *head) filterAt() int { return up(headSize + int(h.Count)*entrySize) }
func (h *head) bodyAt() int   { return h.filterAt() + int(h.Lines)*lineSize + int(h.Terms) }
func (h *head) size() int     { return up(h.bodyAt() + int(h.Packed)) }

// up rounds up to align.
func up(n int) int { return (n + align - 1) &^ (align - 1) }

// frame writes a header or head, v, to the beginning of b. Its sum ends at summed, and is that of all the rest.
func frame(b []byte, v any, size, summed int) {
	n, err := binary.Encode(b[:size], binary.LittleEndian, v)
	if err != nil || n != size {
		panic(fmt.Sprintf("archive: a %T has %d bytes, want %d: %v", v, n, size, err))
	}
	binary.LittleEndian.PutUint32(b[summed-4:], sumAround(b[:size], summed))
}

// sumAround is the sum of b without itself, which ends at summed.
func sumAround(b []byte, summed int) uint32 {
	return crc32.Update(sum(b[:summed-4]), castagnoli, b[summed:])
}

// unframe reads what frame wrote, and tells whether its sum is right.
func unframe(b []byte, v any, size, summed int) bool {
	if len(b) < size || binary.LittleEndian.Uint32(b[summed-4:]) != sumAround(b[:size], summed) {
		return false
	}
	_, err := binary.Decode(b[:size], binary.LittleEndian, v)
	return err == nil
}

// Position orders pieces: the latest start first, then by id.
type Position struct {
	Start int64
	ID    id.Trace
}

// Before tells that p comes before q.
func (p Position) Before(q Position) bool {
	return p.Start > q.Start || p.Start == q.Start && p.ID.Compare(q.ID) < 0
}

// Place says where a piece is. It is given before the block is written; if that comes to be in the next segment, as its first one,
// the place stays what it is.
type Place struct {
	// Segment by number, and where in it the block begins or would have begun.
	Segment, Offset uint64
	// Index in the block.
	Index uint32
}

// Found is a piece without its data.
type Found struct {
	Position
	Duration int64
	Place    Place
	length   uint32
}

func appendEntry(dst []byte, p *Piece) []byte {
	dst = append(dst, p.ID[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(p.Start))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(p.Duration))
	return binary.LittleEndian.AppendUint32(dst, uint32(len(p.Data)))
}

// parseEntry reads entry i of the block at a place.
func parseEntry(at Place, b []byte, i int) Found {
	b = b[headSize+i*entrySize:][:entrySize]
	at.Index = uint32(i)
	return Found{
		Position: Position{ID: id.Trace(b[:16]), Start: int64(binary.LittleEndian.Uint64(b[16:]))},
		Duration: int64(binary.LittleEndian.Uint64(b[24:])), length: binary.LittleEndian.Uint32(b[32:]),
		Place: at,
	}
}
