package raftlog_test

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errPowerLoss = errors.New("simulated power loss")

// faultyFS injects a power loss or an I/O error at a chosen step.
type faultyFS struct {
	vfs.FS
	mu        sync.Mutex // guards the fields below
	steps     int        // number of operations so far
	sizes     []int      // bytes written by each step
	crashStep int        // step at which power is lost; negative disables
	torn      int        // bytes of that step that reach the file
	failStep  int        // step that fails once; negative disables
}

func newFaultyFS() *faultyFS {
	return &faultyFS{FS: vfs.NewCrashableMem(), crashStep: -1, failStep: -1}
}

// step returns how many of n bytes may be written.
func (ff *faultyFS) step(n int) (int, error) {
	ff.mu.Lock()
	defer ff.mu.Unlock()
	ff.steps++
	ff.sizes = append(ff.sizes, n)
	switch offset := ff.steps - 1; {
	case offset == ff.failStep:
		return 0, errPowerLoss
	case ff.crashStep < 0 || offset < ff.crashStep:
		return n, nil
	case offset == ff.crashStep:
		return min(n, ff.torn), errPowerLoss
	}
	return 0, errPowerLoss
}

func (ff *faultyFS) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &faultyFile{f, ff}, nil
}

func (ff *faultyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if _, err := ff.step(0); err != nil {
		return nil, err
	}
	return ff.file(ff.FS.Create(name, c))
}

func (ff *faultyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return ff.file(ff.FS.OpenReadWrite(name, c, o...))
}

func (ff *faultyFS) OpenDir(name string) (vfs.File, error) { return ff.file(ff.FS.OpenDir(name)) }

func (ff *faultyFS) Rename(from, to string) error {
	if _, err := ff.step(0); err != nil {
		return err
	}
	return ff.FS.Rename(from, to)
}

func (ff *faultyFS) Remove(name string) error {
	if _, err := ff.step(0); err != nil {
		return err
	}
	return ff.FS.Remove(name)
}

type faultyFile struct {
	vfs.File
	p *faultyFS
}

func (f *faultyFile) Write(b []byte) (int, error) {
	n, err := f.p.step(len(b))
	if n > 0 {
		_, _ = f.File.Write(b[:n])
	}
	return n, err
}

func (f *faultyFile) WriteAt(b []byte, offset int64) (int, error) {
	n, err := f.p.step(len(b))
	if n > 0 {
		_, _ = f.File.WriteAt(b[:n], offset)
	}
	return n, err
}

func (f *faultyFile) Sync() error {
	if _, err := f.p.step(0); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *faultyFile) SyncData() error { return f.Sync() }
