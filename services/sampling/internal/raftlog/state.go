package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	stateName = "state"
	slotBytes = 4096
	slots     = 2
)

// errNotFound must keep this text, which the Raft library compares.
var errNotFound = errors.New("not found")

// state holds the key-value pairs of the raft.StableStore.
type state struct {
	file     vfs.File
	sequence uint64
	values   map[string][]byte
}

// Set stores a value durably. All keys and values together are limited to 4068 bytes.
func (s *Store) Set(key, value []byte) error {
	s.writeMu.lock()
	defer s.writeMu.unlock()
	if s.failed != nil {
		return s.failed
	}

	next := state{s.state.file, s.state.sequence + 1, maps.Clone(s.state.values)}
	next.values[string(key)] = bytes.Clone(value)
	b, err := next.encode()
	if err != nil {
		return fmt.Errorf("set %q: %w", key, err)
	}
	if err := next.write(b); err != nil {
		return s.fail(fmt.Errorf("set %q: %w", key, err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	s.state = next
	return nil
}

// Get returns a copy of the value of key, or an error if it is not set.
func (s *Store) Get(key []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()

	v, ok := s.state.values[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return bytes.Clone(v), nil
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, v uint64) error {
	return s.Set(key, byteOrder.AppendUint64(nil, v))
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("value of %q must be 8 bytes, got %d", key, len(b))
	}
	return byteOrder.Uint64(b), nil
}

// openState loads the state file. It may be missing only if there are no segments.
func (s *Store) openState(segments bool) error {
	path := s.path(stateName)
	_, missing := s.fs.Stat(path)
	if missing != nil && segments {
		return fmt.Errorf("%s: missing: %w", path, ErrCorrupt)
	}
	var err error
	if s.state.file, err = s.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified); err != nil {
		return err
	}

	s.state.values = map[string][]byte{}
	if intact := s.state.read(); !intact && segments {
		return fmt.Errorf("%s: %w", path, ErrCorrupt)
	}
	if !segments && len(s.state.values) > 0 {
		return fmt.Errorf("%s: all segments are missing: %w", path, ErrCorrupt)
	}

	b, err := s.state.encode()
	if err != nil {
		return err
	}
	// Rewrite both slots, because the data may be unsynced and one slot may be torn.
	return errors.Join(s.state.write(b), s.dirFile.Sync())
}

// write writes and syncs b to each slot in turn.
func (s *state) write(b []byte) error {
	for n := range int64(slots) {
		if _, err := s.file.WriteAt(bytes.Clone(b), n*slotBytes); err != nil {
			return err
		}
		if err := s.file.SyncData(); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) encode() ([]byte, error) {
	b := make([]byte, 28, slotBytes)
	copy(b, magic)
	byteOrder.PutUint32(b[8:], version)
	byteOrder.PutUint64(b[16:], s.sequence)
	byteOrder.PutUint32(b[24:], uint32(len(s.values)))

	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		value := s.values[key]
		if len(b)+4+len(key)+len(value) > slotBytes {
			return nil, fmt.Errorf("more than %d bytes", slotBytes-28)
		}

		b = byteOrder.AppendUint16(byteOrder.AppendUint16(b, uint16(len(key))), uint16(len(value)))
		b = append(append(b, key...), value...)
	}

	b = b[:slotBytes]
	byteOrder.PutUint32(b[12:], blockSum(b))
	return b, nil
}

// read loads the newest intact slot and reports whether there is one.
func (s *state) read() bool {
	found := false
	for n := range int64(slots) {
		b := make([]byte, slotBytes)
		if _, err := s.file.ReadAt(b, n*slotBytes); err != nil || checkBlock(b) != nil {
			continue
		}

		sequence := byteOrder.Uint64(b[16:])
		if found && sequence <= s.sequence {
			continue
		}

		found, s.sequence, s.values = true, sequence, map[string][]byte{}
		rest := b[28:]
		for range byteOrder.Uint32(b[24:]) {
			if len(rest) < 4 {
				return false
			}

			k, v := int(byteOrder.Uint16(rest)), int(byteOrder.Uint16(rest[2:]))
			if k+v > len(rest)-4 {
				return false
			}

			s.values[string(rest[4:4+k])], rest = rest[4+k:4+k+v:4+k+v], rest[4+k+v:]
		}
	}
	return found
}
