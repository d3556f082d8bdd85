package anomalystore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/diskspace"
)

const (
	lengthBytes = 2
	slotBytes   = lengthBytes + detect.MaxEncodedBytes
	// slotsPerCheck is the growth of the file between checks of the free disk space.
	slotsPerCheck = 256
)

// Scratch is a file of equal slots for the detectors that are rarely used. It implements
// track.Storage. The file is never synced and is replaced by Open. Its size follows the highest
// number of records at any time. It is not safe for concurrent use.
type Scratch struct {
	file   *os.File
	slots  uint32   // in the file, numbered from 1
	free   []uint32 // slots without a record
	buffer [slotBytes]byte
}

func openScratch(dir string) (*Scratch, error) {
	path := filepath.Join(dir, "scratch")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	return &Scratch{file: file}, nil
}

// Put stores a record of up to detect.MaxEncodedBytes and returns its slot. It fails instead of
// using the disk space that is reserved for the other stores.
func (s *Scratch) Put(record []byte) (uint32, error) {
	if len(record) > detect.MaxEncodedBytes {
		return 0, fmt.Errorf("record has %d bytes, limit is %d", len(record), detect.MaxEncodedBytes)
	}
	if err := s.reserve(); err != nil {
		return 0, err
	}

	slot := s.free[len(s.free)-1]
	binary.LittleEndian.PutUint16(s.buffer[:], uint16(len(record)))
	n := lengthBytes + copy(s.buffer[lengthBytes:], record)
	if _, err := s.file.WriteAt(s.buffer[:n], offsetOf(slot)); err != nil {
		return 0, err
	}

	s.free = s.free[:len(s.free)-1]
	return slot, nil
}

// reserve makes sure that a slot is free.
func (s *Scratch) reserve() error {
	if len(s.free) > 0 {
		return nil
	}
	if s.slots%slotsPerCheck == 0 {
		if err := diskspace.CheckWritable(filepath.Dir(s.file.Name())); err != nil {
			return err
		}
	}

	s.slots++
	s.free = append(s.free, s.slots)
	return nil
}

// Get returns the record in a slot. It is valid until the next call to Get or Put.
func (s *Scratch) Get(slot uint32) ([]byte, error) {
	// The read of the last slot can end early.
	n, err := s.file.ReadAt(s.buffer[:], offsetOf(slot))
	end := lengthBytes + int(binary.LittleEndian.Uint16(s.buffer[:]))
	if n < end {
		return nil, errors.Join(fmt.Errorf("slot %d of %s is incomplete", slot, s.file.Name()), err)
	}
	return s.buffer[lengthBytes:end], nil
}

// Delete makes a slot available to Put.
func (s *Scratch) Delete(slot uint32) { s.free = append(s.free, slot) }

// Len returns the number of records.
func (s *Scratch) Len() int { return int(s.slots) - len(s.free) }

func offsetOf(slot uint32) int64 { return int64(slot-1) * slotBytes }

func (s *Scratch) close() error { return errors.Join(s.file.Close(), os.Remove(s.file.Name())) }
