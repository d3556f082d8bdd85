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
	maxBufferBytes      = 4 << 20 // kept for the next record
)

// Options may be left empty.
type Options struct {
	// FS is where the folder is; nil: the disk of this machine.
	FS vfs.FS
	// SegmentBytes is the size of a segment, 4096 to 1 GiB; 0: 16 MiB. A record that does not fit gets a larger one.
	SegmentBytes int64
}

// Open opens the store in a folder of its own, which is made if it is missing. The error is ErrDamaged when something
// that was acknowledged cannot be read.
func Open(dir string, o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = defaultSegmentBytes
	}
	if o.SegmentBytes < 4096 || o.SegmentBytes > 1<<30 {
		return nil, fmt.Errorf("size of a segment: %d bytes, want 4096 to %d", o.SegmentBytes, 1<<30)
	}
	s := &Store{fs: o.FS, dir: dir, segmentBytes: o.SegmentBytes, writing: make(turn, 1), next: 1}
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

func (s *Store) path(name string) string { return s.fs.PathJoin(s.dir, name) }

func (s *Store) load() error {
	parent, err := s.fs.OpenDir(s.fs.PathDir(s.dir))
	if err != nil {
		return err
	}
	if err := errors.Join(parent.Sync(), parent.Close()); err != nil { // the folder may be new
		return err
	}
	if s.folder, err = s.fs.OpenDir(s.dir); err != nil {
		return err
	}
	names, err := s.fs.List(s.dir)
	if err != nil {
		return err
	}
	s.spared = slices.Contains(names, spareName)
	slices.Sort(names)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) })
	if err := s.openState(len(names) > 0); err != nil {
		return err
	}
	for _, name := range names {
		if err := s.loadSegment(name); err != nil {
			return err
		}
	}
	if len(names) > 0 {
		return s.active.renew()
	}
	return s.begin(0)
}

func (s *Store) loadSegment(name string) error {
	g := &segment{name: s.path(name)}
	var err error
	if g.number, err = strconv.ParseUint(strings.TrimSuffix(name, suffix), 16, 64); err != nil {
		return fmt.Errorf("%s: its name is no number in hex", g.name)
	}
	if s.active != nil && g.number != s.next {
		return fmt.Errorf("%s: segment %d is missing before it: %w", g.name, s.next, ErrDamaged)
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
	previousEnd, err := g.load(func(r record) error {
		if r.kind == kindEntries && len(s.records) > 0 && r.index <= s.last() {
			return g.damaged(r.at)
		}
		s.apply(r)
		return nil
	})
	if err != nil {
		return err
	}
	if s.active != nil && previousEnd != s.active.end {
		return s.active.damaged(s.active.end)
	}
	s.active, s.next = g, g.number+1
	return nil
}
