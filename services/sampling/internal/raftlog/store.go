package raftlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

var (
	// ErrCorrupt indicates that acknowledged data cannot be read.
	ErrCorrupt = errors.New("corrupt data")
	// ErrClosed is returned by operations on a closed Store.
	ErrClosed = errors.New("raft log is closed")
)

// Store is a raft.LogStore and a raft.StableStore.
type Store struct {
	fs            vfs.FS
	dir           string
	dirFile       vfs.File
	lock          io.Closer
	segmentBytes  int64
	preallocating sync.WaitGroup // background preallocation

	writeMu  chanMutex // serializes writes; guards the fields up to mu
	state    state
	segments []*segment // oldest first
	active   *segment   // last element of segments
	next     uint64     // number of the next segment
	hasSpare bool       // a spare exists or is being created
	buffer   []byte

	mu      sync.RWMutex // guards state and the fields below; writers also hold writeMu
	records []record     // contiguous entry records
	first   uint64       // first live index; may lie inside records[0]
	failed  error        // first write error; fails all later writes
	closed  bool

	cached atomic.Pointer[payload] // most recently read payload
}

// chanMutex is a mutex that, unlike sync.Mutex, lets testing/synctest advance time while goroutines
// wait.
type chanMutex chan struct{}

func (m chanMutex) lock()   { m <- struct{}{} }
func (m chanMutex) unlock() { <-m }

type payload struct {
	segment *segment
	offset  int64
	bytes   []byte
}

// FirstIndex returns the lowest stored index, or 0 if the log is empty.
func (s *Store) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.records) == 0 {
		return 0, nil
	}
	return s.first, nil
}

// LastIndex returns the highest stored index, or 0 if the log is empty.
func (s *Store) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last(), nil
}

func (s *Store) last() uint64 {
	if len(s.records) == 0 {
		return 0
	}

	r := s.records[len(s.records)-1]
	return r.end() - 1
}

// GetLog reads an entry or returns raft.ErrLogNotFound.
func (s *Store) GetLog(index uint64, into *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	if len(s.records) == 0 || index < s.first || index > s.last() {
		return raft.ErrLogNotFound
	}

	r := s.records[sort.Search(len(s.records), func(i int) bool { return s.records[i].index > index })-1]
	p := s.cached.Load()
	if p == nil || p.segment != r.segment || p.offset != r.offset {
		bytes, err := r.read()
		if err != nil {
			return err
		}

		p = &payload{r.segment, r.offset, bytes}
		s.cached.Store(p)
	}

	e, err := entryAt(p.bytes, index-r.index)
	if err != nil {
		return r.segment.corruptAt(r.offset)
	}

	e.Index = index
	*into = e
	return nil
}

// StoreLog stores an entry.
func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs atomically appends consecutive entries. If they leave a gap after the last stored
// entry, as happens after a snapshot, all earlier entries are discarded.
func (s *Store) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	s.writeMu.lock()
	defer s.writeMu.unlock()

	want := max(s.last()+1, entries[0].Index)
	for i, e := range entries {
		if e.Index != want+uint64(i) {
			return fmt.Errorf("store entry %d: expected index %d", e.Index, want+uint64(i))
		}
	}

	r, err := s.write(header{kind: kindEntries, index: want, count: uint32(len(entries))}, entries)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(r)
	return nil
}

// DeleteRange deletes the inclusive range, which must be a prefix or suffix of the log.
func (s *Store) DeleteRange(low, high uint64) error {
	s.writeMu.lock()
	defer s.writeMu.unlock()

	last := s.last()
	low, high = max(low, s.first), min(high, last)
	if low > high || last == 0 {
		return nil
	}

	h := header{kind: kindTruncateHead, index: high + 1}
	if low > s.first {
		if high < last {
			return fmt.Errorf("delete entries %d to %d: not a prefix or suffix of %d to %d", low, high, s.first, last)
		}

		h = header{kind: kindTruncateTail, index: low}
	}

	r, err := s.write(h, nil)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.apply(r)
	s.mu.Unlock()
	return s.fail(s.release())
}

// apply updates the in-memory index. mu must be held.
func (s *Store) apply(r record) {
	switch r.kind {
	case kindEntries:
		if len(s.records) == 0 || r.index > s.last()+1 {
			s.records, s.first = nil, r.index
		}

		s.records = append(s.records, r)
	case kindTruncateTail:
		n := sort.Search(len(s.records), func(i int) bool { return s.records[i].index >= r.index })
		s.records = s.records[:n]
		if n > 0 {
			s.records[n-1].count = uint32(min(s.records[n-1].end(), r.index) - s.records[n-1].index)
		}
	case kindTruncateHead:
		n := sort.Search(len(s.records), func(i int) bool { return s.records[i].end() > r.index })
		s.records = append([]record(nil), s.records[n:]...)
		s.first = max(s.first, r.index)
	}
}

// write fills in the length and checksums of h and appends the record. writeMu must be held.
func (s *Store) write(h header, entries []*raft.Log) (record, error) {
	if s.failed != nil {
		return record{}, s.failed
	}

	b := append(s.buffer[:0], make([]byte, recordHeaderBytes)...)
	for _, e := range entries {
		b = appendEntry(b, e)
	}

	b = append(b, make([]byte, -len(b)&(alignment-1))...)
	if len(b) > maxRecordBytes {
		return record{}, fmt.Errorf("store %d entries: %d bytes exceed the limit of %d", len(entries), len(b), maxRecordBytes)
	}

	h.length, h.sum, h.secondSum = uint32(len(b)-recordHeaderBytes), checksum(b[recordHeaderBytes:]), crc32.ChecksumIEEE(b[recordHeaderBytes:])
	if cap(b) <= maxBufferBytes {
		s.buffer = b
	}
	if s.active.end+int64(len(b)) > s.active.size {
		if err := s.rotate(int64(len(b))); err != nil {
			return record{}, s.fail(err)
		}
	}
	h.encode(s.active.salt, b)
	r := record{h, s.active, s.active.end}
	if err := s.active.write(b); err != nil {
		return record{}, s.fail(err)
	}
	s.preallocate()
	return r, nil
}

// fail makes a non-nil err the result of all later writes. writeMu must be held.
func (s *Store) fail(err error) error {
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil {
		s.failed = err
	}
	return err
}

// Close releases the files and the directory lock. It is idempotent.
func (s *Store) Close() error {
	s.writeMu.lock()
	defer s.writeMu.unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}

	s.closed, s.failed = true, ErrClosed
	return s.closeFiles()
}

func (s *Store) closeFiles() error {
	s.preallocating.Wait()
	var errs []error
	for _, g := range s.segments {
		errs = append(errs, g.file.Close())
	}
	if s.state.file != nil {
		errs = append(errs, s.state.file.Close())
	}
	if s.dirFile != nil {
		errs = append(errs, s.dirFile.Close())
	}
	return errors.Join(append(errs, s.lock.Close())...)
}
