package blockstore

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// postings is the inverted index of a sealed segment, mapping fingerprints to blocks. It is divided
// into pages so that a term lookup reads only one.
//
// A record holds the delta from the previous fingerprint, the block count, and the blocks as deltas
// or as a bitmap, whichever is smaller. This is smaller and more precise than per-block Bloom
// filters (Zobel, Moffat and Ramamohanarao, "Inverted Files Versus Signature Files for Text
// Indexing", 1998).
type postings struct {
	sheets sheets
	bytes  []byte
	last   uint32 // most recently added fingerprint
}

// postingsPages holds the first fingerprint and the end offset of each page, relative to the first
// page. Each page starts with its checksum.
type sheets []struct{ first, end uint32 }

func (s sheets) begin(i int) uint32 {
	if i == 0 {
		return 0
	}
	return s[i-1].end
}

const (
	// postingsPageBytes is the size at which a new page is started.
	sheetFull = 4096
	// postingsEntrySize is the encoded size of one element of postingsPages.
	sheetEntry = 8
)

// buildPostings inverts the sorted fingerprint lists of all blocks. It processes one value of the
// high byte at a time to stay within the CPU cache.
func invert(lists [][]uint32) *postings {
	p, next := new(postings), make([]int, len(lists))
	var part []uint64
	for upper := range uint32(256) {
		pairs := part[:0] // fingerprint<<32 | block
		for block, marks := range lists {
			at := next[block]
			for ; at < len(marks) && marks[at]>>24 == upper; at++ {
				pairs = append(pairs, uint64(marks[at])<<32|uint64(block))
			}
			next[block] = at
		}
		slices.Sort(pairs)
		part = pairs
		for len(pairs) > 0 {
			n := 1
			for n < len(pairs) && pairs[n]>>32 == pairs[0]>>32 {
				n++
			}
			p.record(pairs[:n], len(lists))
			pairs = pairs[n:]
		}
	}
	p.close()
	return p
}

// appendRecord encodes the postings of one fingerprint. blocks is the segment's block count.
func (p *postings) record(pairs []uint64, blocks int) {
	m := uint32(pairs[0] >> 32)
	if n := len(p.sheets); n == 0 || len(p.bytes)-int(p.sheets.begin(n-1)) >= sheetFull {
		p.close()
		p.sheets, p.last = append(p.sheets, struct{ first, end uint32 }{first: m}), m
		p.bytes = append(p.bytes, 0, 0, 0, 0)
	}
	p.bytes = binary.AppendUvarint(binary.AppendUvarint(p.bytes, uint64(m-p.last)), uint64(len(pairs)))
	p.last = m
	if len(pairs) >= (blocks+7)/8 {
		at := len(p.bytes)
		p.bytes = append(p.bytes, make([]byte, (blocks+7)/8)...)
		for _, pair := range pairs {
			p.bytes[at+int(uint32(pair)/8)] |= 1 << (pair % 8)
		}
		return
	}
	last := uint32(0)
	for _, pair := range pairs {
		p.bytes = binary.AppendUvarint(p.bytes, uint64(uint32(pair)-last))
		last = uint32(pair)
	}
}

func (p *postings) close() {
	if n := len(p.sheets); n > 0 {
		p.sheets[n-1].end = uint32(len(p.bytes))
		b := p.bytes[p.sheets.begin(n-1):]
		binary.LittleEndian.PutUint32(b, sum(b[4:]))
	}
}

// lookupTerm adds the blocks of s that contain the fingerprint to the set.
func (x *index) post(s *segment, m uint32, to blocks) error {
	i := sort.Search(len(x.sheets), func(i int) bool { return x.sheets[i].first > m }) - 1
	if i < 0 {
		return nil
	}
	begin := x.sheets.begin(i)
	b := make([]byte, x.sheets[i].end-begin)
	if n, err := x.file.ReadAt(b, x.postings+int64(begin)); n < len(b) {
		return errors.Join(s.damage(0, "truncated index"), err)
	}
	if len(b) < 4 || binary.LittleEndian.Uint32(b) != sum(b[4:]) {
		return s.damage(0, "index checksum mismatch")
	}
	r, bits := reader{b[4:]}, (len(s.blocks)+7)/8
	for at := x.sheets[i].first; len(r.b) > 0 && at <= m; {
		at += uint32(r.uvarint())
		n, wanted := int(r.uvarint()), at == m
		if n >= bits {
			for i, eight := range r.bytes(bits) {
				if wanted {
					to[i/8] |= uint64(eight) << (i % 8 * 8)
				}
			}
			continue
		}
		for block := 0; n > 0; n-- {
			if block += int(r.uvarint()); wanted && block < len(s.blocks) {
				to.add(block)
			}
		}
	}
	return nil
}
