package blockstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/id"
)

const (
	pageSize = 4096
	// An ID page record holds the ID, start time, block offset (5 bytes) and chunk index (3 bytes).
	recordSize          = 16 + 8 + 8
	pageRecords         = (pageSize - 8) / recordSize
	maxOffset, maxIndex = 1<<40 - 1, 1<<24 - 1
)

// index is the in-memory part of a sealed segment's index. Pages are read on demand.
type index struct {
	file          vfs.File
	ids           bloomFilter
	first         []id.Trace // first ID of each ID page
	idPagesOffset int64      // file offset of the ID pages
	postingsPages
	postingsOffset int64 // file offset of the postings pages
}

// find returns the newest chunk with the given ID.
func (x *index) find(s *segment, t id.Trace) (Entry, bool, error) {
	if term := termOf(t); !mayContain(x.ids.line(term), term) {
		return Entry{}, false, nil
	}

	page := sort.Search(len(x.first), func(i int) bool { return x.first[i].Compare(t) > 0 }) - 1
	if page < 0 {
		return Entry{}, false, nil
	}

	b := make([]byte, pageSize)
	if n, err := x.file.ReadAt(b, x.idPagesOffset+int64(page)*pageSize); n < pageSize {
		return Entry{}, false, errors.Join(s.corruption(0, "truncated index"), err)
	}

	count := int(binary.LittleEndian.Uint32(b[4:]))
	if binary.LittleEndian.Uint32(b) != checksum(b[4:]) || count > pageRecords {
		return Entry{}, false, s.corruption(0, "index checksum mismatch")
	}

	record := func(i int) []byte { return b[8+i*recordSize:][:recordSize] }
	i := sort.Search(count, func(i int) bool { return id.Trace(record(i)).Compare(t) >= 0 })
	if i == count || id.Trace(record(i)) != t {
		return Entry{}, false, nil
	}

	at := binary.LittleEndian.Uint64(record(i)[24:])
	f := Entry{Position: Position{ID: t, Start: int64(binary.LittleEndian.Uint64(record(i)[16:]))}, Location: s.location(at & maxOffset)}
	f.Location.Index = uint32(at >> 40)
	return f, true, nil
}

// termOf hashes an ID, since IDs are not necessarily random.
func termOf(t id.Trace) uint64 { return xxhash.Sum64(t[:]) }

func (s *segment) encodeIndex() []byte {
	ids := slices.SortedFunc(maps.Keys(s.newest), id.Trace.Compare)
	bloom, pages, p := newBloomFilter(len(ids)), (len(ids)+pageRecords-1)/pageRecords, s.terms.postings()
	h := fileHeader{
		Magic: indexMagic, Version: version, Number: s.number, End: s.end,
		Blocks: uint32(len(s.blocks)), BloomLines: uint32(len(bloom) / lineSize), IDPages: uint32(pages), PostingsPages: uint32(len(p.pages)),
	}
	size := fileHeaderSize + len(s.blocks)*blockHeaderSize + len(bloom) + pages*(16+pageSize) + len(p.pages)*postingsEntrySize + len(p.bytes)
	b := make([]byte, fileHeaderSize, size)
	for i := range s.blocks {
		b = append(b, make([]byte, blockHeaderSize)...)
		encodeHeader(b[len(b)-blockHeaderSize:], &s.blocks[i], blockHeaderSize, blockChecksumEnd)
	}

	for _, t := range ids {
		bloom.add(termOf(t))
	}

	b = append(b, bloom...)
	for i := 0; i < len(ids); i += pageRecords {
		b = append(b, ids[i][:]...)
	}

	for _, page := range p.pages {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, page.first), page.end)
	}

	h.ResidentChecksum = checksum(b[fileHeaderSize:])
	encodeHeader(b, &h, fileHeaderSize, fileChecksumEnd)

	for page := range slices.Chunk(ids, pageRecords) {
		start := len(b)
		b = binary.LittleEndian.AppendUint32(append(b, 0, 0, 0, 0), uint32(len(page)))
		for _, t := range page {
			ref := s.newest[t]

			b = binary.LittleEndian.AppendUint64(append(b, t[:]...), uint64(ref.start))
			b = binary.LittleEndian.AppendUint64(b, s.blocks[ref.block].Offset|uint64(ref.index)<<40)
		}

		b = append(b, make([]byte, start+pageSize-len(b))...)
		binary.LittleEndian.PutUint32(b[start:], checksum(b[start+4:]))
	}
	return append(b, p.bytes...)
}

var errCorruptIndex = errors.New("index is corrupt")

// loadIndex initializes s from its index file and, on success, takes ownership of the file.
func (s *segment) loadIndex(file vfs.File) error {
	var h fileHeader
	b := make([]byte, fileHeaderSize)
	if _, err := file.ReadAt(b, 0); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	if !decodeHeader(b, &h, fileHeaderSize, fileChecksumEnd) || h.Magic != indexMagic || h.Number != s.number {
		return errCorruptIndex
	}
	if h.Version != version {
		return fmt.Errorf("unsupported index format version %d, expected %d", h.Version, version)
	}

	headers, lines, pages := int(h.Blocks)*blockHeaderSize, int(h.BloomLines)*lineSize, int(h.IDPages)*16
	b = make([]byte, headers+lines+pages+int(h.PostingsPages)*postingsEntrySize)
	if _, err := file.ReadAt(b, fileHeaderSize); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	if checksum(b) != h.ResidentChecksum {
		return errCorruptIndex
	}

	s.blocks, s.bounds = make([]blockHeader, h.Blocks), emptyBounds()
	for i := range s.blocks {
		if !decodeHeader(b[i*blockHeaderSize:], &s.blocks[i], blockHeaderSize, blockChecksumEnd) {
			return errCorruptIndex
		}

		s.bounds = s.bounds.union(s.blocks[i].bounds)
	}

	x := &index{file: file, ids: bloomFilter(slices.Clone(b[headers : headers+lines])), idPagesOffset: fileHeaderSize + int64(len(b))}
	x.postingsOffset = x.idPagesOffset + int64(h.IDPages)*pageSize
	for b := b[headers+lines:][:pages]; len(b) > 0; b = b[16:] {
		x.first = append(x.first, id.Trace(b))
	}

	for b := b[headers+lines+pages:]; len(b) > 0; b = b[postingsEntrySize:] {
		x.postingsPages = append(x.postingsPages, struct{ first, end uint32 }{binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])})
	}

	s.index, s.newest, s.terms, s.end = x, nil, termIndex{}, h.End
	return nil
}
