package wal

import (
	"errors"
	"fmt"
)

const (
	checkpointFileName = "checkpoint"
	slotCount          = 2
	slotStride         = 4096 // a torn write can affect only one slot
)

// slot is the persistent state of a checkpoint.
type slot struct {
	id          uint64
	sequence    uint64 // incremented on each write
	released    uint64
	last, total uint64 // position and total of the newest durable record
	assigned    uint64 // highest position that may have been assigned
}

func (s slot) encode() []byte {
	b := make([]byte, headerBytes)
	copy(b, checkpointMagic[:])
	byteOrder.PutUint32(b[8:], version)

	for i, v := range []uint64{s.id, s.sequence, s.released, s.last, s.total, s.assigned} {
		byteOrder.PutUint64(b[16+8*i:], v)
	}
	byteOrder.PutUint32(b[12:], blockChecksum(b))
	return b
}

func decodeSlot(b []byte) (slot, bool) {
	if !checkBlock(b, checkpointMagic) {
		return slot{}, false
	}

	at := func(i int) uint64 { return byteOrder.Uint64(b[16+8*i:]) }
	return slot{id: at(0), sequence: at(1), released: at(2), last: at(3), total: at(4), assigned: at(5)}, true
}

// slotFile is a checkpoint file. Log.releaseMu guards it.
type slotFile struct {
	disk     disk
	name     string
	file     file
	sequence uint64
	unsynced bool
	broken   bool // a sync failed, so the file must be recreated
}

// create atomically and durably replaces the file with one containing s.
func (f *slotFile) create(s slot) error {
	tmpName := f.name + tmpSuffix
	created, err := f.disk.Create(tmpName, slotCount*slotStride)
	if err != nil {
		return wrapFull(fmt.Errorf("create %s: %w", tmpName, err))
	}

	fresh := slotFile{disk: f.disk, name: f.name, file: created, sequence: f.sequence}
	if err := errors.Join(fresh.write(s), fresh.sync()); err != nil {
		return errors.Join(err, created.Close(), f.disk.Remove(tmpName))
	}
	if err := f.disk.Rename(tmpName, f.name); err != nil {
		return errors.Join(err, created.Close(), f.disk.Remove(tmpName))
	}
	if err := f.disk.Sync(); err != nil {
		return errors.Join(err, created.Close())
	}

	err = f.close()
	*f = fresh
	return err
}

// write overwrites the older slot with s.
func (f *slotFile) write(s slot) error {
	if f.broken {
		return f.create(s)
	}

	s.sequence = f.sequence + 1
	if _, err := f.file.WriteAt(s.encode(), int64(s.sequence%slotCount)*slotStride); err != nil {
		return fmt.Errorf("write %s: %w", f.name, err)
	}

	f.sequence, f.unsynced = s.sequence, true
	return nil
}

func (f *slotFile) sync() error {
	if !f.unsynced {
		return nil
	}
	if err := f.file.Sync(); err != nil {
		f.broken = true
		return fmt.Errorf("sync %s: %w", f.name, err)
	}

	f.unsynced = false
	return nil
}

// persist writes and syncs both slots so that corruption of one cannot roll the checkpoint back.
func (f *slotFile) persist(s slot) error {
	for range slotCount {
		if err := f.write(s); err != nil {
			return err
		}
		if err := f.sync(); err != nil {
			return err
		}
	}
	return nil
}

func (f *slotFile) close() error {
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

// read returns the newest valid slot, if any. It returns errVersion for an unsupported format.
func (f *slotFile) read() (newest slot, ok bool, err error) {
	for n := range int64(slotCount) {
		b := make([]byte, headerBytes)
		if _, err := f.file.ReadAt(b, n*slotStride); err != nil {
			continue
		}
		if err := checkVersion(b, checkpointMagic); err != nil {
			return slot{}, false, fmt.Errorf("%s: %w", f.name, err)
		}
		if s, valid := decodeSlot(b); valid && (!ok || s.sequence > newest.sequence) {
			newest, ok = s, true
		}
	}

	f.sequence = newest.sequence
	return newest, ok, nil
}
