package raftlog

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// segment is a file of records.
type segment struct {
	name         string
	number, salt uint64
	file         vfs.File
	size         int64 // file size
	latest, end  int64 // start (0 if empty) and end offsets of the last record
	torn         bool  // load found a record with a valid header but an invalid payload at the end
}

// record locates a record within a segment.
type record struct {
	header
	segment *segment
	offset  int64
}

// end returns the index after the record's last entry.
func (r record) end() uint64 { return r.index + uint64(r.count) }

// read returns the verified payload.
func (r record) read() ([]byte, error) {
	payload := make([]byte, r.length)
	if _, err := r.segment.file.ReadAt(payload, r.offset+recordHeaderBytes); err != nil {
		return nil, fmt.Errorf("read %s at byte %d: %w", r.segment.name, r.offset, err)
	}
	if checksum(payload) != r.sum {
		return nil, r.segment.corruptAt(r.offset)
	}
	return payload, nil
}

func (s *segment) corruptAt(offset int64) error {
	return fmt.Errorf("%s at byte %d: %w", s.name, offset, ErrCorrupt)
}

// write appends and syncs an encoded record.
func (s *segment) write(b []byte) error {
	if _, err := s.file.WriteAt(b, s.end); err != nil {
		return fmt.Errorf("write %s at byte %d: %w", s.name, s.end, err)
	}
	if err := s.file.SyncData(); err != nil {
		return fmt.Errorf("sync %s: %w", s.name, err)
	}

	s.latest, s.end = s.end, s.end+int64(len(b))
	return nil
}

// rewriteLast makes the last record durable before it is served: its original sync may have failed
// or never happened.
func (s *segment) rewriteLast() error {
	if s.latest == 0 {
		return nil
	}

	b := make([]byte, s.end-s.latest)
	if _, err := s.file.ReadAt(b, s.latest); err != nil {
		return fmt.Errorf("read %s at byte %d: %w", s.name, s.latest, err)
	}

	s.end = s.latest
	return s.write(b)
}

// load reads the header and calls each for every record up to the end or a torn tail.
func (s *segment) load(each func(record) error) (previousEnd int64, err error) {
	data := make([]byte, s.size)
	if _, err := s.file.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read %s: %w", s.name, err)
	}
	if s.size < segmentHeaderBytes {
		return 0, s.corruptAt(0)
	}
	var number uint64
	if number, s.salt, previousEnd, err = decodeSegmentHeader(data[:segmentHeaderBytes]); err != nil {
		return 0, fmt.Errorf("%s: %w", s.name, err)
	}
	if number != s.number {
		return 0, fmt.Errorf("%s: header has segment number %d: %w", s.name, number, ErrCorrupt)
	}

	for s.end = segmentHeaderBytes; s.end+recordHeaderBytes <= s.size; {
		rest := data[s.end:]
		h, ok := verifyRecord(s.salt, rest)
		if !ok {
			more := s.hasLaterRecord(rest)
			if !repairRecord(s.salt, rest) {
				if more {
					return 0, s.corruptAt(s.end)
				}

				_, s.torn = decodeHeader(s.salt, rest)
				break
			}

			h, _ = verifyRecord(s.salt, rest)
			if err := s.write(rest[:recordHeaderBytes+h.length]); err != nil {
				return 0, err
			}

			s.end = s.latest
		}
		if err := each(record{h, s, s.end}); err != nil {
			return 0, err
		}

		s.latest, s.end = s.end, s.end+recordHeaderBytes+int64(h.length)
	}
	return previousEnd, nil
}

// hasLaterRecord reports whether rest contains a valid record header after its start.
func (s *segment) hasLaterRecord(rest []byte) bool {
	for offset := alignment; offset+recordHeaderBytes <= len(rest); offset += alignment {
		if _, ok := decodeHeader(s.salt, rest[offset:]); ok {
			return true
		}
	}
	return false
}
