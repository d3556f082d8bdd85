package blockstore

import (
	"encoding/binary"
	"errors"
	"math/bits"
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

// search returns the page that would contain fp, or -1 if fp precedes all pages.
func (s postingsPages) search(fp uint32) int {
	return sort.Search(len(s), func(i int) bool { return s[i].first > fp }) - 1
}

// groupBlocks is the number of blocks whose fingerprint lists a termIndex inverts together.
const groupBlocks = 64

// termIndex maps fingerprints to the blocks of the active segment. Most terms occur in many blocks, so
// postings are several times smaller than a list per block. The zero value is empty.
type termIndex struct {
	groups []*postings // each covers groupBlocks blocks
	lists  [][]uint32  // sorted fingerprints of each later block
}

// add appends a block. fingerprints is nil if its terms are unknown.
func (x *termIndex) add(fingerprints []uint32) {
	x.lists = append(x.lists, fingerprints)
	if len(x.lists) < groupBlocks {
		return
	}

	group := (&termIndex{lists: x.lists}).postings()
	group.bytes = slices.Clone(group.bytes) // drops the spare capacity
	x.groups = append(x.groups, group)
	x.lists = nil
}

// visit calls found for each fingerprint in [from, to] and each of its blocks, which ascend.
func (x *termIndex) visit(from, to uint32, found func(fp uint32, block int)) {
	firstBlock := 0
	foundInGroup := func(fp uint32, block int) { found(fp, firstBlock+block) }

	for _, p := range x.groups {
		for i := max(p.pages.search(from), 0); i < len(p.pages) && p.pages[i].first <= to; i++ {
			page := p.bytes[p.pages.offset(i):p.pages[i].end]
			visitPage(page, p.pages[i].first, groupBlocks, from, to, foundInGroup)
		}

		firstBlock += groupBlocks
	}

	for block, list := range x.lists {
		for i, _ := slices.BinarySearch(list, from); i < len(list) && list[i] <= to; i++ {
			found(list[i], firstBlock+block)
		}
	}
}

func (x *termIndex) sizeBytes() (n int) {
	for _, p := range x.groups {
		n += len(p.bytes)
	}

	for _, list := range x.lists {
		n += 4 * len(list)
	}
	return n
}

// postings inverts the fingerprints of all blocks. It processes one range of fingerprints at a time to
// stay within the CPU cache.
func (x *termIndex) postings() *postings {
	const ranges, rangeSize = 64, (1 << 32) / 64

	p, blocks := new(postings), len(x.groups)*groupBlocks+len(x.lists)
	var part, scratch []uint64 // fingerprint<<32 | block
	collect := func(fp uint32, block int) { part = append(part, uint64(fp)<<32|uint64(block)) }

	for i := range uint32(ranges) {
		part = part[:0]
		x.visit(i*rangeSize, i*rangeSize+(rangeSize-1), collect)

		scratch = slices.Grow(scratch[:0], len(part))[:len(part)]
		radixSort(part, scratch, 32)

		for pairs := part; len(pairs) > 0; {
			n := 1
			for n < len(pairs) && pairs[n]>>32 == pairs[0]>>32 {
				n++
			}

			p.appendRecord(pairs[:n], blocks)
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
	i := x.search(fp)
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

	visitPage(b, x.postingsPages[i].first, len(s.blocks), fp, fp, func(_ uint32, block int) { to.add(block) })
	return nil
}

// visitPage is like termIndex.visit for one page, which starts at the fingerprint first. blocks is the
// block count with which it was encoded.
func visitPage(page []byte, first uint32, blocks int, from, to uint32, found func(fp uint32, block int)) {
	r, bitmapBytes := codec.Reader{Buf: page[4:]}, (blocks+7)/8

	for fp := first; len(r.Buf) > 0; {
		fp += uint32(r.Uvarint())
		if fp > to {
			return
		}

		n, wanted := int(r.Uvarint()), fp >= from
		if n < bitmapBytes {
			for block := 0; n > 0; n-- {
				block += int(r.Uvarint())
				if wanted && block < blocks {
					found(fp, block)
				}
			}
			continue
		}

		bitmap := r.Next(uint64(bitmapBytes))
		for i := 0; wanted && i < len(bitmap); i++ {
			for mask := bitmap[i]; mask != 0; mask &= mask - 1 {
				found(fp, 8*i+bits.TrailingZeros8(mask))
			}
		}
	}
}
