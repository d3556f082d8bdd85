package blockstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/id"
)

// ErrGone says that a piece was dropped with its segment.
var ErrGone = errors.New("dropped")

// Damage is the error for a part of the archive that cannot be read.
type Damage struct {
	Segment, Offset uint64
	What            string
}

// Error implements error.
func (d *Damage) Error() string {
	return fmt.Sprintf("segment %d is damaged at byte %d: %s", d.Segment, d.Offset, d.What)
}

// Lost tells of an error that some pieces cannot be read any more, and not that reading failed.
func Lost(err error) bool {
	var d *Damage
	return errors.Is(err, ErrGone) || errors.As(err, &d)
}

// segment is one file of blocks. Its blocks, end and newest are guarded by the archive's mu.
type segment struct {
	number uint64
	// previous is where the segment before ended. That is the place of the first block; 0: it has one of its own.
	previous uint64
	file     vfs.File // nil once closed
	blocks   []head
	bounds   bounds
	end      uint64
	// index finds ids and terms once the segment is full, newest and marks before. Those have the marks of each block, nil if
	// its terms are not known.
	index  *index
	newest map[id.Trace]Found
	marks  [][]uint32
}

// written is the time of the last Write.
func (s *segment) written() int64 {
	if len(s.blocks) == 0 {
		return 0
	}
	return s.blocks[len(s.blocks)-1].Written
}

// add makes a block part of the segment.
func (s *segment) add(h *head, found []Found, marks []uint32) {
	s.blocks, s.marks, s.bounds = append(s.blocks, *h), append(s.marks, marks), s.bounds.and(h.bounds)
	for _, f := range found {
		s.newest[f.ID] = f
	}
	s.end = h.Offset + uint64(h.size())
}

// block gives the head of the block at an offset.
func (s *segment) block(offset uint64) (*head, error) {
	i, ok := slices.BinarySearchFunc(s.blocks, offset, func(h head, at uint64) int { return cmp.Compare(h.Offset, at) })
	if !ok {
		return nil, s.damage(offset, "no block can be read there")
	}
	return &s.blocks[i], nil
}

// place gives the place of the block at an offset.
func (s *segment) place(offset uint64) Place {
	if offset == headerSize && s.previous != 0 {
		return Place{Segment: s.number - 1, Offset: s.previous}
	}
	return Place{Segment: s.number, Offset: offset}
}

func (s *segment) damage(offset uint64, what string) *Damage { return &Damage{s.number, offset, what} }

// read gives so many bytes from an offset. A file that is too short is damaged.
func (s *segment) read(offset uint64, n int) ([]byte, error) {
	if s.file == nil {
		return nil, ErrGone
	}
	b := make([]byte, n)
	got, err := s.file.ReadAt(b, int64(offset))
	if got == n {
		return b, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return nil, s.damage(offset, "the file ends before")
	}
	return nil, fmt.Errorf("read segment %d: %w", s.number, err)
}

// entries reads what is in a block.
func (s *segment) entries(h *head) ([]Found, error) {
	b, err := s.read(h.Offset, headSize+int(h.Count)*entrySize)
	if err != nil {
		return nil, err
	}
	if sum(b[headSize:]) != h.EntriesSum {
		return nil, s.damage(h.Offset, "wrong sum of its entries")
	}
	found := make([]Found, h.Count)
	for i := range found {
		found[i] = parseEntry(s.place(h.Offset), b, i)
	}
	return found, nil
}

// listed reads the marks of a block, nil if its terms are not known.
func (s *segment) listed(h *head) ([]uint32, error) {
	if h.Terms == 0 {
		return nil, nil
	}
	b, err := s.read(h.Offset+uint64(h.filterAt()), int(h.Terms))
	if err != nil {
		return nil, err
	}
	if sum(b) != h.TermsSum {
		return nil, s.damage(h.Offset, "wrong sum of its terms")
	}
	return parseMarks(b), nil
}

// packed reads the pieces of a block.
func (s *segment) packed(h *head) ([]byte, error) {
	b, err := s.read(h.Offset+uint64(h.bodyAt()), int(h.Packed))
	if err == nil && sum(b) != h.BodySum {
		err = s.damage(h.Offset, "wrong sum of its pieces")
	}
	return b, err
}

// body reads and unpacks the pieces of a block.
func (s *segment) body(h *head) ([]byte, error) {
	b, err := s.packed(h)
	if err != nil {
		return nil, err
	}
	raw, err := s2.Decode(make([]byte, h.Raw), b)
	if err != nil || len(raw) != int(h.Raw) {
		return nil, s.damage(h.Offset, "its pieces do not unpack")
	}
	return raw, nil
}

// may tells by the filter of a block whether it may have a piece with all terms.
func (s *segment) may(h *head, terms []uint64) (bool, error) {
	for _, t := range terms {
		at := h.Offset + uint64(h.filterAt()+lineOf(t, int(h.Lines))*lineSize)
		line, err := s.read(at, lineSize)
		if err != nil {
			return false, err
		}
		if !sound(line) {
			return false, s.damage(h.Offset, "wrong sum in its filter")
		}
		if !has(line, t) {
			return false, nil
		}
	}
	return true, nil
}

// scan finds the blocks up to end by reading the file. What cannot be read is told to report, and passed over.
func (s *segment) scan(end uint64, report func(error)) error {
	s.newest, s.blocks, s.marks, s.bounds = make(map[id.Trace]Found), nil, nil, noBounds()
	lost := uint64(0) // where unreadable bytes begin
	for at := uint64(headerSize); at < end; {
		h, err := s.headAt(at, end)
		if err != nil {
			return err
		}
		if h == nil {
			lost = cmp.Or(lost, at)
			at += align
			continue
		}
		if lost != 0 {
			report(s.damage(lost, fmt.Sprintf("%d bytes have no block", at-lost)))
			lost = 0
		}
		found, err := s.entries(h)
		if err != nil {
			report(err)
		} else {
			marks, err := s.listed(h)
			if err != nil { // then it may have anything
				report(err)
				h.Unlisted = 1
			}
			s.add(h, found, marks)
		}
		at += uint64(h.size())
	}
	if lost != 0 {
		report(s.damage(lost, fmt.Sprintf("%d bytes have no block", end-lost)))
	}
	s.end = end
	return nil
}

// headAt reads the head of a block that begins at an offset; nil if none does.
func (s *segment) headAt(at, end uint64) (*head, error) {
	var b [headSize]byte
	n, err := s.file.ReadAt(b[:], int64(at))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read segment %d: %w", s.number, err)
	}
	var h head
	if n < headSize || binary.LittleEndian.Uint32(b[:]) != blockMagic || !unframe(b[:], &h, headSize, headSummed) {
		return nil, nil
	}
	if h.Segment != s.number || h.Offset != at || at+uint64(h.size()) > end {
		return nil, nil
	}
	return &h, nil
}
