package blockstore

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// postings is the inverted index of a sealed segment, mapping fingerprints to blocks. It is divided
// into pages so that a term lookup reads only one.
//
// A record holds the delta from the previous fingerprint, the block count, and the blocks as deltas
// or as a bitmap, whichever is smaller. This is smaller and more precise than per-block Bloom
// filters (Zobel, Moffat and Ramamohanarao, "Inverted Files Versus Signature Files for Text
// Indexing", 1998).
type postings struct {
	pages postingsPages
	bytes []byte
	last  uint32 // most recently added fingerprint
}

// postingsPages holds the first fingerprint and the end offset of each page, relative to the first
// page. Each page starts with its checksum.
type postingsPages []struct{ first, end uint32 }

func (s postingsPages) offset(i int) uint32 {
	if i == 0 {
		return 0
	}
	return s[i-1].end
}

const (
	// postingsPageBytes is the size at which a new page is started.
	postingsPageBytes = 4096
	// postingsEntrySize is the encoded size of one element of postingsPages.
	postingsEntrySize = 8
)

// buildPostings inverts the sorted fingerprint lists of all blocks. It processes one value of the
// high byte at a time to stay within the CPU cache.
func buildPostings(lists [][]uint32) *postings {
	p, next := new(postings), make([]int, len(lists))
	var part, scratch []uint64
	for upper := range uint32(256) {
		pairs := part[:0] // fingerprint<<32 | block
		for block, fingerprints := range lists {
			at := next[block]
			for ; at < len(fingerprints) && fingerprints[at]>>24 == upper; at++ {
				pairs = append(pairs, uint64(fingerprints[at])<<32|uint64(block))
			}

			next[block] = at
		}

		scratch = slices.Grow(scratch[:0], len(pairs))[:len(pairs)]
		radixSort(pairs, scratch, 32)
		part = pairs
		for len(pairs) > 0 {
			n := 1
			for n < len(pairs) && pairs[n]>>32 == pairs[0]>>32 {
				n++
			}
			p.appendRecord(pairs[:n], len(lists))
			pairs = pairs[n:]
		}
	}
	p.finishPage()
	return p
}

// appendRecord encodes the postings of one fingerprint. blocks is the segment's block count.
func (p *postings) appendRecord(pairs []uint64, blocks int) {
	fp := uint32(pairs[0] >> 32)
	if n := len(p.pages); n == 0 || len(p.bytes)-int(p.pages.offset(n-1)) >= postingsPageBytes {
		p.finishPage()
		p.pages, p.last = append(p.pages, struct{ first, end uint32 }{first: fp}), fp
		p.bytes = append(p.bytes, 0, 0, 0, 0)
	}

	p.bytes = binary.AppendUvarint(binary.AppendUvarint(p.bytes, uint64(fp-p.last)), uint64(len(pairs)))
	p.last = fp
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

func (p *postings) finishPage() {
	if n := len(p.pages); n > 0 {
		p.pages[n-1].end = uint32(len(p.bytes))
		b := p.bytes[p.pages.offset(n-1):]
		binary.LittleEndian.PutUint32(b, checksum(b[4:]))
	}
}

// lookupTerm adds the blocks of s that contain the fingerprint to the set.
func (x *index) lookupTerm(s *segment, fp uint32, to blockSet) error {
	i := sort.Search(len(x.postingsPages), func(i int) bool { return x.postingsPages[i].first > fp }) - 1
	if i < 0 {
		return nil
	}

	begin := x.postingsPages.offset(i)
	b := make([]byte, x.postingsPages[i].end-begin)
	if n, err := x.file.ReadAt(b, x.postingsOffset+int64(begin)); n < len(b) {
		return errors.Join(s.corruption(0, "truncated index"), err)
	}
	if len(b) < 4 || binary.LittleEndian.Uint32(b) != checksum(b[4:]) {
		return s.corruption(0, "index checksum mismatch")
	}

	r, bits := codec.Reader{Buf: b[4:]}, (len(s.blocks)+7)/8
	for at := x.postingsPages[i].first; len(r.Buf) > 0 && at <= fp; {
		at += uint32(r.Uvarint())
		n, wanted := int(r.Uvarint()), at == fp
		if n >= bits {
			for i, mask := range r.Next(uint64(bits)) {
				if wanted {
					to[i/8] |= uint64(mask) << (i % 8 * 8)
				}
			}
			continue
		}

		for block := 0; n > 0; n-- {
			if block += int(r.Uvarint()); wanted && block < len(s.blocks) {
				to.add(block)
			}
		}
	}
	return nil
}
