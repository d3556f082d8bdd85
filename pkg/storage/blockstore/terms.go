package blockstore

import (
	"encoding/binary"
	"slices"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// fingerprint returns the stored upper half of a term. With 400,000 terms in a segment, the false
// positive rate is 1 in 10,000.
func fingerprint(term uint64) uint32 { return uint32(term >> 32) }

// collectFingerprints returns the sorted, unique fingerprints of the chunks, or nil if any chunk's
// terms are unknown.
func (w *writer) collectFingerprints(chunks []Chunk) []uint32 {
	w.fingerprints = w.fingerprints[:0]
	// Most terms repeat within a block, so recent ones are removed before sorting. The low bits select
	// an element, and its initial value does not have those bits.
	recent := [1024]uint32{0: 1}
	for i := range chunks {
		if chunks[i].Terms == nil {
			return nil
		}

		for _, t := range chunks[i].Terms {
			if fp := fingerprint(t); recent[fp%uint32(len(recent))] != fp {
				recent[fp%uint32(len(recent))] = fp
				w.fingerprints = append(w.fingerprints, fp)
			}
		}
	}

	w.scratch = slices.Grow(w.scratch[:0], len(w.fingerprints))[:len(w.fingerprints)]
	radixSort(w.fingerprints, w.scratch, 0)
	return append([]uint32{}, slices.Compact(w.fingerprints)...)
}

// radixSort sorts values stably by their 32 bits from lowBit on. It is an LSD radix sort (Knuth, TAOCP
// vol. 3, section 5.2.5), which suits thousands of fingerprints. scratch must have the same length.
func radixSort[T uint32 | uint64](values, scratch []T, lowBit uint) {
	for shift := lowBit; shift < lowBit+32; shift += 8 {
		var next [256]uint32
		for _, v := range values {
			next[byte(v>>shift)]++
		}

		at := uint32(0)
		for i, n := range next {
			next[i] = at
			at += n
		}

		for _, v := range values {
			to := &next[byte(v>>shift)]
			scratch[*to] = v
			*to++
		}

		values, scratch = scratch, values
	}
}

// appendFingerprints encodes a sorted list as a count followed by deltas.
func appendFingerprints(dst []byte, fingerprints []uint32) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(fingerprints)))
	last := uint32(0)
	for _, fp := range fingerprints {
		dst = binary.AppendUvarint(dst, uint64(fp-last))
		last = fp
	}
	return dst
}

// parseFingerprints decodes a list whose checksum has already been verified.
func parseFingerprints(b []byte) []uint32 {
	r := codec.Reader{Buf: b}
	fingerprints := make([]uint32, min(r.Uvarint(), uint64(len(r.Buf))))
	last := uint32(0)
	for i := range fingerprints {
		last += uint32(r.Uvarint())
		fingerprints[i] = last
	}
	return fingerprints
}

// blockSet is a bitmap of block indexes within a segment.
type blockSet []uint64

func newBlockSet(n int) blockSet { return make(blockSet, (n+63)/64) }

func (b blockSet) add(i int)      { b[i/64] |= 1 << (i % 64) }
func (b blockSet) has(i int) bool { return b[i/64]>>(i%64)&1 != 0 }

func (b blockSet) intersect(other blockSet) {
	for i := range b {
		b[i] &= other[i]
	}
}

// matchingBlocks returns the blocks of s that may contain all terms.
func (st *Store) matchingBlocks(s *segment, terms []uint64) blockSet {
	all, unindexed := newBlockSet(len(s.blocks)), newBlockSet(len(s.blocks))
	for i := range s.blocks {
		all.add(i)
		if s.blocks[i].TermsSize == 0 || s.blocks[i].TermsCorrupt != 0 {
			unindexed.add(i)
		}
	}

	for _, t := range terms {
		found := slices.Clone(unindexed)
		if err := s.lookupTerm(fingerprint(t), found); err != nil {
			st.discardIndex(s, err)
			continue // the term cannot be used to exclude blocks
		}
		all.intersect(found)
	}
	return all
}

// lookupTerm adds the blocks that contain the fingerprint to the set.
func (s *segment) lookupTerm(fp uint32, to blockSet) error {
	if s.index != nil {
		return s.index.lookupTerm(s, fp, to)
	}

	s.terms.visit(fp, fp, func(_ uint32, block int) { to.add(block) })
	return nil
}
