package wal

import (
	"context"
	"fmt"
)

// Record is an entry of the log.
type Record struct {
	Position uint64
	Weight   uint64
	Total    uint64 // cumulative weight of the log, including this record
	Data     []byte // owned by the caller
}

// Reader iterates over durable records. It is not safe for concurrent use, but a log may have many
// readers. It does not need to be closed.
type Reader struct {
	// Alloc, if set, returns an n-byte buffer for a record's data. If the record is corrupt, the
	// buffer is discarded and Alloc is called again.
	Alloc func(n int) []byte

	log    *Log
	next   uint64
	base   uint64 // base of the current segment; 0 before the first read
	offset int64  // at or before the next record in that segment
	after  uint64 // highest position before offset
}

// Reader returns a reader starting at the first retained record at or after position from.
func (l *Log) Reader(from uint64) *Reader {
	return &Reader{log: l, next: max(from, 1)}
}

// Seek moves the reader to the first record at or after position from. It performs no I/O.
func (r *Reader) Seek(from uint64) {
	if from = max(from, 1); from != r.next {
		*r = Reader{Alloc: r.Alloc, log: r.log, next: from}
	}
}

// Next returns the next record. At the end of the log it blocks until a record is available, ctx is
// done or the log is closed (ErrClosed). Corrupt records are skipped and counted in Stats.
func (r *Reader) Next(ctx context.Context) (Record, error) {
	for {
		s, end, more, err := r.acquireSegment()
		if err != nil {
			return Record{}, fmt.Errorf("read record %d: %w", r.next, err)
		}
		if s == nil {
			select {
			case <-more:
				continue
			case <-r.log.quit:
				continue
			case <-ctx.Done():
				return Record{}, fmt.Errorf("read record %d: %w", r.next, ctx.Err())
			}
		}

		f, ok := r.read(s, end)
		r.log.unref(s)
		if ok {
			return Record{Position: f.position, Weight: f.weight, Total: f.total, Data: f.payload}, nil
		}
	}
}

// acquireSegment returns the next segment to read and its readable size. The caller must unref it.
// At the end of the log it instead returns a channel that is closed when new records are readable.
func (r *Reader) acquireSegment() (s *segment, end int64, more <-chan struct{}, err error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, 0, nil, ErrClosed
	}

	at := r.base
	if at == 0 {
		at = r.next
	}

	for i := l.findSegment(at); i < len(l.segments); i++ {
		s := l.segments[i]
		if s.base != r.base {
			p := s.floorCursor(r.next - 1)
			r.base, r.offset, r.after = s.base, p.offset, p.position
		}
		if r.offset < s.end {
			s.refs++
			return s, s.end, nil, nil
		}
	}
	if l.advanced == nil {
		l.advanced = make(chan struct{})
	}
	return nil, 0, l.advanced, nil
}

// read returns the next record of s before end, if any, and advances the reader.
func (r *Reader) read(s *segment, end int64) (scannedRecord, bool) {
	sc := scanner{file: s.file, id: r.log.id, offset: r.offset, end: end, after: r.after, alloc: r.Alloc}
	f, ok := sc.next(r.next)
	r.offset, r.after = sc.offset, sc.after
	if ok {
		r.next = f.position + 1
	} else if sc.offset < end {
		sc.markCorrupt(sc.offset)
		r.offset = end
	}
	if sc.corruptAt != 0 {
		r.log.reportCorruption(s, sc.corruptAt)
	}
	return f, ok
}

// unref drops a reference to s and closes it if it is retired and unused.
func (l *Log) unref(s *segment) {
	l.mu.Lock()
	s.refs--
	last := s.retired && s.refs == 0
	l.mu.Unlock()
	if last {
		l.warn(s.file.Close(), s.name)
	}
}

// reportCorruption counts and logs each corrupt offset once and marks s for quarantine.
func (l *Log) reportCorruption(s *segment, at int64) {
	l.mu.Lock()
	_, known := s.corruptOffsets[at]
	if !known {
		if s.corruptOffsets == nil {
			s.corruptOffsets = make(map[int64]struct{})
		}

		s.corruptOffsets[at] = struct{}{}
		s.corrupt = true
		l.stats.Corruptions++
	}
	l.mu.Unlock()
	if !known {
		l.opts.Log.Error("corrupt WAL record", "file.name", s.name, "offset", at)
	}
}
