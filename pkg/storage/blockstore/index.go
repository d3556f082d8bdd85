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
	file  vfs.File
	ids   filter
	first []id.Trace // first ID of each ID page
	pages int64      // file offset of the ID pages
	sheets
	postings int64 // file offset of the postings pages
}

// find returns the newest chunk with the given ID.
func (x *index) find(s *segment, t id.Trace) (Found, bool, error) {
	if term := termOf(t); !has(x.ids.line(term), term) {
		return Found{}, false, nil
	}
	page := sort.Search(len(x.first), func(i int) bool { return x.first[i].Compare(t) > 0 }) - 1
	if page < 0 {
		return Found{}, false, nil
	}
	b := make([]byte, pageSize)
	if n, err := x.file.ReadAt(b, x.pages+int64(page)*pageSize); n < pageSize {
		return Found{}, false, errors.Join(s.damage(0, "truncated index"), err)
	}
	count := int(binary.LittleEndian.Uint32(b[4:]))
	if binary.LittleEndian.Uint32(b) != sum(b[4:]) || count > pageRecords {
		return Found{}, false, s.damage(0, "index checksum mismatch")
	}
	record := func(i int) []byte { return b[8+i*recordSize:][:recordSize] }
	i := sort.Search(count, func(i int) bool { return id.Trace(record(i)).Compare(t) >= 0 })
	if i == count || id.Trace(record(i)) != t {
		return Found{}, false, nil
	}
	at := binary.LittleEndian.Uint64(record(i)[24:])
	f := Found{Position: Position{ID: t, Start: int64(binary.LittleEndian.Uint64(record(i)[16:]))}, Place: s.place(at & maxOffset)}
	f.Place.Index = uint32(at >> 40)
	return f, true, nil
}

// termOf hashes an ID, since IDs are not necessarily random.
func termOf(t id.Trace) uint64 { return xxhash.Sum64(t[:]) }

func (s *segment) pack() []byte {
	ids := slices.SortedFunc(maps.Keys(s.newest), id.Trace.Compare)
	known, pages, p := newFilter(len(ids)), (len(ids)+pageRecords-1)/pageRecords, invert(s.marks)
	h := header{
		Magic: indexMagic, Version: version, Number: s.number, End: s.end,
		Blocks: uint32(len(s.blocks)), Lines: uint32(len(known) / lineSize), Pages: uint32(pages), Sheets: uint32(len(p.sheets)),
	}
	size := headerSize + len(s.blocks)*headSize + len(known) + pages*(16+pageSize) + len(p.sheets)*sheetEntry + len(p.bytes)
	b := make([]byte, headerSize, size)
	for i := range s.blocks {
		b = append(b, make([]byte, headSize)...)
		frame(b[len(b)-headSize:], &s.blocks[i], headSize, headSummed)
	}
	for _, t := range ids {
		known.add(termOf(t))
	}
	b = append(b, known...)
	for i := 0; i < len(ids); i += pageRecords {
		b = append(b, ids[i][:]...)
	}
	for _, sheet := range p.sheets {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, sheet.first), sheet.end)
	}
	h.Resident = sum(b[headerSize:])
	frame(b, &h, headerSize, headerSummed)
	for page := range slices.Chunk(ids, pageRecords) {
		start := len(b)
		b = binary.LittleEndian.AppendUint32(append(b, 0, 0, 0, 0), uint32(len(page)))
		for _, t := range page {
			f := s.newest[t]
			offset := f.Place.Offset
			if f.Place.Segment != s.number {
				offset = headerSize
			}
			b = binary.LittleEndian.AppendUint64(append(b, t[:]...), uint64(f.Start))
			b = binary.LittleEndian.AppendUint64(b, offset|uint64(f.Place.Index)<<40)
		}
		b = append(b, make([]byte, start+pageSize-len(b))...)
		binary.LittleEndian.PutUint32(b[start:], sum(b[start+4:]))
	}
	return append(b, p.bytes...)
}

var errIndex = errors.New("index is corrupt")

// loadIndex initializes s from its index file and, on success, takes ownership of the file.
func (s *segment) loadIndex(file vfs.File) error {
	var h header
	b := make([]byte, headerSize)
	if _, err := file.ReadAt(b, 0); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	if !unframe(b, &h, headerSize, headerSummed) || h.Magic != indexMagic || h.Number != s.number {
		return errIndex
	}
	if h.Version != version {
		return fmt.Errorf("unsupported index format version %d, expected %d", h.Version, version)
	}
	heads, lines, pages := int(h.Blocks)*headSize, int(h.Lines)*lineSize, int(h.Pages)*16
	b = make([]byte, heads+lines+pages+int(h.Sheets)*sheetEntry)
	if _, err := file.ReadAt(b, headerSize); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	if sum(b) != h.Resident {
		return errIndex
	}
	s.blocks, s.bounds = make([]head, h.Blocks), noBounds()
	for i := range s.blocks {
		if !unframe(b[i*headSize:], &s.blocks[i], headSize, headSummed) {
			return errIndex
		}
		s.bounds = s.bounds.and(s.blocks[i].bounds)
	}
	x := &index{file: file, ids: filter(slices.Clone(b[heads : heads+lines])), pages: headerSize + int64(len(b))}
	x.postings = x.pages + int64(h.Pages)*pageSize
	for b := b[heads+lines:][:pages]; len(b) > 0; b = b[16:] {
		x.first = append(x.first, id.Trace(b))
	}
	for b := b[heads+lines+pages:]; len(b) > 0; b = b[sheetEntry:] {
		x.sheets = append(x.sheets, struct{ first, end uint32 }{binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])})
	}
	s.index, s.newest, s.marks, s.end = x, nil, nil, h.End
	return nil
}
