package blockstore

import "math/bits"

// A blocked Bloom filter (Putze, Sanders and Singler, 2007) keeps all bits of a key in one cache
// line. The number of lines is a power of two. The last 4 bytes of a line are unused.
const (
	lineSize = 64
	lineBits = (lineSize - 4) * 8
	// These parameters yield a false positive rate of about 1%.
	termBits = 6
	room     = 10
)

type filter []byte

func newFilter(terms int) filter { return make(filter, linesFor(terms)*lineSize) }

// linesFor returns the smallest power-of-two line count that holds the given number of terms.
func linesFor(terms int) int {
	return 1 << bits.Len(uint(max(terms*room-1, 0)/lineBits))
}

func (f filter) line(term uint64) []byte {
	return f[lineOf(term, len(f)/lineSize)*lineSize:][:lineSize]
}

// lineOf selects a line by the low bits of term; bitOf uses the high bits.
func lineOf(term uint64, lines int) int { return int(term & uint64(lines-1)) }

func bitOf(term uint64, i int) int { return int((term>>(10+9*i))&511) * lineBits >> 9 }

func (f filter) add(term uint64) {
	line := f.line(term)
	for i := range termBits {
		bit := bitOf(term, i)
		line[bit>>3] |= 1 << (bit & 7)
	}
}

func has(line []byte, term uint64) bool {
	for i := range termBits {
		if bit := bitOf(term, i); line[bit>>3]&(1<<(bit&7)) == 0 {
			return false
		}
	}
	return true
}
