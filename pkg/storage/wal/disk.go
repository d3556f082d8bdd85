package wal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
)

// disk is what the log asks of a folder. Names are file names without a path. Tests put faults in here.
type disk interface {
	List() ([]string, error)
	// Create makes a new file of size bytes, whose space is reserved where the system can do so.
	Create(name string, size int64) (file, error)
	Open(name string) (file, error)
	// Rename puts the file in the place of whatever has the new name.
	Rename(from, to string) error
	Remove(name string) error
	// Sync makes creations, renames and removals durable.
	Sync() error
	// Close gives the folder up.
	Close() error
}

// file is what the log asks of a file.
type file interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WriteParts writes the parts one behind the other from at on, which is never before the end of what it wrote last:
	// what is behind them may be cleared. After an error any of it may be written.
	WriteParts(parts [][]byte, at int64) error
	Size() (int64, error)
	// Truncate gives back what lies behind size.
	Truncate(size int64) error
	// Sync makes the bytes written durable.
	Sync() error
}

// folder is the disk of the operating system.
type folder struct {
	path string
	dir  *os.File
}

// openFolder makes the folder when it is missing, and locks it for this process.
func openFolder(path string) (disk, error) {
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
	return folder{path: path, dir: dir}, nil
}

func (d folder) List() ([]string, error) {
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

func (d folder) Create(name string, size int64) (file, error) {
	path := filepath.Join(d.path, name)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := allocate(f, size); err != nil {
		return nil, errors.Join(fmt.Errorf("allocate %s: %w", path, err), f.Close(), os.Remove(path))
	}
	return &osFile{File: f, fresh: true, size: size}, nil
}

func (d folder) Open(name string) (file, error) {
	f, err := os.OpenFile(filepath.Join(d.path, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (d folder) Rename(from, to string) error {
	return os.Rename(filepath.Join(d.path, from), filepath.Join(d.path, to))
}

func (d folder) Remove(name string) error { return os.Remove(filepath.Join(d.path, name)) }
func (d folder) Sync() error              { return d.dir.Sync() }
func (d folder) Close() error             { return d.dir.Close() }

// clearBytes is how much of a new file is written with zeros at a time, ahead of small writes.
const clearBytes = 1 << 20

// osFile is a file of the operating system. One goroutine at a time writes parts.
type osFile struct {
	*os.File
	vectors vectors

	fresh bool  // its blocks are reserved, but were never written but for those before clear
	size  int64 // of a fresh one
	clear int64
	zeros []byte
}

// WriteParts implements file. The sync behind the first write to a reserved block has to write the inode too, which takes
// as long again as a small write. So a small write to a fresh file brings zeros along, which the next ones go over.
func (f *osFile) WriteParts(parts [][]byte, at int64) error {
	end := at
	for _, p := range parts {
		end += int64(len(p))
	}
	if f.fresh && end > f.clear {
		if f.clear = end; end-at < clearBytes/2 {
			parts = f.ahead(slices.Clip(parts), min(clearBytes, f.size-end))
		}
	}
	return f.vectors.write(f.File, parts, at)
}

// ahead adds n zeros to parts.
func (f *osFile) ahead(parts [][]byte, n int64) [][]byte {
	if f.zeros == nil {
		f.zeros = make([]byte, clearBytes/16)
	}
	f.clear += max(n, 0)
	for ; n > 0; n -= int64(len(f.zeros)) {
		parts = append(parts, f.zeros[:min(n, int64(len(f.zeros)))])
	}
	return parts
}

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) Sync() error { return datasync(f.File) }
