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
	// ErrDamaged tells that something which was acknowledged cannot be read.
	ErrDamaged = errors.New("damaged")
	errClosed  = errors.New("raft log is closed")
)

// Store is a raft.LogStore and a raft.StableStore.
type Store struct {
	fs           vfs.FS
	dir          string
	folder       vfs.File
	lock         io.Closer
	segmentBytes int64
	making       sync.WaitGroup // who makes the spare

	writing  turn // taken while something is written; guards all up to mu
	state    state
	segments []*segment // oldest first
	active   *segment   // the last of them
	next     uint64     // number of the next one
	spared   bool       // there is a spare, or it is being made
	buffer   []byte

	mu      sync.RWMutex // guards all below, and state; who changes them has writing too
	records []record     // with entries, without gaps
	first   uint64       // entries below are gone, although the first record may have them
	failed  error        // of a write; none follows it
	closed  bool

	latest atomic.Pointer[payload] // read last
}

// turn is a mutex that simulated time can wait for: who has it may be waiting for a slow disk.
type turn chan struct{}

func (t turn) take()  { t <- struct{}{} }
func (t turn) leave() { <-t }

type payload struct {
	of    *segment
	at    int64
	bytes []byte
}

// FirstIndex is the lowest index stored, or 0.
func (s *Store) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.records) == 0 {
		return 0, nil
	}
	return s.first, nil
}

// LastIndex is the highest index stored, or 0.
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

// GetLog reads an entry, or gives raft.ErrLogNotFound.
func (s *Store) GetLog(index uint64, into *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return errClosed
	}
	if len(s.records) == 0 || index < s.first || index > s.last() {
		return raft.ErrLogNotFound
	}
	r := s.records[sort.Search(len(s.records), func(i int) bool { return s.records[i].index > index })-1]
	p := s.latest.Load()
	if p == nil || p.of != r.of || p.at != r.at {
		bytes, err := r.read()
		if err != nil {
			return err
		}
		p = &payload{r.of, r.at, bytes}
		s.latest.Store(p)
	}
	e, err := entryAt(p.bytes, index-r.index)
	if err != nil {
		return r.of.damaged(r.at)
	}
	e.Index = index
	*into = e
	return nil
}

// StoreLog stores an entry.
func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores all entries or none. They follow each other and the last one that is stored. When they begin later,
// after a snapshot, those before the gap are given up.
func (s *Store) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	s.writing.take()
	defer s.writing.leave()
	want := max(s.last()+1, entries[0].Index)
	for i, e := range entries {
		if e.Index != want+uint64(i) {
			return fmt.Errorf("store entry %d: want %d, which is next", e.Index, want+uint64(i))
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

// DeleteRange deletes the entries from low to high, both included, at the beginning or at the end of the log.
func (s *Store) DeleteRange(low, high uint64) error {
	s.writing.take()
	defer s.writing.leave()
	last := s.last()
	low, high = max(low, s.first), min(high, last)
	if low > high || last == 0 {
		return nil
	}
	h := header{kind: kindBegin, index: high + 1}
	if low > s.first {
		if high < last {
			return fmt.Errorf("delete entries %d to %d: they are in the middle of %d to %d", low, high, s.first, last)
		}
		h = header{kind: kindEnd, index: low}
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

// apply does to the list of entries what a record says; mu is held.
func (s *Store) apply(r record) {
	switch r.kind {
	case kindEntries:
		if len(s.records) == 0 || r.index > s.last()+1 {
			s.records, s.first = nil, r.index
		}
		s.records = append(s.records, r)
	case kindEnd:
		n := sort.Search(len(s.records), func(i int) bool { return s.records[i].index >= r.index })
		s.records = s.records[:n]
		if n > 0 {
			s.records[n-1].count = uint32(min(s.records[n-1].end(), r.index) - s.records[n-1].index)
		}
	case kindBegin:
		n := sort.Search(len(s.records), func(i int) bool { return s.records[i].end() > r.index })
		s.records = append([]record(nil), s.records[n:]...)
		s.first = max(s.first, r.index)
	}
}

// write appends a record; its length and sum are worked out here. writing is held.
func (s *Store) write(h header, entries []*raft.Log) (record, error) {
	if s.failed != nil {
		return record{}, s.failed
	}
	b := append(s.buffer[:0], make([]byte, recordBytes)...)
	for _, e := range entries {
		b = appendEntry(b, e)
	}
	b = append(b, make([]byte, -len(b)&(alignment-1))...)
	if len(b) > maxRecordBytes {
		return record{}, fmt.Errorf("store %d entries: %d bytes, want at most %d", len(entries), len(b), maxRecordBytes)
	}
	h.length, h.sum, h.second = uint32(len(b)-recordBytes), sum(b[recordBytes:]), crc32.ChecksumIEEE(b[recordBytes:])
	if cap(b) <= maxBufferBytes {
		s.buffer = b
	}
	if s.active.end+int64(len(b)) > s.active.size {
		if err := s.begin(int64(len(b))); err != nil {
			return record{}, s.fail(err)
		}
	}
	h.encode(s.active.salt, b)
	r := record{h, s.active, s.active.end}
	if err := s.active.write(b); err != nil {
		return record{}, s.fail(err)
	}
	s.prepare()
	return r, nil
}

// fail makes err, unless it is nil, the answer to all that would be written. writing is held.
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

// Close closes the store, which gives an error from then on.
func (s *Store) Close() error {
	s.writing.take()
	defer s.writing.leave()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed, s.failed = true, errClosed
	return s.closeFiles()
}

func (s *Store) closeFiles() error {
	s.making.Wait()
	var errs []error
	for _, g := range s.segments {
		errs = append(errs, g.file.Close())
	}
	if s.state.file != nil {
		errs = append(errs, s.state.file.Close())
	}
	if s.folder != nil {
		errs = append(errs, s.folder.Close())
	}
	return errors.Join(append(errs, s.lock.Close())...)
}
