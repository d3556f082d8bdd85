package blockstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// SegmentInfo describes a segment, the unit of retention.
type Segment struct {
	Number uint64
	// Written is the time of the last write in Unix nanoseconds. For the only segment, the start
	// times of unflushed chunks count as writes.
	Written int64
	// MaxEnd is an upper bound on the end time of its chunks in Unix nanoseconds.
	Over int64
	// Blocks is the number of blocks.
	Blocks int
}

// Oldest returns the oldest segment, or false if there is none.
func (a *Archive) Oldest() (Segment, bool) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if len(a.segments) == 0 {
		return Segment{}, false
	}
	s := a.segments[0]
	out := Segment{Number: s.number, Written: s.written(), Blocks: len(s.blocks), Over: s.bounds.over()}
	if len(a.segments) == 1 {
		for _, f := range a.tail.found {
			out.Written = max(out.Written, f.Start)
			out.Over = max(out.Over, bounds{MaxStart: f.Start, MaxDuration: f.Duration}.over())
		}
	}
	return out, true
}

// BlockEntries returns the entries of a segment's nth block, or nil if it is corrupt. For the only
// segment, an index past the last block returns the unflushed chunks.
func (a *Archive) Pieces(segment uint64, block int) []Found {
	a.mu.RLock()
	defer a.mu.RUnlock()
	s := a.segment(segment)
	switch {
	case s == nil:
		return nil
	case block < len(s.blocks):
		found, err := s.entries(&s.blocks[block])
		a.report(err)
		return found
	case len(a.segments) == 1:
		return slices.Clone(a.tail.found)
	}
	return nil
}

// DropOldest deletes the oldest segment. Dropping the only segment also drops the unflushed chunks,
// so the caller must delete its copies of them first.
func (a *Archive) Drop() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.segments) == 0 {
		return nil
	}
	if len(a.segments) == 1 {
		a.tail = tail{}
	}
	s := a.segments[0]
	for _, kind := range []string{"index", "segment"} {
		if err := a.opt.FS.Remove(a.path(s.number, kind)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("drop segment %d: %w", s.number, err)
		}
	}
	a.segments = append([]*segment(nil), a.segments[1:]...)
	return errors.Join(s.close(), syncDir(a.opt.FS, a.opt.Dir))
}
