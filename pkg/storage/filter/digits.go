package filter

// digitFilter is a Bloom filter, with two hash functions, of the sequences of five digits in a set of strings. It finds
// parts of IDs and numbers, which a trigramFilter cannot tell apart. Its length is a power of two, and an empty
// filter may contain everything. It is persisted, so the hash functions must not change.
type digitFilter []byte

const (
	// digitsPerSequence has enough combinations that a block with a thousand IDs lacks most of them.
	digitsPerSequence, digitSequences = 5, 100_000
	// maxDigitFilterBytes gives a false positive rate of 5% for a thousand sequences.
	maxDigitFilterBytes = 1 << 10
	// maxTotalDigitBytes bounds the filters of all columns.
	maxTotalDigitBytes = 4 << 10
)

// add adds the sequences of text.
func (f digitFilter) add(text []byte) {
	f.visit(text, func(index uint64, mask byte) { f[index] |= mask })
}

// mayContain reports whether one of the strings may contain the digits of text.
func (f digitFilter) mayContain(text string) bool {
	if len(f) == 0 {
		return true
	}

	missing := byte(0)
	f.visit([]byte(text), func(index uint64, mask byte) { missing |= mask &^ f[index] })
	return missing == 0
}

// visit calls found with the bits of each sequence of text.
func (f digitFilter) visit(text []byte, found func(index uint64, mask byte)) {
	indexMask := uint64(len(f) - 1)
	sequence, digits := uint64(0), 0

	for _, c := range text {
		if c < '0' || c > '9' {
			digits = 0
			continue
		}

		sequence = (sequence*10 + uint64(c-'0')) % digitSequences
		if digits++; digits < digitsPerSequence {
			continue
		}

		hash := (sequence + 1) * 0x9e3779b97f4a7c15
		hash = (hash ^ hash>>32) * 0x9e3779b97f4a7c15
		found(hash>>54&indexMask, 1<<(hash>>51&7))
		found(hash>>41&indexMask, 1<<(hash>>38&7))
	}
}

// shrink is like trigramFilter.shrink. It returns an empty filter if f needs more than maxBytes, or excludes too little.
func (f digitFilter) shrink(maxBytes int) digitFilter {
	f = digitFilter(trigramFilter(f).shrink(maxDigitFilterBytes))

	if isSaturated := setBits(f) > len(f)*8*3/4; isSaturated || len(f) > maxBytes {
		return f[:0]
	}
	return f
}
