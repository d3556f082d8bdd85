package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	defaultSegmentBytes = 16 << 20
	maxRecordBytes      = 1 << 30
	maxBufferBytes      = 4 << 20 // largest write buffer that is reused
)

// Options configures a Store. The zero value selects the defaults.
type Options struct {
	// FS defaults to the operating system's file system.
	FS vfs.FS
	// SegmentBytes is the segment size, from 4 KiB to 1 GiB (default 16 MiB). An oversized record
	// gets a larger segment. It must not be raised for an existing store.
	SegmentBytes int64
}

// Open opens or creates a store in dir. It returns ErrCorrupt if acknowledged data is unreadable.
func Open(dir string, o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = defaultSegmentBytes
	}
	if o.SegmentBytes < 4096 || o.SegmentBytes > 1<<30 {
		return nil, fmt.Errorf("segment size must be between 4096 and %d bytes, got %d", 1<<30, o.SegmentBytes)
	}

	s := &Store{fs: o.FS, dir: dir, segmentBytes: o.SegmentBytes, writeMu: make(chanMutex, 1), next: 1}
	if err := o.FS.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open raft log: %w", err)
	}
	var err error
	if s.lock, err = o.FS.Lock(s.path("lock")); err != nil {
		return nil, fmt.Errorf("lock raft log %s: %w", dir, err)
	}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft log: %w", err), s.closeFiles())
	}
	return s, nil
}

// TornTail returns the file whose last record Open discarded because its payload was invalid, or "".
// Unless a write was interrupted, that record was acknowledged. It must be called before any write.
func (s *Store) TornTail() string {
	if s.active.torn {
		return s.active.name
	}
	return ""
}

func (s *Store) path(name string) string { return s.fs.PathJoin(s.dir, name) }

func (s *Store) load() error {
	parent, err := s.fs.OpenDir(s.fs.PathDir(s.dir))
	if err != nil {
		return err
	}
	if err := errors.Join(parent.Sync(), parent.Close()); err != nil { // the directory may be new
		return err
	}
	if s.dirFile, err = s.fs.OpenDir(s.dir); err != nil {
		return err
	}

	names, err := s.fs.List(s.dir)
	if err != nil {
		return err
	}

	s.hasSpare = slices.Contains(names, spareName)
	var segments []string
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			segments = append(segments, name)
		}
	}
	slices.Sort(segments)

	if err := s.openState(len(segments) > 0); err != nil {
		return err
	}

	for _, name := range segments {
		if err := s.loadSegment(name); err != nil {
			return err
		}
	}

	if len(segments) > 0 {
		return s.active.rewriteLast()
	}
	return s.rotate(0)
}

func (s *Store) loadSegment(name string) error {
	g := &segment{name: s.path(name)}
	var err error
	if g.number, err = strconv.ParseUint(strings.TrimSuffix(name, suffix), 16, 64); err != nil {
		return fmt.Errorf("%s: segment name must be hexadecimal", g.name)
	}
	if s.active != nil && g.number != s.next {
		return fmt.Errorf("%s: preceding segment %d is missing: %w", g.name, s.next, ErrCorrupt)
	}
	if g.file, err = s.fs.OpenReadWrite(g.name, vfs.WriteCategoryUnspecified); err != nil {
		return err
	}

	s.segments = append(s.segments, g)
	info, err := g.file.Stat()
	if err != nil {
		return err
	}

	g.size = info.Size()
	if g.size < s.segmentBytes { // segments are preallocated, so this is not a torn write
		return fmt.Errorf("%s: truncated to %d bytes: %w", g.name, g.size, ErrCorrupt)
	}

	previousEnd, err := g.load(func(r record) error {
		if r.kind == kindEntries && len(s.records) > 0 && r.index <= s.last() {
			return g.corruptAt(r.offset)
		}
		s.apply(r)
		return nil
	})
	if err != nil {
		return err
	}
	if s.active != nil && previousEnd != s.active.end {
		return s.active.corruptAt(s.active.end)
	}

	s.active, s.next = g, g.number+1
	return nil
}
