package filter

import (
	"math/bits"
	"unicode"
	"unicode/utf8"
)

// trigramFilter is a Bloom filter, with two hash functions, of the sequences of three characters in
// a set of strings. Its length is a power of two. It ignores case, and treats all digits as equal so
// that IDs do not fill it. It is persisted, so the hash functions must not change.
type trigramFilter []byte

const minTrigramFilterBytes, maxTrigramFilterBytes = 8, 512

// add adds the trigrams of text.
func (f trigramFilter) add(text []byte) {
	f.visit(text, func(index uint64, mask byte) { f[index] |= mask })
}

// mayContain reports whether one of the strings may contain text, in any case.
func (f trigramFilter) mayContain(text string) bool {
	missing := byte(0)
	f.visit([]byte(text), func(index uint64, mask byte) { missing |= mask &^ f[index] })
	return missing == 0
}

// visit calls found with the bits of each trigram of text.
func (f trigramFilter) visit(text []byte, found func(index uint64, mask byte)) {
	const runeBits = 21

	indexMask := uint64(len(f) - 1)
	trigram, runes := uint64(0), 0
	for _, r := range string(text) {
		trigram = (trigram<<runeBits | uint64(normalizeRune(r))) & (1<<(3*runeBits) - 1)
		if runes++; runes < 3 {
			continue
		}

		hash := trigram * 0x9e3779b97f4a7c15
		found(hash>>55&indexMask, 1<<(hash>>52&7))
		found(hash>>43&indexMask, 1<<(hash>>40&7))
	}
}

// normalizeRune returns '0' for a digit, and otherwise the smallest rune that equals r in any case.
func normalizeRune(r rune) rune {
	switch {
	case r >= utf8.RuneSelf:
		return smallestFold(r)
	case 'a' <= r && r <= 'z':
		return r - 'a' + 'A'
	case '0' <= r && r <= '9':
		return '0'
	}
	return r
}

func smallestFold(r rune) rune {
	smallest := r
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		smallest = min(smallest, other)
	}
	return smallest
}

// shrink halves f in place until it has at most maxBytes, and then for as long as at most an eighth
// of its bits are set. The false positive rate of a trigram is then below 6%, unless maxBytes applies.
func (f trigramFilter) shrink(maxBytes int) trigramFilter {
	for len(f) > minTrigramFilterBytes {
		if setBits(f) > len(f) && len(f) <= maxBytes {
			break
		}

		half := len(f) / 2
		for i, b := range f[half:] {
			f[i] |= b
		}

		f = f[:half]
	}
	return f
}

func setBits(filter []byte) (n int) {
	for _, b := range filter {
		n += bits.OnesCount8(b)
	}
	return n
}
