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
	size         int64 // of the file
	latest, end  int64 // where the last record begins, 0 without one, and where it ends
}

// record is where entries are.
type record struct {
	header
	of *segment
	at int64
}

// end is the index behind the last entry.
func (r record) end() uint64 { return r.index + uint64(r.count) }

// read gives the payload of the record.
func (r record) read() ([]byte, error) {
	payload := make([]byte, r.length)
	if _, err := r.of.file.ReadAt(payload, r.at+recordBytes); err != nil {
		return nil, fmt.Errorf("read %s at byte %d: %w", r.of.name, r.at, err)
	}
	if sum(payload) != r.sum {
		return nil, r.of.damaged(r.at)
	}
	return payload, nil
}

func (s *segment) damaged(at int64) error {
	return fmt.Errorf("%s at byte %d: %w", s.name, at, ErrDamaged)
}

// write puts a whole record behind the last one, and syncs it.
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

// renew writes the last record once more. It may never have been synced, or in vain, and who reads it relies on it.
func (s *segment) renew() error {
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

// load reads the header and then the records, in their order, up to the first place without one.
func (s *segment) load(each func(record) error) (previousEnd int64, err error) {
	data := make([]byte, s.size)
	if _, err := s.file.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read %s: %w", s.name, err)
	}
	if s.size < segmentBytes {
		return 0, s.damaged(0)
	}
	var number uint64
	if number, s.salt, previousEnd, err = decodeSegment(data[:segmentBytes]); err != nil {
		return 0, fmt.Errorf("%s: %w", s.name, err)
	}
	if number != s.number {
		return 0, fmt.Errorf("%s: has number %d: %w", s.name, number, ErrDamaged)
	}
	for s.end = segmentBytes; s.end+recordBytes <= s.size; {
		rest := data[s.end:]
		h, ok := whole(s.salt, rest)
		if !ok {
			more := s.anotherIn(rest)
			if !mend(s.salt, rest) {
				if more {
					return 0, s.damaged(s.end)
				}
				break
			}
			h, _ = whole(s.salt, rest)
			if err := s.write(rest[:recordBytes+h.length]); err != nil {
				return 0, err
			}
			s.end = s.latest
		}
		if err := each(record{h, s, s.end}); err != nil {
			return 0, err
		}
		s.latest, s.end = s.end, s.end+recordBytes+int64(h.length)
	}
	return previousEnd, nil
}

// anotherIn says whether a record begins behind what should be the first one of rest.
func (s *segment) anotherIn(rest []byte) bool {
	for at := alignment; at+recordBytes <= len(rest); at += alignment {
		if _, ok := decodeHeader(s.salt, rest[at:]); ok {
			return true
		}
	}
	return false
}
