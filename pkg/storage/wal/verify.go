package wal

import "fmt"

// verifySegment scans segment i and returns the lowest position that may be assigned after it.
func (l *Log) verifySegment(headers []*segmentHeader, i int, next uint64, summary checkpointSummary) (uint64, error) {
	s, newest := l.segments[i], i == len(l.segments)-1
	header := l.validHeader(headers[i])
	switch {
	case header == nil:
		l.reportCorruption(s, 0)
		if i > 0 {
			s.baseTotal = l.segments[i-1].total
		}
	case i == 0:
		l.countMissing(s, header, cursor{}, summary)
	case header.previous != l.segments[i-1].base:
		l.countMissing(s, header, l.segments[i-1].endCursor(), summary)
	}

	if header != nil {
		s.baseTotal = header.baseTotal
	}

	seal := &segmentEnd{position: summary.last, total: summary.total} // the end according to the checkpoints
	if !newest {
		seal = nil
		if h := l.validHeader(headers[i+1]); h != nil && h.previous == s.base {
			seal = &segmentEnd{position: h.previousLast(), total: h.baseTotal, end: int64(h.previousEnd)}
		}
	}

	torn := l.scan(s, header != nil || i > 0 || s.base == 1, seal)
	sc := scanner{file: s.file, offset: s.end}
	// If the newest segment is smaller than its header states, it was truncated.
	truncated := newest && header != nil && s.size < header.size
	torn = !sc.atCleanEnd(s.size) || truncated || torn
	s.torn = torn
	s.corrupt = s.corrupt || truncated

	sealed := seal != nil && seal.end > 0
	if torn && !sealed {
		l.stats.TornTails++
		l.opts.Log.Warn("WAL segment has a torn tail", "file.name", s.name, "offset", s.end)
	}

	next = max(next, s.last+1)
	if !newest {
		return next, nil
	}

	if torn {
		// The tail may have held acknowledged records, so skip every position it could contain.
		next += uint64((max(s.size, l.opts.SegmentBytes)-s.end)/recordHeaderBytes) + 1
	}

	if err := s.file.Sync(); err != nil {
		return 0, fmt.Errorf("sync %s: %w", s.name, err)
	}

	return next, nil
}

// validHeader returns h if it belongs to this log and nil otherwise. If no checkpoint supplied the
// log ID, it is taken from h.
func (l *Log) validHeader(h *segmentHeader) *segmentHeader {
	if h == nil {
		return nil
	}
	if l.id == 0 {
		l.id = h.id
	}
	if h.id != l.id {
		return nil
	}
	return h
}

// segmentEnd holds lower bounds on a segment's last position and total, and its exact end offset (0
// if unknown).
type segmentEnd struct {
	position, total uint64
	end             int64
}

// scan finds the end of s and counts its lost records. Lost weight is counted only if the preceding
// total is known. It reports whether an unsealed segment ends in partial records, which were
// probably never acknowledged.
func (l *Log) scan(s *segment, totalKnown bool, seal *segmentEnd) (torn bool) {
	sealed := seal != nil && seal.end > 0
	sc := scanner{file: s.file, id: l.id, offset: headerBytes, end: s.size, after: s.base - 1, buf: make([]byte, 0, searchBytes)}
	if sealed {
		sc.end = min(s.size, seal.end)
	}

	t := lossCounter{position: s.base - 1, total: s.baseTotal, totalKnown: totalKnown}
	for {
		f, ok := sc.next(0)
		if sc.corruptAt != 0 && (ok || sealed) {
			l.reportCorruption(s, sc.corruptAt)
		}

		if !ok {
			break
		}

		sc.buf = f.payload
		if !t.totalKnown && len(s.index) == 0 {
			s.baseTotal = max(s.baseTotal, f.total-f.weight)
		}

		t.add(f.recordHeader)
		s.addToIndex(cursor{position: f.position - 1, total: f.total - f.weight, base: s.base, offset: sc.offset - f.size()})
	}

	s.end = sc.offset
	short := sealed && sc.offset < seal.end
	if short {
		l.reportCorruption(s, sc.offset)
	}

	damaged := short || sc.corruptAt != 0
	if seal != nil && (damaged || !sealed) {
		t.advanceTo(seal.position, seal.total)
	}

	// Include lost trailing records so that the segment is retained until they are released.
	s.last, s.total = max(sc.after, t.position), max(s.baseTotal, sc.lastHeader.total, t.total)
	if torn = !sealed && sc.corruptAt != 0; torn {
		s.end = sc.corruptAt
	}

	s.corrupt = s.corrupt || t.lostRecords > 0
	l.countLost(t.lostRecords, t.lostWeight)
	l.newest = max(l.newest, t.position)
	l.total = max(l.total, s.total)
	return torn
}

// countMissing counts the records of deleted segments between from and s, whose header is h. Their
// weight is unknown if some of them were already released.
func (l *Log) countMissing(s *segment, h *segmentHeader, from cursor, summary checkpointSummary) {
	if from.position < summary.released {
		from = cursor{position: summary.released, total: h.baseTotal}
	}
	if h.previous == 0 || h.previousLast() <= from.position {
		return // no segment is missing, or it was released and a power loss restored an older one
	}

	records := h.previousLast() - from.position
	l.stats.Corruptions++
	l.countLost(records, h.baseTotal-min(h.baseTotal, from.total))
	l.opts.Log.Error("WAL segment is missing", "before", s.name, "records", records)
}

func (l *Log) countLost(records, weight uint64) {
	l.stats.LostRecords += records
	l.stats.LostWeight += weight
}

// lossCounter counts the gaps between the records of a segment.
type lossCounter struct {
	position, total         uint64
	totalKnown              bool // whether total is valid
	lostRecords, lostWeight uint64
}

func (c *lossCounter) add(h recordHeader) {
	c.advanceTo(h.position-1, h.total-h.weight)
	c.position, c.total, c.totalKnown = h.position, h.total, true
}

// advanceTo counts the unseen records up to and including position as lost.
func (c *lossCounter) advanceTo(position, total uint64) {
	if position <= c.position {
		return
	}

	c.lostRecords += position - c.position
	if c.totalKnown {
		c.lostWeight += total - min(total, c.total)
	}

	c.position, c.total = position, max(c.total, total)
}
