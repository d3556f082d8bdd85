package raftlog_test

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errNoPower = errors.New("no power")

// power is a disk that stops in the middle of a step.
type power struct {
	vfs.FS
	mu    sync.Mutex // guards all below
	steps int        // done so far
	sizes []int      // bytes of each step; 0: it writes none
	last  int        // the step that meets the end; below 0: none does
	torn  int        // bytes of it that are written
	fails int        // one step fails, and the disk goes on; below 0: none does
}

func newPower() *power { return &power{FS: vfs.NewCrashableMem(), last: -1, fails: -1} }

// step says how many of n bytes may be written.
func (p *power) step(n int) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps++
	p.sizes = append(p.sizes, n)
	switch at := p.steps - 1; {
	case at == p.fails:
		return 0, errNoPower
	case p.last < 0 || at < p.last:
		return n, nil
	case at == p.last:
		return min(n, p.torn), errNoPower
	}
	return 0, errNoPower
}

func (p *power) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &powered{f, p}, nil
}

func (p *power) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if _, err := p.step(0); err != nil {
		return nil, err
	}
	return p.file(p.FS.Create(name, c))
}

func (p *power) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return p.file(p.FS.OpenReadWrite(name, c, o...))
}

func (p *power) OpenDir(name string) (vfs.File, error) { return p.file(p.FS.OpenDir(name)) }

func (p *power) Rename(from, to string) error {
	if _, err := p.step(0); err != nil {
		return err
	}
	return p.FS.Rename(from, to)
}

func (p *power) Remove(name string) error {
	if _, err := p.step(0); err != nil {
		return err
	}
	return p.FS.Remove(name)
}

type powered struct {
	vfs.File
	p *power
}

func (f *powered) Write(b []byte) (int, error) {
	n, err := f.p.step(len(b))
	if n > 0 {
		_, _ = f.File.Write(b[:n])
	}
	return n, err
}

func (f *powered) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.p.step(len(b))
	if n > 0 {
		_, _ = f.File.WriteAt(b[:n], at)
	}
	return n, err
}

func (f *powered) Sync() error {
	if _, err := f.p.step(0); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *powered) SyncData() error { return f.Sync() }
