package wal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// disk abstracts the log directory so that tests can inject faults. Names are base names.
type disk interface {
	List() ([]string, error)
	// Create creates a file of size bytes, preallocated where the platform supports it.
	Create(name string, size int64) (file, error)
	Open(name string) (file, error)
	// Rename replaces any existing file named to.
	Rename(from, to string) error
	Remove(name string) error
	// Sync makes creations, renames and removals durable.
	Sync() error
	// Close releases the directory lock.
	Close() error
}

type file interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WriteParts writes parts consecutively at offset at, which must not precede the end of the
	// previous write. It may zero the bytes that follow. On error the write may be partial.
	WriteParts(parts [][]byte, at int64) error
	Size() (int64, error)
	Truncate(size int64) error
	Sync() error
}

// osDir implements disk on the operating system's file system.
type osDir struct {
	path string
	dir  *os.File
}

// openDir creates the directory if necessary and locks it.
func openDir(path string) (disk, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}

	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := lock(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), dir.Close())
	}
	return osDir{path: path, dir: dir}, nil
}

func (d osDir) List() ([]string, error) {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, err
	}

	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

func (d osDir) Create(name string, size int64) (file, error) {
	path := filepath.Join(d.path, name)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}

	allocate := diskspace.Allocate
	if isSmallVolume(d.path, size) {
		allocate = (*os.File).Truncate
	}
	if err := allocate(f, size); err != nil {
		return nil, errors.Join(fmt.Errorf("allocate %s: %w", path, err), f.Close(), os.Remove(path))
	}
	return &osFile{File: f, fresh: true, size: size}, nil
}

// isSmallVolume reports whether preallocated and spare files of the given size would take too much
// of the volume that holds dir.
func isSmallVolume(dir string, size int64) bool {
	return diskspace.Stat(dir).LimitFileBytes(size) < size
}

func (d osDir) Open(name string) (file, error) {
	f, err := os.OpenFile(filepath.Join(d.path, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (d osDir) Rename(from, to string) error {
	return os.Rename(filepath.Join(d.path, from), filepath.Join(d.path, to))
}

func (d osDir) Remove(name string) error { return os.Remove(filepath.Join(d.path, name)) }
func (d osDir) Sync() error              { return d.dir.Sync() }
func (d osDir) Close() error             { return d.dir.Close() }

// zeroFillBytes is how far a new file is zero-filled ahead of small writes.
const zeroFillBytes = 1 << 20

// zeroWriteBytes is the size of each write of zeros. Linux caches a larger write in a larger folio, and counts all
// of that as written whenever an append changes a part of it.
const zeroWriteBytes = 16 << 10

// osFile implements file. WriteParts is not safe for concurrent use.
type osFile struct {
	*os.File
	vectors vectors

	fresh    bool  // blocks past zeroedTo are preallocated but have never been written
	size     int64 // set only if fresh
	zeroedTo int64
	zeros    []byte
}

// WriteParts implements file. Syncing the first write to a preallocated block also writes the
// inode, which doubles the cost of a small write. Small writes to a fresh file therefore zero-fill
// the following blocks.
func (f *osFile) WriteParts(parts [][]byte, at int64) error {
	end := at
	for _, p := range parts {
		end += int64(len(p))
	}

	if f.fresh && end > f.zeroedTo {
		f.zeroedTo = end

		if isSmall := end-at < zeroFillBytes/2; isSmall {
			if err := f.zeroUntil(min(end+zeroFillBytes, f.size)); err != nil {
				return err
			}
		}
	}
	return f.vectors.write(f.File, parts, at)
}

// zeroUntil writes zeros from f.zeroedTo up to an offset.
func (f *osFile) zeroUntil(end int64) error {
	if f.zeros == nil {
		f.zeros = make([]byte, zeroWriteBytes)
	}

	for f.zeroedTo < end {
		n, err := f.WriteAt(f.zeros[:min(end-f.zeroedTo, zeroWriteBytes)], f.zeroedTo)
		if err != nil {
			return err
		}

		f.zeroedTo += int64(n)
	}
	return nil
}

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) Sync() error { return datasync(f.File) }
