package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// recoverFromDisk loads the directory and returns the next position. It verifies every record so
// that Stats is complete, and syncs data that a crashed process left in the page cache. No file is
// modified until all format versions have been checked.
func (l *Log) recoverFromDisk() (next uint64, err error) {
	names, err := l.disk.List()
	if err != nil {
		return 0, err
	}

	slots, err := l.openCheckpoints(names)
	if err != nil {
		return 0, err
	}

	headers, err := l.openSegments(names)
	if err != nil {
		return 0, err
	}
	if err := l.cleanDir(names); err != nil {
		return 0, err
	}

	summary := l.summarizeCheckpoints(slots)
	next = summary.assigned + 1
	for i := range l.segments {
		if next, err = l.verifySegment(headers, i, next, summary); err != nil {
			return 0, err
		}
	}
	if len(l.segments) == 0 {
		l.countLost(summary.last-min(summary.last, summary.released), 0)
	}

	l.position, l.newest = next-1, max(l.newest, summary.last)
	if l.id == 0 {
		if l.id, err = newID(); err != nil {
			return 0, err
		}
	}

	l.reserved = l.reservationLimit(next)
	if err := l.restoreCheckpoints(slots); err != nil {
		return 0, err
	}
	return next, l.freeSegments()
}

// openCheckpoints opens the checkpoint files and returns their slots, nil where unreadable.
func (l *Log) openCheckpoints(names []string) ([]*slot, error) {
	l.defaultCheckpoint = l.newCheckpoint("")
	l.addCheckpoint(l.defaultCheckpoint)

	for _, file := range names {
		if name, ok := parseCheckpointName(file); ok && name != "" {
			l.addCheckpoint(l.newCheckpoint(name))
		}
	}

	slots := make([]*slot, len(l.checkpoints))
	for i, c := range l.checkpoints {
		if !slices.Contains(names, c.file.name) {
			continue
		}
		var err error
		if c.file.file, err = l.disk.Open(c.file.name); err != nil {
			return nil, err
		}

		s, ok, err := c.file.read()
		if err != nil {
			return nil, err
		}
		if ok {
			slots[i] = &s
		}
	}
	return slots, nil
}

// openSegments opens the segments and returns their headers, nil where unreadable.
func (l *Log) openSegments(names []string) ([]*segmentHeader, error) {
	for _, name := range names {
		base, ok := parseSegmentName(name)
		if !ok {
			continue
		}

		f, err := l.disk.Open(name)
		if err != nil {
			return nil, err
		}

		s := &segment{name: name, file: f, base: base, end: headerBytes, last: base - 1}
		l.segments = append(l.segments, s)
		if s.size, err = f.Size(); err != nil {
			return nil, err
		}
	}
	sort.Slice(l.segments, func(i, j int) bool { return l.segments[i].base < l.segments[j].base })
	headers := make([]*segmentHeader, len(l.segments))
	for i, s := range l.segments {
		b := make([]byte, headerBytes)
		if _, err := s.file.ReadAt(b, 0); err != nil {
			continue
		}
		if err := checkVersion(b, segmentMagic); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		if h, ok := decodeSegmentHeader(b); ok && h.base == s.base {
			headers[i] = &h
		}
	}
	return headers, nil
}

// cleanDir removes temporary files and collects spares.
func (l *Log) cleanDir(names []string) error {
	for _, name := range names {
		var err error
		switch {
		case strings.HasSuffix(name, tmpSuffix):
			err = l.disk.Remove(name)
		case strings.HasSuffix(name, spareSuffix):
			err = l.openSpare(name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// openSpare keeps the spare if it is reusable and deletes it otherwise.
func (l *Log) openSpare(name string) error {
	f, err := l.disk.Open(name)
	if err != nil {
		return err
	}

	size, err := f.Size()
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if !l.canRecycle(size) {
		return l.disk.Remove(name)
	}

	l.spares = append(l.spares, spare{name, size})
	return nil
}

// checkpointSummary is the log state recorded in the checkpoint files.
type checkpointSummary struct {
	last, total uint64 // newest record known to have been durable
	assigned    uint64
	released    uint64 // minimum over all checkpoints; MaxUint64 if none is readable
}

// summarizeCheckpoints merges the slots that belong to this log and sets the others to nil. The
// first readable slot determines the log ID.
func (l *Log) summarizeCheckpoints(slots []*slot) checkpointSummary {
	for _, s := range slots {
		if s != nil && l.id == 0 {
			l.id = s.id
		}
	}

	summary := checkpointSummary{released: ^uint64(0)}
	for i, s := range slots {
		if s == nil || s.id != l.id {
			slots[i] = nil
			continue
		}

		summary.last, summary.total, summary.assigned = max(summary.last, s.last), max(summary.total, s.total), max(summary.assigned, s.assigned)
		summary.released = min(summary.released, s.released)
	}

	l.total = summary.total
	return summary
}

// restoreCheckpoints positions the checkpoints. One that is unreadable or precedes the oldest
// segment starts at the oldest record, because duplicates are preferable to data loss.
func (l *Log) restoreCheckpoints(slots []*slot) error {
	var start cursor
	if len(l.segments) > 0 {
		start = l.segments[0].startCursor()
	}

	for i, c := range l.checkpoints {
		c.cursor = start
		if s := slots[i]; s != nil && s.released > start.position {
			c.cursor = l.locate(start, min(s.released, l.position))
		}

		write := c.file.persist
		if c.file.file == nil {
			write = c.file.create
		}
		if err := write(c.slot()); err != nil {
			return err
		}
	}
	return l.disk.Sync()
}

func newID() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, err
	}
	return byteOrder.Uint64(b[:]) | 1, nil
}
