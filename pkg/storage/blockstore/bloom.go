package blockstore

import "math/bits"

// A blocked Bloom filter (Putze, Sanders and Singler, 2007) keeps all bits of a key in one cache
// line. The number of lines is a power of two. The last 4 bytes of a line are unused.
const (
	lineSize = 64
	lineBits = (lineSize - 4) * 8
	// These parameters yield a false positive rate of about 1%.
	bloomHashes     = 6
	bloomBitsPerKey = 10
)

type bloomFilter []byte

func newBloomFilter(terms int) bloomFilter { return make(bloomFilter, linesFor(terms)*lineSize) }

// linesFor returns the smallest power-of-two line count that holds the given number of terms.
func linesFor(terms int) int {
	return 1 << bits.Len(uint(max(terms*bloomBitsPerKey-1, 0)/lineBits))
}

func (f bloomFilter) line(term uint64) []byte {
	return f[lineOf(term, len(f)/lineSize)*lineSize:][:lineSize]
}

// lineOf selects a line by the low bits of term; bitOf uses the high bits.
func lineOf(term uint64, lines int) int { return int(term & uint64(lines-1)) }

func bitOf(term uint64, i int) int { return int((term>>(10+9*i))&511) * lineBits >> 9 }

func (f bloomFilter) add(term uint64) {
	line := f.line(term)
	for i := range bloomHashes {
		bit := bitOf(term, i)
		line[bit>>3] |= 1 << (bit & 7)
	}
}

func mayContain(line []byte, term uint64) bool {
	for i := range bloomHashes {
		if bit := bitOf(term, i); line[bit>>3]&(1<<(bit&7)) == 0 {
			return false
		}
	}
	return true
}
