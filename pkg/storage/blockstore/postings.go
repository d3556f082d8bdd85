package blockstore

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// postings say of every mark in a full segment which blocks list it. They are cut into sheets; a search for a term reads one.
//
// A record has the gap to the mark before in the sheet, the number of blocks, and the blocks: the gaps between them, or a
// bit each if that takes less. Such an inverted file is smaller than signatures of the blocks, as Bloom filters are, and
// names no blocks in vain (Zobel, Moffat, Ramamohanarao: Inverted Files Versus Signature Files for Text Indexing, 1998).
type postings struct {
	sheets sheets
	bytes  []byte
	last   uint32 // mark
}

// sheets lists them by their first marks, and says where each ends, counted from the beginning of the first one. A sheet
// begins with the sum of the rest of it.
type sheets []struct{ first, end uint32 }

// begin tells where sheet i begins.
func (s sheets) begin(i int) uint32 {
	if i == 0 {
		return 0
	}
	return s[i-1].end
}

const (
	// sheetFull is the size from which a sheet takes no more.
	sheetFull = 4096
	// sheetEntry is the size of what the index keeps in memory of a sheet.
	sheetEntry = 8
)

// invert makes postings of the lists of all blocks: of a 256th of the marks at a time, as that stays in the cache.
func invert(lists [][]uint32) *postings {
	p, next := new(postings), make([]int, len(lists))
	var part []uint64
	for upper := range uint32(256) {
		pairs := part[:0] // mark, block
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

// record appends the blocks, out of so many, that list a mark.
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

// close ends the last sheet.
func (p *postings) close() {
	if n := len(p.sheets); n > 0 {
		p.sheets[n-1].end = uint32(len(p.bytes))
		b := p.bytes[p.sheets.begin(n-1):]
		binary.LittleEndian.PutUint32(b, sum(b[4:]))
	}
}

// post adds the blocks of s that list a mark.
func (x *index) post(s *segment, m uint32, to blocks) error {
	i := sort.Search(len(x.sheets), func(i int) bool { return x.sheets[i].first > m }) - 1
	if i < 0 {
		return nil
	}
	begin := x.sheets.begin(i)
	b := make([]byte, x.sheets[i].end-begin)
	if n, err := x.file.ReadAt(b, x.postings+int64(begin)); n < len(b) {
		return errors.Join(s.damage(0, "its index is cut"), err)
	}
	if len(b) < 4 || binary.LittleEndian.Uint32(b) != sum(b[4:]) {
		return s.damage(0, "wrong sum in its index")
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
