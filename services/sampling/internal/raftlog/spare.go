package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	spareName  = "spare"
	makingName = "spare.new"
	suffix     = ".log"
	zeroBytes  = 1 << 20 // written at a time when a segment is made
)

// prepare has a spare made when the segment in use is half full, so that nobody waits for it. writing is held.
func (s *Store) prepare() {
	if !s.spared && s.active.end > s.active.size/2 {
		s.spared = true
		s.making.Go(func() { _ = s.makeSpare(s.segmentBytes) }) // who needs it tries again, and tells
	}
}

// makeSpare writes a file of zeros, so that the writes which count change neither its size nor where its blocks are.
func (s *Store) makeSpare(size int64) error {
	making := s.path(makingName)
	f, err := s.fs.Create(making, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("make %s: %w", making, err)
	}
	for at := int64(0); at < size && err == nil; at += zeroBytes {
		_, err = f.Write(make([]byte, min(size-at, zeroBytes))) // a vfs may change what it is given
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", making, errors.Join(err, s.fs.Remove(making)))
	}
	return s.fs.Rename(making, s.path(spareName))
}

// begin makes the spare, or a new one, the segment in use; it has room for a record of so many bytes. writing is held.
func (s *Store) begin(room int64) error {
	s.making.Wait()
	size, previousEnd := max(s.segmentBytes, segmentBytes+room), int64(0)
	if s.active != nil {
		previousEnd = s.active.end
	}
	if info, err := s.fs.Stat(s.path(spareName)); err == nil && info.Size() >= size {
		size = info.Size()
	} else if err := s.makeSpare(size); err != nil {
		return err
	}
	s.spared = false
	next := &segment{number: s.next, salt: rand.Uint64(), size: size, end: segmentBytes}
	next.name = s.path(fmt.Sprintf("%016x", next.number) + suffix)
	var err error
	if next.file, err = s.fs.OpenReadWrite(s.path(spareName), vfs.WriteCategoryUnspecified); err != nil {
		return fmt.Errorf("open spare segment: %w", err)
	}
	_, err = next.file.WriteAt(encodeSegment(next.number, next.salt, previousEnd), 0)
	if err = errors.Join(err, next.file.SyncData()); err == nil { // before it has the name of a segment
		err = errors.Join(s.fs.Rename(s.path(spareName), next.name), s.folder.Sync())
	}
	if err != nil {
		return errors.Join(fmt.Errorf("begin %s: %w", next.name, err), next.file.Close())
	}
	s.next++
	s.active = next
	s.segments = append(s.segments, next)
	return nil
}

// release gives up the oldest segments that have none of the entries. Nobody reads from them any more. writing is held.
func (s *Store) release() error {
	keep := s.active
	if len(s.records) > 0 {
		keep = s.records[0].of
	}
	for s.segments[0] != keep {
		old := s.segments[0]
		s.segments = s.segments[1:]
		if err := old.file.Close(); err != nil {
			return fmt.Errorf("close %s: %w", old.name, err)
		}
		var err error
		if !s.spared && old.size == s.segmentBytes {
			s.spared = true
			err = s.fs.Rename(old.name, s.path(spareName))
		} else {
			err = s.fs.Remove(old.name)
		}
		// In this order on the disk too: a segment without the one after it would be damage.
		if err = errors.Join(err, s.folder.Sync()); err != nil {
			return fmt.Errorf("release %s: %w", old.name, err)
		}
	}
	return nil
}
