package blockstore

import (
	"encoding/binary"
	"math/bits"
)

// A filter is a power of two of lines. A term has all its bits in one of them, so that a look-up reads one line (blocked Bloom
// filter: Putze, Sanders, Singler, 2007). Those in blocks have a sum in each line.
const (
	lineSize = 64
	lineBits = (lineSize - 4) * 8
	// termBits are set for a term; with at least room bits a term, one in a hundred of those that are not there seems to be.
	termBits = 6
	room     = 10
)

type filter []byte

// newFilter gives an empty filter for so many terms.
func newFilter(terms int) filter { return make(filter, linesFor(terms)*lineSize) }

// linesFor is the least power of two that has room.
func linesFor(terms int) int {
	return 1 << bits.Len(uint(max(terms*room-1, 0)/lineBits))
}

// line gives the line that a term is in.
func (f filter) line(term uint64) []byte {
	return f[lineOf(term, len(f)/lineSize)*lineSize:][:lineSize]
}

// lineOf uses the low bits of a term; its bits in the line come from the high ones.
func lineOf(term uint64, lines int) int { return int(term & uint64(lines-1)) }

func bitOf(term uint64, i int) int { return int((term>>(10+9*i))&511) * lineBits >> 9 }

func (f filter) add(term uint64) {
	line := f.line(term)
	for i := range termBits {
		bit := bitOf(term, i)
		line[bit>>3] |= 1 << (bit & 7)
	}
}

// has tells that a term may be in its line.
func has(line []byte, term uint64) bool {
	for i := range termBits {
		if bit := bitOf(term, i); line[bit>>3]&(1<<(bit&7)) == 0 {
			return false
		}
	}
	return true
}

// sound tells that the sum of a line is right.
func sound(line []byte) bool {
	return binary.LittleEndian.Uint32(line[lineSize-4:]) == sum(line[:lineSize-4])
}
