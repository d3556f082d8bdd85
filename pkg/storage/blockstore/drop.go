package blockstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// Segment tells of the pieces that go together.
type Segment struct {
	Number uint64
	// Written is when its last pieces were, or when a loose one that goes with it started, in Unix ns.
	Written int64
	// Over is when the last of its pieces is over at the latest, in Unix ns.
	Over int64
	// Blocks in it.
	Blocks int
}

// Oldest gives the segment that is to go first, and whether there is one.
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

// Pieces gives what is in a block of a segment, counted from 0, and behind the last one the loose pieces if they go with it;
// nothing of a block that is damaged.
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

// Drop removes the oldest segment with all its pieces. With the only one go the loose pieces; the owner has to forget them before.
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
