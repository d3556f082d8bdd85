package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	spareName     = "spare"
	spareTempName = "spare.new"
	suffix        = ".log"
	zeroBytes     = 1 << 20 // write size for preallocation
)

// preallocate creates a spare in the background once the active segment is half full. writeMu must
// be held.
func (s *Store) preallocate() {
	if !s.hasSpare && s.active.end > s.active.size/2 {
		s.hasSpare = true
		s.preallocating.Go(func() { _ = s.makeSpare(s.segmentBytes) }) // rotate retries and reports the error
	}
}

// makeSpare writes a zero-filled file, so that appends need not update file metadata.
func (s *Store) makeSpare(size int64) error {
	tempPath := s.path(spareTempName)
	f, err := s.fs.Create(tempPath, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create %s: %w", tempPath, err)
	}

	for offset := int64(0); offset < size && err == nil; offset += zeroBytes {
		_, err = f.Write(make([]byte, min(size-offset, zeroBytes))) // vfs may modify the buffer
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", tempPath, errors.Join(err, s.fs.Remove(tempPath)))
	}
	return s.fs.Rename(tempPath, s.path(spareName))
}

// rotate starts a new segment with space for a record of minBytes. writeMu must be held.
func (s *Store) rotate(minBytes int64) error {
	s.preallocating.Wait()
	size, previousEnd := max(s.segmentBytes, segmentHeaderBytes+minBytes), int64(0)
	if s.active != nil {
		previousEnd = s.active.end
	}
	if info, err := s.fs.Stat(s.path(spareName)); err == nil && info.Size() >= size {
		size = info.Size()
	} else if err := s.makeSpare(size); err != nil {
		return err
	}

	s.hasSpare = false
	next := &segment{number: s.next, salt: rand.Uint64(), size: size, end: segmentHeaderBytes}
	next.name = s.path(fmt.Sprintf("%016x", next.number) + suffix)
	var err error
	if next.file, err = s.fs.OpenReadWrite(s.path(spareName), vfs.WriteCategoryUnspecified); err != nil {
		return fmt.Errorf("open spare segment: %w", err)
	}

	_, err = next.file.WriteAt(encodeSegmentHeader(next.number, next.salt, previousEnd), 0)
	if err = errors.Join(err, next.file.SyncData()); err == nil { // the header must be durable before the rename
		err = errors.Join(s.fs.Rename(s.path(spareName), next.name), s.dirFile.Sync())
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start segment %s: %w", next.name, err), next.file.Close())
	}
	s.next++
	s.active = next
	s.segments = append(s.segments, next)
	return nil
}

// release recycles or removes leading segments that hold no live entries. writeMu must be held.
func (s *Store) release() error {
	keep := s.active
	if len(s.records) > 0 {
		keep = s.records[0].segment
	}

	for s.segments[0] != keep {
		old := s.segments[0]
		s.segments = s.segments[1:]
		if err := old.file.Close(); err != nil {
			return fmt.Errorf("close %s: %w", old.name, err)
		}
		var err error
		if !s.hasSpare && old.size == s.segmentBytes {
			s.hasSpare = true
			err = s.fs.Rename(old.name, s.path(spareName))
		} else {
			err = s.fs.Remove(old.name)
		}
		// Sync after each segment, because a gap in the numbering would be treated as corruption.
		if err = errors.Join(err, s.dirFile.Sync()); err != nil {
			return fmt.Errorf("release %s: %w", old.name, err)
		}
	}
	return nil
}
