package wal

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"
)

var (
	errBroken    = errors.New("disk is broken")
	errPowerLoss = errors.New("disk has no power")
)

// memDisk is an in-memory disk with fault injection. See powerloss_test.go for the crash model.
type memDisk struct {
	mu      sync.Mutex // guards all fields and all files
	files   map[string]*memFile
	inodes  []*memFile          // every file ever created, by inode number
	synced  map[string]*memFile // durable directory entries
	pending []dirChange

	journal    []step // recorded if journaling is set
	journaling bool
	stepsLeft  int // steps until power loss; negative for never
	tornBytes  int // bytes of the interrupted write that are applied
	poweredOff bool

	full     bool // Create fails
	failSync int  // number of file syncs that will fail
	// Errors returned by List and Remove.
	failList, failRemove error
	freeBytes            int    // negative for unlimited
	onSync               func() // optional; called on each file sync to simulate latency
}

// dirChange is an unsynced directory operation.
type dirChange func(names map[string]*memFile, inodes []*memFile)

// step is a disk operation that can be replayed on a disk in the same state.
type step struct {
	bytes int // length, if the step is a write
	do    func(d *memDisk, bytes int)
}

// memFile tracks visible and durable content separately.
type memFile struct {
	disk          *memDisk
	number        int
	data, durable []byte
	pending       []change
}

// change is an unsynced write or resize.
type change struct {
	at   int
	data []byte // nil resizes the file to at
	lost bool   // dropped by a failed sync; later syncs skip it
}

func newMemDisk() *memDisk {
	return &memDisk{files: make(map[string]*memFile), synced: make(map[string]*memFile), stepsLeft: -1, freeBytes: -1}
}

// add creates a durable file.
func (d *memDisk) add(name string, data []byte) *memFile {
	f := &memFile{disk: d, number: len(d.inodes), data: data, durable: slices.Clone(data)}
	d.inodes = append(d.inodes, f)
	d.files[name], d.synced[name] = f, f
	return f
}

// apply executes s unless power is lost first. The caller must hold mu.
func (d *memDisk) apply(s step) error {
	if d.stepsLeft == 0 {
		if !d.poweredOff && s.bytes > 0 {
			s.do(d, min(d.tornBytes, s.bytes))
		}

		d.poweredOff = true
		return errPowerLoss
	}
	d.stepsLeft--
	if d.journaling {
		d.journal = append(d.journal, s)
	}
	s.do(d, s.bytes)
	return nil
}

// changeDir applies a directory operation. The caller must hold mu.
func (d *memDisk) changeDir(change dirChange) error {
	return d.apply(step{do: func(d *memDisk, _ int) { d.addPending(change) }})
}

func (d *memDisk) addPending(change dirChange) {
	change(d.files, d.inodes)
	d.pending = append(d.pending, change)
}

// setFull sets whether the disk is full and returns the previous value.
func (d *memDisk) setFull(full bool) (previous bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	previous, d.full = d.full, full
	return previous
}

func (d *memDisk) List() (names []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.files)), d.failList
}

func (d *memDisk) Create(name string, size int64) (file, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return nil, &fs.PathError{Op: "allocate", Path: name, Err: syscall.ENOSPC}
	}

	number := len(d.inodes)
	err := d.apply(step{do: func(d *memDisk, _ int) {
		size := change{at: int(size)}
		d.inodes = append(d.inodes, &memFile{disk: d, number: number, data: size.apply(nil, allSectors), pending: []change{size}})
		d.addPending(func(names map[string]*memFile, inodes []*memFile) { names[name] = inodes[number] })
	}})
	if err != nil {
		return nil, err
	}
	return d.files[name], nil
}

func (d *memDisk) Open(name string) (file, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f, ok := d.files[name]; ok {
		return f, nil
	}
	return nil, fs.ErrNotExist
}

func (d *memDisk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.files[from]; !ok {
		return fs.ErrNotExist
	}
	return d.changeDir(func(names map[string]*memFile, _ []*memFile) {
		names[to] = names[from]
		delete(names, from)
	})
}

func (d *memDisk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failRemove != nil {
		return d.failRemove
	}
	return d.changeDir(func(names map[string]*memFile, _ []*memFile) { delete(names, name) })
}

func (d *memDisk) Sync() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.apply(step{do: func(d *memDisk, _ int) { d.synced, d.pending = maps.Clone(d.files), nil }})
}

func (d *memDisk) Close() error { return nil }

// change writes to or resizes the file. The caller must hold the disk's mu.
func (f *memFile) change(at int, data []byte) error {
	number := f.number
	return f.disk.apply(step{bytes: len(data), do: func(d *memDisk, n int) {
		f := d.inodes[number]
		c := change{at: at, data: data}
		if data != nil {
			c.data = data[:n]
		}

		f.data = c.apply(f.data, allSectors)
		f.pending = append(f.pending, c)
	}})
}

func (f *memFile) ReadAt(b []byte, at int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if len(b) == 0 {
		return 0, nil
	}
	if at >= int64(len(f.data)) {
		return 0, io.EOF
	}

	n := copy(b, f.data[at:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(b []byte, at int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()

	d := f.disk
	if d.freeBytes >= 0 && len(b) > d.freeBytes {
		n := d.freeBytes
		d.freeBytes = 0
		return n, errors.Join(f.change(int(at), slices.Clone(b[:n])), syscall.ENOSPC)
	}
	if d.freeBytes >= 0 {
		d.freeBytes -= len(b)
	}
	if err := f.change(int(at), append([]byte{}, b...)); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (f *memFile) WriteParts(parts [][]byte, at int64) error {
	_, err := f.WriteAt(bytes.Join(parts, nil), at)
	return err
}

func (f *memFile) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return int64(len(f.data)), nil
}

func (f *memFile) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.change(int(size), nil)
}

// Sync mimics the page cache: a failed sync drops the dirty data and the next sync succeeds.
func (f *memFile) Sync() error {
	if f.disk.onSync != nil {
		f.disk.onSync()
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()

	number, fails := f.number, f.disk.failSync > 0
	err := f.disk.apply(step{do: func(d *memDisk, _ int) { d.inodes[number].flush(fails) }})
	if err == nil && fails {
		f.disk.failSync--
		err = errBroken
	}
	return err
}

func (f *memFile) Close() error { return nil }
