package blockstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// SegmentInfo describes a segment, the unit of retention.
type SegmentInfo struct {
	Number uint64
	// Written is the time of the last write in Unix nanoseconds. For the only segment, the start
	// times of unflushed chunks count as writes.
	Written int64
	// MaxEnd is an upper bound on the end time of its chunks in Unix nanoseconds.
	MaxEnd int64
	// Blocks is the number of blocks.
	Blocks int
}

// Oldest returns the oldest segment, or false if there is none.
func (st *Store) Oldest() (SegmentInfo, bool) {
	st.mu.RLock()
	defer st.mu.RUnlock()
	if len(st.segments) == 0 {
		return SegmentInfo{}, false
	}

	s := st.segments[0]
	out := SegmentInfo{Number: s.number, Written: s.lastWriteTime(), Blocks: len(s.blocks), MaxEnd: s.bounds.maxEnd()}
	if len(st.segments) == 1 {
		for _, f := range st.tail.entries {
			out.Written = max(out.Written, f.Start)
			out.MaxEnd = max(out.MaxEnd, bounds{MaxStart: f.Start, MaxDuration: f.Duration}.maxEnd())
		}
	}
	return out, true
}

// FirstWritten returns when the oldest block was written, or the zero time if there is none.
func (st *Store) FirstWritten() time.Time {
	st.mu.RLock()
	defer st.mu.RUnlock()

	for _, s := range st.segments {
		if len(s.blocks) > 0 {
			return time.Unix(0, s.blocks[0].Written)
		}
	}
	return time.Time{}
}

// RecentSize returns the part of Size that remains after dropping the segments before the first
// recent one. A segment is recent if it was written at or after since, and has a chunk that ends at
// or after since. An import of old data is therefore not recent.
func (st *Store) RecentSize(since time.Time) (bytes uint64) {
	st.mu.RLock()
	defer st.mu.RUnlock()

	sinceNanos := UnixNano(since)
	hasRecentTail := slices.ContainsFunc(st.tail.entries, func(e Entry) bool { return e.Start >= sinceNanos })

	for i, s := range st.segments {
		isRecent := min(s.lastWriteTime(), s.bounds.maxEnd()) >= sinceNanos
		holdsRecentTail := hasRecentTail && i == len(st.segments)-1

		if bytes > 0 || isRecent || holdsRecentTail {
			bytes += s.end
		}
	}

	if bytes == 0 {
		return 0
	}
	return bytes + uint64(st.tail.bytes)
}

// BlockEntries returns the entries of a segment's nth block, or nil if it is corrupt. For the only
// segment, an index past the last block returns the unflushed chunks.
func (st *Store) BlockEntries(segment uint64, block int) []Entry {
	st.mu.RLock()
	defer st.mu.RUnlock()

	s := st.segment(segment)
	switch {
	case s == nil:
		return nil
	case block < len(s.blocks):
		found, err := s.entries(&s.blocks[block])
		st.report(err)
		return found
	case len(st.segments) == 1:
		return slices.Clone(st.tail.entries)
	}
	return nil
}

// DropOldest deletes the oldest segment. Dropping the only segment also drops the unflushed chunks,
// so the caller must delete its copies of them first.
func (st *Store) DropOldest() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(st.segments) == 0 {
		return nil
	}
	if len(st.segments) == 1 {
		st.tail = tail{}
	}

	s := st.segments[0]
	for _, kind := range []string{"index", "segment"} {
		if err := st.opt.FS.Remove(st.path(s.number, kind)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("drop segment %d: %w", s.number, err)
		}
	}

	st.segments = append([]*segment(nil), st.segments[1:]...)
	return errors.Join(s.close(), syncDir(st.opt.FS, st.opt.Dir))
}
