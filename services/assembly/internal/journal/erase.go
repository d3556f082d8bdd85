package journal

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
)

// erasedKey replaces the key of an erased record.
const erasedKey = math.MaxUint64

// Erase durably overwrites the matching values, including replaced ones, with zeros. The extents do
// not change. All values must have been synced. It reads all files, and can be retried.
func (j *Journal) Erase(match func(value []byte) bool) error {
	j.erasures++

	for _, s := range j.segments {
		if err := errors.Join(s.eraseRecords(match), s.eraseTail(), s.file.SyncData()); err != nil {
			return fmt.Errorf("erase values in %s: %w", segmentName(s.Number), err)
		}
	}

	return nil
}

func (s *segment) eraseRecords(match func(value []byte) bool) error {
	in := bufio.NewReaderSize(io.NewSectionReader(s.file, 0, s.SizeBytes), readBufferBytes)

	var r record

	for offset := int64(0); offset < s.SizeBytes; offset += int64(len(r)) {
		var err error
		if r, err = s.readNext(in, r, offset, s.SizeBytes); err != nil {
			return err
		}

		if !match(r.value()) {
			continue
		}

		erased := appendRecord(nil, erasedKey, make([]byte, len(r)-headerBytes), nil)
		if _, err := s.file.WriteAt(erased, offset); err != nil {
			return err
		}
	}

	return nil
}

// eraseTail overwrites the bytes after the extent, which a crash or a corrupt record has left.
func (s *segment) eraseTail() error {
	info, err := s.file.Stat()
	if err != nil {
		return err
	}

	zeros := make([]byte, readBufferBytes)

	for offset := s.SizeBytes; offset < info.Size(); offset += readBufferBytes {
		if _, err := s.file.WriteAt(zeros[:min(readBufferBytes, info.Size()-offset)], offset); err != nil {
			return err
		}
	}

	return nil
}
