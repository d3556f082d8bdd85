package blockstore

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// block is a block loaded for reading.
type block struct {
	segment *segment
	head    head
	found   []Found
	data    [][]byte // data of each chunk; nil until decompressed
}

// openBlock returns the block at p, or nil if it is dropped or unreadable. Corruption is reported.
func (a *Archive) open(p Place) *block {
	a.mu.RLock()
	defer a.mu.RUnlock()
	b, err := a.block(p)
	if err != nil {
		a.report(err)
		return nil
	}
	return b
}

// block reads the entries of the block at p. The caller must hold mu.
func (a *Archive) block(p Place) (*block, error) {
	if a.tail.holds(p) {
		return a.tail.block(nil), nil
	}
	s, offset := a.segment(p.Segment), p.Offset
	if next := a.segment(p.Segment + 1); next != nil && offset != 0 && next.previous == offset {
		s, offset = next, headerSize
	}
	if s == nil {
		return nil, ErrGone
	}
	h, err := s.block(offset)
	if err != nil {
		return nil, err
	}
	found, err := s.entries(h)
	return &block{segment: s, head: *h, found: found}, err
}

// segment returns the segment with the given number, or nil. The caller must hold mu.
func (a *Archive) segment(number uint64) *segment {
	i, ok := slices.BinarySearchFunc(a.segments, number, func(s *segment, n uint64) int { return cmp.Compare(s.number, n) })
	if !ok {
		return nil
	}
	return a.segments[i]
}

// decompress loads the chunk data. The caller must hold Store.mu.
func (b *block) unpack() error {
	if b.data != nil {
		return nil
	}
	raw, err := b.segment.body(&b.head)
	if err != nil {
		return err
	}
	data, wrong := make([][]byte, len(b.found)), b.segment.damage(b.head.Offset, "chunk lengths do not match the block size")
	for i := range b.found {
		n := int(b.found[i].length)
		if n > len(raw) {
			return wrong
		}
		data[i], raw = raw[:n:n], raw[n:]
	}
	if len(raw) > 0 {
		return wrong
	}
	b.data = data
	return nil
}

func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		d.Close()
		return err
	}
	return d.Close()
}
