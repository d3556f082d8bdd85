package blockstore_test

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errDisk = errors.New("injected disk error")

// faultyFS fails one operation. A failing write stores half of its data.
type disk struct {
	*vfs.MemFS
	mu   sync.Mutex // guards fail
	fail int        // operations until the failure; 0 for none
}

func (d *disk) step() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = max(d.fail-1, -1)
	return d.fail != 0
}

func (d *disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.MemFS.Create(name, c)
	return &file{f, d}, err
}

func (d *disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.MemFS.OpenReadWrite(name, c, o...)
	return &file{f, d}, err
}

func (d *disk) Remove(name string) error {
	if !d.step() {
		return errDisk
	}
	return d.MemFS.Remove(name)
}

type file struct {
	vfs.File
	disk *disk
}

func (f *file) Write(b []byte) (int, error) {
	if !f.disk.step() {
		n, _ := f.File.Write(b[:len(b)/2])
		return n, errDisk
	}
	return f.File.Write(b)
}

func (f *file) WriteAt(b []byte, at int64) (int, error) {
	if !f.disk.step() {
		n, _ := f.File.WriteAt(b[:len(b)/2], at)
		return n, errDisk
	}
	return f.File.WriteAt(b, at)
}

func (f *file) Sync() error {
	if !f.disk.step() {
		return errDisk
	}
	return f.File.Sync()
}

func (f *file) SyncData() error { return f.Sync() }
