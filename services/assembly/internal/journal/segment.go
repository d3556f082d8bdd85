package journal

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A record is a checksum of the rest (4 bytes), its total size (4), the key (8), the number of tags
// (4), the tags (8 each) and the value. Integers are little-endian.
type record []byte

const (
	headerBytes     = 20
	readBufferBytes = 64 << 10
)

func appendRecord(dst []byte, key uint64, value []byte, tags []uint64) []byte {
	from, le := len(dst), binary.LittleEndian
	dst = le.AppendUint32(le.AppendUint32(dst, 0), uint32(headerBytes+8*len(tags)+len(value)))
	dst = le.AppendUint32(le.AppendUint64(dst, key), uint32(len(tags)))
	for _, tag := range tags {
		dst = le.AppendUint64(dst, tag)
	}

	dst = append(dst, value...)
	le.PutUint32(dst[from:], record(dst[from:]).checksum())
	return dst
}

func (r record) checksum() uint32 { return uint32(xxhash.Sum64(r[4:])) }
func (r record) valid() bool      { return binary.LittleEndian.Uint32(r) == r.checksum() }
func (r record) size() int        { return int(binary.LittleEndian.Uint32(r[4:])) }
func (r record) key() uint64      { return binary.LittleEndian.Uint64(r[8:]) }
func (r record) tagCount() int    { return int(binary.LittleEndian.Uint32(r[16:])) }
func (r record) tag(i int) uint64 { return binary.LittleEndian.Uint64(r[headerBytes+8*i:]) }
func (r record) value() []byte    { return r[headerBytes+8*r.tagCount():] }

type location struct{ offset, size uint32 }

// segment is one file and its index.
type segment struct {
	Extent
	file     vfs.File
	maxBytes int64
	// The current segment has index. The others have sorted, which takes half the memory.
	index      map[uint64]location
	sorted     []indexEntry // by key
	tagged     map[uint64][]uint64
	taggedKeys int // total length of the lists in tagged
}

type indexEntry struct {
	key uint64
	at  location
}

func segmentName(number uint64) string { return fmt.Sprintf("%016x.journal", number) }
func isSegmentName(name string) bool   { return strings.HasSuffix(name, ".journal") }

// openSegment opens or creates a file.
func openSegment(opts *Options, e Extent) (*segment, error) {
	dir, err := opts.FS.OpenDir(opts.Dir)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	defer dir.Close()

	file, err := opts.FS.OpenReadWrite(opts.FS.PathJoin(opts.Dir, segmentName(e.Number)), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	if err := dir.Sync(); err != nil {
		return nil, errors.Join(fmt.Errorf("sync journal directory: %w", err), file.Close())
	}
	return &segment{
		Extent: e, file: file, maxBytes: opts.MaxBytes / segmentCount,
		index: make(map[uint64]location), tagged: make(map[uint64][]uint64),
	}, nil
}

func (s *segment) full() bool {
	return s.SizeBytes >= s.maxBytes || int64(len(s.index)) >= s.maxBytes/bytesPerKey
}

// add indexes a record.
func (s *segment) add(offset int64, r record) {
	s.index[r.key()] = location{uint32(offset), uint32(len(r))}
	for i := range r.tagCount() {
		keys, known := s.tagged[r.tag(i)]
		if len(keys) < maxTaggedKeys && (known || int64(len(s.tagged)) < s.maxBytes/bytesPerTag) {
			s.tagged[r.tag(i)] = append(keys, r.key())
			s.taggedKeys++
		}
	}
}

// seal compacts the index of a segment that gets no more records.
func (s *segment) seal() {
	s.sorted = make([]indexEntry, 0, len(s.index))
	for key, at := range s.index {
		s.sorted = append(s.sorted, indexEntry{key: key, at: at})
	}
	slices.SortFunc(s.sorted, func(a, b indexEntry) int { return cmp.Compare(a.key, b.key) })
	s.index = nil

	for tag, keys := range s.tagged {
		s.tagged[tag] = slices.Clone(keys) // drops the spare capacity
	}
}

func (s *segment) find(key uint64) (at location, ok bool) {
	if s.index != nil {
		at, ok = s.index[key]
		return at, ok
	}

	i := sort.Search(len(s.sorted), func(i int) bool { return s.sorted[i].key >= key })
	if i == len(s.sorted) || s.sorted[i].key != key {
		return location{}, false
	}
	return s.sorted[i].at, true
}

// indexBytes returns the approximate memory of the index.
func (s *segment) indexBytes() int64 {
	const perMapKey, perSortedKey, perTag, perTaggedKey = 28, 16, 56, 8
	return int64(len(s.index)*perMapKey + len(s.sorted)*perSortedKey + len(s.tagged)*perTag + s.taggedKeys*perTaggedKey)
}

// load indexes the file. It shortens the extent to end before the first invalid record.
func (s *segment) load() error {
	end := s.SizeBytes
	in := bufio.NewReaderSize(io.NewSectionReader(s.file, 0, end), readBufferBytes)

	var r record

	for s.SizeBytes = 0; s.SizeBytes < end; s.SizeBytes += int64(len(r)) {
		var err error
		if r, err = s.readNext(in, r, s.SizeBytes, end); err != nil {
			return err
		}

		s.add(s.SizeBytes, r)
	}

	return nil
}

// readNext reads the record at offset, where in must be positioned. It reuses the memory of r.
func (s *segment) readNext(in *bufio.Reader, r record, offset, end int64) (record, error) {
	header, err := in.Peek(headerBytes)
	if err != nil {
		return nil, s.corrupt(offset, err)
	}

	size := record(header).size()
	if size < headerBytes || int64(size) > end-offset {
		return nil, s.corrupt(offset, nil)
	}

	r = slices.Grow(r[:0], size)[:size]
	if _, err := io.ReadFull(in, r); err != nil || !r.valid() {
		return nil, s.corrupt(offset, err)
	}

	return r, nil
}

func (s *segment) readAt(r record, at location) error {
	if n, err := s.file.ReadAt(r, int64(at.offset)); n < len(r) || !r.valid() {
		return s.corrupt(int64(at.offset), err)
	}
	return nil
}

func (s *segment) corrupt(offset int64, cause error) error {
	return errors.Join(fmt.Errorf("invalid record in %s at offset %d", segmentName(s.Number), offset), cause)
}

// append writes and syncs records. A retry overwrites the same range.
func (s *segment) append(records []byte) error {
	if len(records) == 0 {
		return nil
	}
	if _, err := s.file.WriteAt(records, s.SizeBytes); err != nil {
		return err
	}
	if err := s.file.SyncData(); err != nil {
		return err
	}

	s.SizeBytes += int64(len(records))
	return nil
}
