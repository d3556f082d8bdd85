package blockstore

import (
	"encoding/binary"
	"slices"
)

// mark is what is kept of a term: its upper half. Of 400 000 terms in a segment, one in 10 000 that are not there seems to be.
func mark(term uint64) uint32 { return uint32(term >> 32) }

// marksOf gives the marks of the pieces of a block in order, each once; nil if the terms of one are not known.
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

// sortMarks sorts by one byte after the other, from the lowest (Knuth, "The Art of Computer Programming", vol. 3, 5.2.5): there are
// thousands of marks in a block, and they are even in all bits. spare is as long as marks.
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

// appendMarks writes marks that are in order: how many they are, and the gaps between them.
func appendMarks(dst []byte, marks []uint32) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(marks)))
	last := uint32(0)
	for _, m := range marks {
		dst = binary.AppendUvarint(dst, uint64(m-last))
		last = m
	}
	return dst
}

// parseMarks reads what appendMarks wrote, which has been checked by its sum.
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

// blocks is a set of blocks by their index in the segment.
type blocks []uint64

func newBlocks(n int) blocks { return make(blocks, (n+63)/64) }

func (b blocks) add(i int)      { b[i/64] |= 1 << (i % 64) }
func (b blocks) has(i int) bool { return b[i/64]>>(i%64)&1 != 0 }

// keep leaves what is in both.
func (b blocks) keep(other blocks) {
	for i := range b {
		b[i] &= other[i]
	}
}

// with gives the blocks of a segment that may have a piece with all terms, by the lists of their terms or, of an old one, by its filter.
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
			continue // whatever it could be in is looked at
		}
		all.keep(found)
	}
	for i := range s.blocks {
		if h := &s.blocks[i]; h.Lines > 0 && all.has(i) {
			may, err := s.may(h, terms)
			if a.report(err); err == nil && !may {
				all[i/64] &^= 1 << (i % 64)
			}
		}
	}
	return all
}

// post adds the blocks that list a mark.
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

// reader takes numbers off the front of bytes; 0 where there are none.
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
