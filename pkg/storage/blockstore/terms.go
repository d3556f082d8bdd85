package blockstore

import (
	"encoding/binary"
	"slices"
)

// fingerprint returns the stored upper half of a term. With 400,000 terms in a segment, the false
// positive rate is 1 in 10,000.
func mark(term uint64) uint32 { return uint32(term >> 32) }

// collectFingerprints returns the sorted, unique fingerprints of the chunks, or nil if any chunk's
// terms are unknown.
func (w *writer) marksOf(pieces []Piece) []uint32 {
	w.marks = w.marks[:0]
	for i := range pieces {
		if pieces[i].Terms == nil {
			return nil
		}
		for _, t := range pieces[i].Terms {
			w.marks = append(w.marks, mark(t))
		}
	}
	w.spare = slices.Grow(w.spare[:0], len(w.marks))[:len(w.marks)]
	sortMarks(w.marks, w.spare)
	return append([]uint32{}, slices.Compact(w.marks)...)
}

// radixSort is an LSD radix sort (Knuth, TAOCP vol. 3, section 5.2.5), which suits the thousands of
// uniformly distributed values in a block. Both slices must have the same length.
func sortMarks(marks, spare []uint32) {
	for shift := 0; shift < 32; shift += 8 {
		var next [256]uint32
		for _, m := range marks {
			next[m>>shift&0xff]++
		}
		at := uint32(0)
		for i, n := range next {
			next[i] = at
			at += n
		}
		for _, m := range marks {
			to := &next[m>>shift&0xff]
			spare[*to] = m
			*to++
		}
		marks, spare = spare, marks
	}
}

// appendFingerprints encodes a sorted list as a count followed by deltas.
func appendMarks(dst []byte, marks []uint32) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(marks)))
	last := uint32(0)
	for _, m := range marks {
		dst = binary.AppendUvarint(dst, uint64(m-last))
		last = m
	}
	return dst
}

// parseFingerprints decodes a list whose checksum has already been verified.
func parseMarks(b []byte) []uint32 {
	r := reader{b}
	marks := make([]uint32, min(r.uvarint(), uint64(len(r.b))))
	last := uint32(0)
	for i := range marks {
		last += uint32(r.uvarint())
		marks[i] = last
	}
	return marks
}

// blockSet is a bitmap of block indexes within a segment.
type blocks []uint64

func newBlocks(n int) blocks { return make(blocks, (n+63)/64) }

func (b blocks) add(i int)      { b[i/64] |= 1 << (i % 64) }
func (b blocks) has(i int) bool { return b[i/64]>>(i%64)&1 != 0 }

func (b blocks) keep(other blocks) {
	for i := range b {
		b[i] &= other[i]
	}
}

// matchingBlocks returns the blocks of s that may contain all terms.
func (a *Archive) with(s *segment, terms []uint64) blocks {
	all, unlisted := newBlocks(len(s.blocks)), newBlocks(len(s.blocks))
	for i := range s.blocks {
		all.add(i)
		if s.blocks[i].Terms == 0 || s.blocks[i].Unlisted != 0 {
			unlisted.add(i)
		}
	}
	for _, t := range terms {
		found := slices.Clone(unlisted)
		if err := s.post(mark(t), found); err != nil {
			a.spoilt(s, err)
			continue // the term cannot be used to exclude blocks
		}
		all.keep(found)
	}
	return all
}

// lookupTerm adds the blocks that contain the fingerprint to the set.
func (s *segment) post(m uint32, to blocks) error {
	if s.index != nil {
		return s.index.post(s, m, to)
	}
	for i, marks := range s.marks {
		if _, ok := slices.BinarySearch(marks, m); ok {
			to.add(i)
		}
	}
	return nil
}

// reader consumes values from b. It returns zero values once b is exhausted or malformed.
type reader struct{ b []byte }

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b = nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

func (r *reader) bytes(n int) []byte {
	n = min(n, len(r.b))
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}
