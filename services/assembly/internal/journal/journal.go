// Package journal is a key-value store for values that are written often, read rarely and needed for
// only minutes. Values are appended to a few files and expire one file at a time, so there is no
// compaction. The index is in memory and is rebuilt by Open.
package journal

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/membudget"
)

const (
	segmentCount = 4
	// bytesPerKey and bytesPerTag derive the limits of the index from the size limit.
	bytesPerKey, bytesPerTag = 640, 4096
	// maxTaggedKeys is the number of keys that one segment indexes for a tag.
	maxTaggedKeys = 1 << 15
)

// Options configures a Journal.
type Options struct {
	FS  vfs.FS
	Dir string
	// Retention is the minimum lifetime of a value unless MaxBytes is reached.
	Retention time.Duration
	// MaxBytes limits the files, and the number of keys to one per 640 bytes. At either limit, the
	// oldest quarter expires. It must not exceed 8 GiB.
	MaxBytes int64
	// OnCorruption is called when values cannot be read. They are treated as expired.
	OnCorruption func(error)
}

// Extent describes the valid part of one file.
type Extent struct {
	Number    uint64
	SizeBytes int64
	Created   time.Time
}

// Journal maps 64-bit keys to values. It is not safe for concurrent use.
//
// The caller stores the extents returned by Sync in its own transaction and passes them to Open.
// Later writes are discarded, which makes the journal atomic with that transaction.
type Journal struct {
	opts       Options
	segments   []*segment        // newest first
	buffer     []byte            // records that follow the extent of segments[0]
	trimmer    membudget.Trimmer // of buffer
	read       []byte
	indexBytes atomic.Int64
	expired    bool // Prune has files to delete
	erasures   uint64
}

// Open opens or creates a journal with the given extents.
func Open(opts Options, extents []Extent, now time.Time) (*Journal, error) {
	j := &Journal{opts: opts, expired: true}
	if len(extents) == 0 {
		extents = []Extent{{Number: 1, Created: now}}
	}

	for _, e := range extents {
		s, err := openSegment(&opts, e)
		if err != nil {
			return nil, errors.Join(err, j.Close())
		}

		j.segments = append(j.segments, s)
		if err := s.load(); err != nil {
			opts.OnCorruption(err)
		}
		if len(j.segments) > 1 {
			s.seal()
		}
	}
	return j, nil
}

// Generation increases with each new file and each call of Erase. The values written in the current
// generation exist, and expire together.
func (j *Journal) Generation() uint64 { return j.segments[0].Number + j.erasures }

// Put replaces the value of key and lists the key under each tag.
func (j *Journal) Put(key uint64, value []byte, tags ...uint64) {
	s, from := j.segments[0], len(j.buffer)
	j.buffer = appendRecord(j.buffer, key, value, tags)
	s.add(s.SizeBytes+int64(from), j.buffer[from:])
}

// Get returns the value of key, or nil. The result is valid until the next call of any method.
func (j *Journal) Get(key uint64) []byte {
	for _, s := range j.segments {
		at, ok := s.find(key)
		if !ok {
			continue
		}
		if buffered := int64(at.offset) - s.SizeBytes; buffered >= 0 {
			return record(j.buffer[buffered:][:at.size]).value()
		}

		j.read = slices.Grow(j.read[:0], int(at.size))[:at.size]
		if err := s.readAt(j.read, at); err != nil {
			j.opts.OnCorruption(err)
			return nil
		}
		if record(j.read).key() != key { // it was erased
			return nil
		}
		return record(j.read).value()
	}
	return nil
}

// AppendTagged appends the keys that were put with tag, possibly with duplicates. Keys beyond the
// limits of the index are omitted.
func (j *Journal) AppendTagged(keys []uint64, tag uint64) []uint64 {
	for _, s := range j.segments {
		keys = append(keys, s.tagged[tag]...)
	}
	return keys
}

// Sync makes all values durable and returns the extents. It can be retried.
func (j *Journal) Sync() ([]Extent, error) {
	if err := j.segments[0].append(j.buffer); err != nil {
		return nil, fmt.Errorf("write journal: %w", err)
	}
	if j.trimmer.ShouldRelease(j.buffer) {
		j.buffer = nil
	}

	j.buffer = j.buffer[:0]
	var extents []Extent
	var indexBytes int64
	for _, s := range j.segments {
		extents = append(extents, s.Extent)
		indexBytes += s.indexBytes()
	}

	j.indexBytes.Store(indexBytes)
	return extents, nil
}

// IndexBytes returns the approximate memory of the index at the last Sync. Unlike the other methods, it
// is safe for concurrent use.
func (j *Journal) IndexBytes() int64 { return j.indexBytes.Load() }

// Rotate starts a new generation if the current one is old or full, and reports whether it did. All
// values must have been synced. At most one generation expires per call, so values survive downtime.
func (j *Journal) Rotate(now time.Time) (bool, error) {
	current := j.segments[0]
	if !current.full() && now.Sub(current.Created) < j.opts.Retention/(segmentCount-1) {
		return false, nil
	}

	next, err := openSegment(&j.opts, Extent{Number: current.Number + 1, Created: now})
	if err != nil {
		return false, err
	}

	current.seal()
	if len(j.segments) == segmentCount {
		err = j.segments[segmentCount-1].file.Close()
		j.segments, j.expired = j.segments[:segmentCount-1], true
	}

	j.segments = slices.Insert(j.segments, 0, next)
	return true, err
}

// Oldest returns the time since which no value has expired.
func (j *Journal) Oldest() time.Time { return j.segments[len(j.segments)-1].Created }

// Prune deletes expired files. Call it after storing the extents.
func (j *Journal) Prune() error {
	if !j.expired {
		return nil
	}

	fs := j.opts.FS
	names, err := fs.List(j.opts.Dir)
	for _, name := range names {
		if isSegmentName(name) && name < segmentName(j.segments[len(j.segments)-1].Number) {
			err = errors.Join(err, fs.Remove(fs.PathJoin(j.opts.Dir, name)))
		}
	}

	j.expired = false
	return err
}

// Close closes the files without syncing.
func (j *Journal) Close() (err error) {
	for _, s := range j.segments {
		err = errors.Join(err, s.file.Close())
	}
	return err
}
