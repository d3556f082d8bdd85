package blockstore

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/id"
)

// Options say where an archive is. FS and Dir are required.
type Options struct {
	FS  vfs.FS
	Dir string
	// SegmentBytes is the size from which a segment is full; 0: 128 MiB.
	SegmentBytes uint64
	// BlockBytes is about what goes into a block before it is compressed; a much larger piece has one of its own. 0: 256 KiB.
	BlockBytes int
	// Damaged is told once of every part that cannot be read, if it is set. Any goroutine may call it.
	Damaged func(*Damage)
}

// SegmentFor gives a size of segments that makes room in small parts within so many bytes, and that is not too small to be searched.
func SegmentFor(maxBytes int64) uint64 { return uint64(min(max(maxBytes/64, 64<<10), 128<<20)) }

// End is where the archive ends. The zero End is that of an empty one.
type End struct{ Segment, Offset uint64 }

// Archive is the pieces in one folder, which it has for itself.
type Archive struct {
	opt Options

	mu       sync.RWMutex // guards segments, what is in them, and tail; held while one block or page is read
	segments []*segment   // by number; only the last may be written
	tail     tail

	reporting sync.Mutex // guards reported
	reported  map[Damage]struct{}

	writer writer // of Write, Keep and Drop
}

// Open opens or makes the archive that ends at end; what is behind is not part of it. loose are the pieces that did not fill a
// block, in their order; they are kept.
func Open(opt Options, end End, loose []Piece) (*Archive, error) {
	if opt.SegmentBytes == 0 {
		opt.SegmentBytes = 128 << 20
	}
	if opt.BlockBytes == 0 {
		opt.BlockBytes = 256 << 10
	}
	a := &Archive{opt: opt, reported: make(map[Damage]struct{}), writer: writer{next: end.Segment + 1, size: opt.BlockBytes}}
	if err := opt.FS.MkdirAll(opt.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("make folder of archive: %w", err)
	}
	if err := syncDir(opt.FS, opt.FS.PathDir(opt.Dir)); err != nil {
		return nil, fmt.Errorf("sync folder of archive: %w", err)
	}
	numbers, err := a.tidy(end)
	if err != nil {
		return nil, err
	}
	// From the newest, as a header says where the segment before ends.
	previous := uint64(0)
	for _, n := range slices.Backward(numbers) {
		s := &segment{number: n}
		a.segments = append(a.segments, s)
		if n == end.Segment {
			previous = end.Offset
		}
		if previous, err = a.load(s, previous, n == end.Segment); err != nil {
			return nil, errors.Join(fmt.Errorf("open segment %d: %w", n, err), a.Close())
		}
	}
	slices.Reverse(a.segments)
	if n := len(a.segments); n > 0 {
		a.tail.add(a.segments[n-1].place(end.Offset), loose)
	}
	return a, nil
}

// tidy removes what does not belong to the archive, and gives the numbers of its segments in order.
func (a *Archive) tidy(end End) ([]uint64, error) {
	names, err := a.opt.FS.List(a.opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("list archive: %w", err)
	}
	var numbers []uint64
	for _, name := range names {
		base, kind, _ := strings.Cut(name, ".")
		n, err := strconv.ParseUint(base, 16, 64)
		if err != nil || kind != "segment" && kind != "index" && !strings.HasSuffix(kind, ".tmp") {
			continue // of somebody else
		}
		if n > end.Segment || strings.HasSuffix(kind, ".tmp") {
			if err := a.opt.FS.Remove(a.opt.FS.PathJoin(a.opt.Dir, name)); err != nil {
				return nil, fmt.Errorf("remove what is behind the end: %w", err)
			}
		} else if kind == "segment" {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// load opens a segment that ends at end, 0 if that is not known, and tells where the one before it ends.
func (a *Archive) load(s *segment, end uint64, last bool) (previous uint64, err error) {
	if s.file, err = a.opt.FS.OpenReadWrite(a.path(s.number, "segment"), vfs.WriteCategoryUnspecified); err != nil {
		return 0, err
	}
	h, b := header{}, make([]byte, headerSize)
	if _, err := s.file.ReadAt(b, 0); err != nil || !unframe(b, &h, headerSize, headerSummed) || h.Magic != segmentMagic {
		a.report(s.damage(0, "its header cannot be read"))
	} else if h.Version > version {
		return 0, fmt.Errorf("it has version %d, want at most %d", h.Version, version)
	}
	if h.Version == version {
		s.previous = h.Previous
	}
	if last {
		a.writer.over = h.Version < version
		return h.Previous, s.scan(end, a.report)
	}
	file, err := a.opt.FS.Open(a.path(s.number, "index"))
	if err == nil {
		if err = s.loadIndex(file); err == nil {
			return h.Previous, nil
		}
		err = errors.Join(err, file.Close())
	}
	if !errors.Is(err, errOld) {
		a.report(s.damage(0, "its index is made again: "+err.Error()))
	}
	if end == 0 {
		info, err := s.file.Stat()
		if err != nil {
			return 0, err
		}
		end = uint64(info.Size())
	}
	if err := s.scan(end, a.report); err != nil {
		return 0, err
	}
	return h.Previous, a.seal(s)
}

// Close closes the files. Later calls find nothing.
func (a *Archive) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var faults []error
	for _, s := range a.segments {
		faults = append(faults, s.close())
	}
	a.segments = nil
	return errors.Join(faults...)
}

func (s *segment) close() (err error) {
	if s.file != nil {
		err = s.file.Close()
		s.file = nil
	}
	if s.index != nil {
		err = errors.Join(err, s.index.file.Close())
	}
	return err
}

// Size gives the bytes on disk, without indexes, and those of the loose pieces.
func (a *Archive) Size() (bytes uint64) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	for _, s := range a.segments {
		bytes += s.end
	}
	return bytes + uint64(a.tail.bytes)
}

// Find gives the newest piece of an id; its duration may be left out. What is damaged counts as not there.
func (a *Archive) Find(t id.Trace) (Found, bool) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	for _, f := range slices.Backward(a.tail.found) {
		if f.ID == t {
			return f, true
		}
	}
	for _, s := range slices.Backward(a.segments) {
		f, ok := s.newest[t]
		if s.index != nil {
			var err error
			if f, ok, err = s.index.find(s, t); err != nil {
				a.spoilt(s, err)
				f, ok = a.seek(s, t)
			}
		}
		if ok {
			return f, true
		}
	}
	return Found{}, false
}

// spoilt reports a damaged index, and removes it: the next Open makes it again.
func (a *Archive) spoilt(s *segment, err error) {
	a.report(err)
	a.report(a.opt.FS.Remove(a.path(s.number, "index")))
}

// seek does what the index of a segment should.
func (a *Archive) seek(s *segment, t id.Trace) (Found, bool) {
	for i := len(s.blocks) - 1; i >= 0; i-- {
		found, err := s.entries(&s.blocks[i])
		a.report(err)
		for _, f := range slices.Backward(found) {
			if f.ID == t {
				return f, true
			}
		}
	}
	return Found{}, false
}

// Read gives the data of a piece. The error is ErrGone if it was dropped, a *Damage if it cannot be read.
func (a *Archive) Read(p Place) ([]byte, error) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	b, err := a.block(p)
	if err == nil {
		err = b.unpack()
	}
	if err != nil {
		a.report(err)
		return nil, err
	}
	if int(p.Index) >= len(b.data) {
		return nil, &Damage{p.Segment, p.Offset, fmt.Sprintf("it has %d pieces, and none %d", len(b.data), p.Index)}
	}
	return b.data[p.Index], nil
}

// Check tells whether the block of a piece can be read, by its sum and without unpacking it. The errors are those of Read.
func (a *Archive) Check(p Place) error {
	a.mu.RLock()
	defer a.mu.RUnlock()
	b, err := a.block(p)
	if err == nil && b.data == nil {
		_, err = b.segment.packed(&b.head)
	}
	a.report(err)
	return err
}

// report tells of damage, once.
func (a *Archive) report(err error) {
	var d *Damage
	if !errors.As(err, &d) {
		return
	}
	a.reporting.Lock()
	_, known := a.reported[*d]
	a.reported[*d] = struct{}{}
	a.reporting.Unlock()
	if !known && a.opt.Damaged != nil {
		a.opt.Damaged(d)
	}
}

func (a *Archive) path(number uint64, kind string) string {
	return a.opt.FS.PathJoin(a.opt.Dir, fmt.Sprintf("%016x.%s", number, kind))
}
