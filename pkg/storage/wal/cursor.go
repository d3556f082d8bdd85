package wal

import (
	"cmp"
	"slices"
	"sort"
)

// indexStride is the minimum distance between entries of a segment's sparse in-memory index, which
// limits the index to 0.1% of the segment size.
const indexStride = 32 << 10

// cursor points between two records. position and total are those of the preceding record. The next
// record is at or after offset in the segment with the given base.
type cursor struct {
	position, total uint64
	base            uint64
	offset          int64
}

func (s *segment) startCursor() cursor {
	return cursor{position: s.base - 1, total: s.baseTotal, base: s.base, offset: headerBytes}
}

// endCursor returns the cursor after the last record. The caller must hold Log.mu.
func (s *segment) endCursor() cursor {
	return cursor{position: s.last, total: s.total, base: s.base, offset: s.end}
}

// floorCursor returns the last indexed cursor at or before position. The caller must hold Log.mu.
func (s *segment) floorCursor(position uint64) cursor {
	if position >= s.last {
		return s.endCursor()
	}

	n, found := slices.BinarySearchFunc(s.index, position, func(p cursor, position uint64) int {
		return cmp.Compare(p.position, position)
	})
	switch {
	case found:
		return s.index[n]
	case n > 0:
		return s.index[n-1]
	}
	return s.startCursor()
}

// addToIndex indexes p if it is indexStride past the last entry. The caller must hold Log.mu.
func (s *segment) addToIndex(p cursor) {
	last := int64(headerBytes)
	if n := len(s.index); n > 0 {
		last = s.index[n-1].offset
	}
	if p.offset >= last+indexStride {
		s.index = append(s.index, p)
	}
}

// findSegment returns the index of the last segment starting at or before position, or 0 if there
// is none. The caller must hold mu.
func (l *Log) findSegment(position uint64) int {
	return max(sort.Search(len(l.segments), func(i int) bool { return l.segments[i].base > position })-1, 0)
}

// locate returns the cursor just after a durable position, starting from an earlier cursor. It
// scans the headers of at most indexStride bytes of records.
func (l *Log) locate(from cursor, position uint64) cursor {
	l.mu.Lock()
	if len(l.segments) == 0 {
		defer l.mu.Unlock()
		return cursor{position: position, total: l.total}
	}

	s := l.segments[l.findSegment(position)]
	at := s.floorCursor(position)
	if from.base == s.base && from.position > at.position {
		at = from
	}
	s.refs++
	end := s.end
	l.mu.Unlock()
	defer l.unref(s)

	sc := scanner{file: s.file, id: l.id, offset: at.offset, end: end, after: at.position}
	for at.position < position {
		h, ok := sc.step()
		if !ok || h.position > position {
			break
		}

		at = cursor{position: h.position, total: h.total, base: s.base, offset: sc.offset}
	}

	at.position = position // even if that record is corrupt or was skipped
	return at
}

// backlog returns the number and size of the durable records after p. The caller must hold mu.
func (l *Log) backlog(p cursor) (records uint64, bytes int64) {
	for i := len(l.segments) - 1; i >= 0 && l.segments[i].base >= p.base; i-- {
		s := l.segments[i]
		from := s.startCursor()
		if s.base == p.base {
			from = p
		}

		records += max(s.last, from.position) - from.position
		bytes += max(s.end, from.offset) - from.offset
	}
	return records, bytes
}

// PositionWithin returns the earliest indexed position whose backlog is at most the given size, or
// the newest position if bytes is 0. It may overshoot by 32 KiB plus one record. Releasing the
// result drops a checkpoint's oldest records; the change in ReleasedTotal is their weight.
func (l *Log) PositionWithin(bytes int64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()

	for i := len(l.segments) - 1; i >= 0; i-- {
		s := l.segments[i]
		if size := s.end - headerBytes; size <= bytes {
			bytes -= size
			continue
		}

		n := sort.Search(len(s.index), func(n int) bool { return s.end-s.index[n].offset <= bytes })
		if n < len(s.index) {
			return min(s.index[n].position, l.position)
		}
		return min(s.last, l.position)
	}
	if len(l.segments) == 0 {
		return l.position
	}
	return l.segments[0].base - 1
}
