package blockstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
)

// ErrDropped is returned when reading a chunk whose segment has been dropped.
var ErrDropped = errors.New("segment was dropped")

// CorruptionError describes an unreadable region of the store.
type CorruptionError struct {
	Segment, Offset uint64
	Reason          string
}

// Error implements error.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("segment %d is corrupt at byte %d: %s", e.Segment, e.Offset, e.Reason)
}

// IsLost reports whether err indicates dropped or corrupt data rather than an I/O error.
func IsLost(err error) bool {
	var d *CorruptionError
	return errors.Is(err, ErrDropped) || errors.As(err, &d)
}

// segment is a file of blocks. Store.mu guards its mutable fields.
type segment struct {
	number uint64
	// previous is the end offset of the preceding segment. If nonzero, it serves as the Location of
	// this segment's first block.
	previous uint64
	file     vfs.File // nil once closed
	blocks   []blockHeader
	bounds   bounds
	end      uint64
	// A sealed segment uses index; the active one uses newest and terms.
	index  *index
	newest map[id.Trace]chunkRef
	terms  termIndex

	bodies sync.Pool // of *[]byte, for readBody
}

// chunkRef is the start of a chunk and its place in a segment.
type chunkRef struct {
	start        int64
	block, index uint32
}

// findActive returns the newest chunk with the given ID in a segment that is not sealed.
func (s *segment) findActive(t id.Trace) (Entry, bool) {
	ref, ok := s.newest[t]
	if !ok {
		return Entry{}, false
	}

	at := s.location(s.blocks[ref.block].Offset)
	at.Index = ref.index
	return Entry{Position: Position{Start: ref.start, ID: t}, Location: at}, true
}

// indexBytes returns the approximate memory of the indexes of s.
func (s *segment) indexBytes() int {
	const perNewest = 48

	sizeBytes := cap(s.blocks)*blockHeaderSize + len(s.newest)*perNewest + s.terms.sizeBytes()
	if x := s.index; x != nil {
		sizeBytes += len(x.ids) + len(x.first)*len(id.Trace{}) + len(x.postingsPages)*postingsEntrySize
	}
	return sizeBytes
}

func (s *segment) lastWriteTime() int64 {
	if len(s.blocks) == 0 {
		return 0
	}
	return s.blocks[len(s.blocks)-1].Written
}

func (s *segment) add(h *blockHeader, found []Entry, fingerprints []uint32) {
	for _, f := range found {
		s.newest[f.ID] = chunkRef{start: f.Start, block: uint32(len(s.blocks)), index: f.Location.Index}
	}

	s.terms.add(fingerprints)
	s.blocks = append(s.blocks, *h)
	s.bounds = s.bounds.union(h.bounds)

	s.end = h.Offset + uint64(h.size())
}

// block returns the header of the block at offset.
func (s *segment) block(offset uint64) (*blockHeader, error) {
	i, ok := slices.BinarySearchFunc(s.blocks, offset, func(h blockHeader, at uint64) int { return cmp.Compare(h.Offset, at) })
	if !ok {
		return nil, s.corruption(offset, "no valid block at this offset")
	}
	return &s.blocks[i], nil
}

// location returns the Location of the block at offset.
func (s *segment) location(offset uint64) Location {
	if offset == fileHeaderSize && s.previous != 0 {
		return Location{Segment: s.number - 1, Offset: s.previous}
	}
	return Location{Segment: s.number, Offset: offset}
}

func (s *segment) corruption(offset uint64, reason string) *CorruptionError {
	return &CorruptionError{s.number, offset, reason}
}

// read returns n bytes at offset. A short read is reported as corruption.
func (s *segment) read(offset uint64, n int) ([]byte, error) {
	return s.readInto(make([]byte, n), offset)
}

// readInto is like read, but fills and returns b.
func (s *segment) readInto(b []byte, offset uint64) ([]byte, error) {
	if s.file == nil {
		return nil, ErrDropped
	}

	got, err := s.file.ReadAt(b, int64(offset))
	if got == len(b) {
		return b, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return nil, s.corruption(offset, "unexpected end of file")
	}
	return nil, fmt.Errorf("read segment %d: %w", s.number, err)
}

func (s *segment) entries(h *blockHeader) ([]Entry, error) {
	b, err := s.read(h.Offset, blockHeaderSize+int(h.Count)*entrySize)
	if err != nil {
		return nil, err
	}
	if checksum(b[blockHeaderSize:]) != h.EntriesChecksum {
		return nil, s.corruption(h.Offset, "entries checksum mismatch")
	}

	found := make([]Entry, h.Count)
	for i := range found {
		found[i] = parseEntry(s.location(h.Offset), b, i)
	}
	return found, nil
}

// readFingerprints returns nil if the block's terms are unknown.
func (s *segment) readFingerprints(h *blockHeader) ([]uint32, error) {
	if h.TermsSize == 0 {
		return nil, nil
	}

	b, err := s.read(h.Offset+uint64(h.termsOffset()), int(h.TermsSize))
	if err != nil {
		return nil, err
	}
	if checksum(b) != h.TermsChecksum {
		return nil, s.corruption(h.Offset, "terms checksum mismatch")
	}
	return parseFingerprints(b), nil
}

// readBody verifies the compressed body of a block and passes it to use, if not nil, which must not
// retain it.
func (s *segment) readBody(h *blockHeader, use func(compressed []byte) error) error {
	buf, ok := s.bodies.Get().(*[]byte)
	if !ok {
		buf = new([]byte)
	}
	defer s.bodies.Put(buf)

	*buf = slices.Grow((*buf)[:0], int(h.CompressedSize))
	b, err := s.readInto((*buf)[:h.CompressedSize], h.Offset+uint64(h.bodyOffset()))
	switch {
	case err != nil:
		return err
	case checksum(b) != h.BodyChecksum:
		return s.corruption(h.Offset, "body checksum mismatch")
	case use == nil:
		return nil
	}
	return use(b)
}

// decompressBody fills raw, which has h.RawSize bytes, with the chunk data of a block.
func (s *segment) decompressBody(h *blockHeader, raw []byte) error {
	return s.readBody(h, func(compressed []byte) error {
		if decoded, err := s2.Decode(raw, compressed); err != nil || len(decoded) != len(raw) {
			return s.corruption(h.Offset, "body cannot be decompressed")
		}
		return nil
	})
}

// scan rebuilds the block list from the file up to end, reporting and skipping corrupt regions.
func (s *segment) scan(end uint64, report func(error)) error {
	s.newest, s.blocks, s.terms, s.bounds = make(map[id.Trace]chunkRef), nil, termIndex{}, emptyBounds()
	corruptStart := uint64(0) // start of the current corrupt region
	for at := uint64(fileHeaderSize); at < end; {
		h, err := s.headerAt(at, end)
		if err != nil {
			return err
		}

		if h == nil {
			if corruptStart == 0 {
				corruptStart = at
			}

			at += align
			continue
		}

		if corruptStart != 0 {
			report(s.corruption(corruptStart, fmt.Sprintf("%d bytes contain no valid block", at-corruptStart)))
			corruptStart = 0
		}

		found, err := s.entries(h)
		if err != nil {
			report(err)
		} else {
			fingerprints, err := s.readFingerprints(h)
			if err != nil { // the block must then match every term
				report(err)

				h.TermsCorrupt = 1
			}

			s.add(h, found, fingerprints)
		}

		at += uint64(h.size())
	}

	if corruptStart != 0 {
		report(s.corruption(corruptStart, fmt.Sprintf("%d bytes contain no valid block", end-corruptStart)))
	}

	s.end = end
	return nil
}

// headerAt returns the block header at the offset, or nil if there is no valid one.
func (s *segment) headerAt(at, end uint64) (*blockHeader, error) {
	var b [blockHeaderSize]byte
	n, err := s.file.ReadAt(b[:], int64(at))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read segment %d: %w", s.number, err)
	}
	var h blockHeader
	if n < blockHeaderSize || binary.LittleEndian.Uint32(b[:]) != blockMagic || !decodeHeader(b[:], &h, blockHeaderSize, blockChecksumEnd) {
		return nil, nil
	}
	if h.Segment != s.number || h.Offset != at || at+uint64(h.size()) > end {
		return nil, nil
	}
	return &h, nil
}
