package blockstore_test

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errDisk = errors.New("injected disk error")

// faultyFS fails one operation. A failing write stores half of its data.
type faultyFS struct {
	*vfs.MemFS
	mu   sync.Mutex // guards fail
	fail int        // operations until the failure; 0 for none
}

func (ff *faultyFS) step() bool {
	ff.mu.Lock()
	defer ff.mu.Unlock()

	ff.fail = max(ff.fail-1, -1)
	return ff.fail != 0
}

func (ff *faultyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := ff.MemFS.Create(name, c)
	return &faultyFile{f, ff}, err
}

func (ff *faultyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := ff.MemFS.OpenReadWrite(name, c, o...)
	return &faultyFile{f, ff}, err
}

func (ff *faultyFS) Remove(name string) error {
	if !ff.step() {
		return errDisk
	}
	return ff.MemFS.Remove(name)
}

type faultyFile struct {
	vfs.File
	disk *faultyFS
}

func (f *faultyFile) Write(b []byte) (int, error) {
	if !f.disk.step() {
		n, _ := f.File.Write(b[:len(b)/2])
		return n, errDisk
	}
	return f.File.Write(b)
}

func (f *faultyFile) WriteAt(b []byte, at int64) (int, error) {
	if !f.disk.step() {
		n, _ := f.File.WriteAt(b[:len(b)/2], at)
		return n, errDisk
	}
	return f.File.WriteAt(b, at)
}

func (f *faultyFile) Sync() error {
	if !f.disk.step() {
		return errDisk
	}
	return f.File.Sync()
}

func (f *faultyFile) SyncData() error { return f.Sync() }
