package wal

import (
	"errors"
	"fmt"
)

// rotate starts a new segment. Nothing is written to it until its directory entry is durable, so a
// failure leaves the log unchanged.
func (w *writer) rotate() error {
	l := w.log
	if l.opts.Sync == SyncInterval {
		w.syncPending()
	}
	if err := l.reserve(w.next); err != nil {
		return err
	}

	previous, replaced := l.predecessor(w.next)
	h := segmentHeader{id: l.id, base: w.next, baseTotal: w.total, size: l.opts.SegmentBytes}
	if previous != nil {
		l.seal(&h, previous)
	}

	s, err := l.createSegment(h, replaced)
	if errors.Is(wrapFull(err), ErrFull) { // released segments may not have been freed yet
		l.warn(l.freeSegments(), segmentName(h.base))
		s, err = l.createSegment(h, replaced)
	}
	if err != nil {
		return wrapFull(fmt.Errorf("create segment %s: %w", segmentName(h.base), err))
	}
	l.mu.Lock()
	if replaced != nil {
		l.segments = l.segments[:len(l.segments)-1]
	}

	l.segments = append(l.segments, s)
	l.mu.Unlock()
	if replaced != nil {
		l.warn(l.retire(replaced), replaced.name)
	}

	w.active, w.offset, w.synced = s, headerBytes, headerBytes
	if previous != nil {
		l.warn(l.trim(previous), previous.name)
	}
	return nil
}

// predecessor returns the segment before a new one with the given base. If the last segment is
// empty, it has the same base and file name and is returned as replaced.
func (l *Log) predecessor(base uint64) (previous, replaced *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()

	n := len(l.segments)
	if n > 0 && l.segments[n-1].base == base {
		n--
		replaced = l.segments[n]
	}
	if n > 0 {
		previous = l.segments[n-1]
	}
	return previous, replaced
}

// seal records the extent of the previous segment in h.
func (l *Log) seal(h *segmentHeader, previous *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()

	h.previous, h.previousEnd = previous.base, uint64(previous.end)
	h.records = uint32(previous.last + 1 - previous.base)
}

// createSegment atomically creates a segment with header h.
func (l *Log) createSegment(h segmentHeader, replaced *segment) (*segment, error) {
	name := segmentName(h.base)
	tmpName := name + tmpSuffix
	f, err := l.allocateFile(tmpName, replaced)
	if err != nil {
		return nil, err
	}

	undo := func(err error) (*segment, error) {
		return nil, errors.Join(err, f.Close(), l.disk.Remove(tmpName))
	}
	if _, err := f.WriteAt(append(h.encode(), make([]byte, terminatorBytes)...), 0); err != nil {
		return undo(err)
	}
	if err := f.Sync(); err != nil {
		return undo(err)
	}
	if err := l.disk.Rename(tmpName, name); err != nil {
		return undo(err)
	}
	if err := l.disk.Sync(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &segment{
		name: name, file: f, base: h.base, baseTotal: h.baseTotal,
		size: l.opts.SegmentBytes, end: headerBytes, last: h.base - 1, total: h.baseTotal,
	}, nil
}

// allocateFile reuses a spare or, if MaxBytes allows, creates a file of SegmentBytes.
func (l *Log) allocateFile(name string, replaced *segment) (file, error) {
	l.mu.Lock()
	var used spare
	bytes := l.bytes()
	if n := len(l.spares); n > 0 {
		used, l.spares = l.spares[n-1], l.spares[:n-1]
	}
	l.mu.Unlock()
	if used.name != "" {
		if err := l.disk.Rename(used.name, name); err != nil {
			return nil, err
		}
		return l.disk.Open(name)
	}
	if replaced != nil {
		bytes -= replaced.size
	}
	if bytes+l.opts.SegmentBytes > l.opts.MaxBytes {
		return nil, fmt.Errorf("%d of %d bytes in use: %w", bytes, l.opts.MaxBytes, ErrFull)
	}
	return l.disk.Create(name, l.opts.SegmentBytes)
}

// trim truncates the unused space, including any torn tail, of a segment that was sealed early, as
// happens on every restart.
func (l *Log) trim(s *segment) error {
	l.mu.Lock()
	size := s.end + terminatorBytes
	skip := s.corrupt || s.failed || size > s.size/2
	l.mu.Unlock()
	if skip {
		return nil
	}
	if err := s.file.Truncate(size); err != nil {
		return err
	}
	l.mu.Lock()
	s.size = size
	l.mu.Unlock()
	return nil
}

// warn logs an error that wastes disk space but loses no data.
func (l *Log) warn(err error, name string) {
	if err != nil {
		l.opts.Log.Warn("failed to clean up WAL segment", "file.name", name, "error", err)
	}
}
