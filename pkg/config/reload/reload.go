// Package reload rebuilds a value when the files it was loaded from change. Changes are detected on
// access, without a background goroutine.
package reload

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/internal/textfile"
)

// Value is a value loaded from files. If a reload fails, for example because related files are
// being replaced one at a time, the previous value stays active. It is safe for concurrent use.
type Value[T any] struct {
	load     func(ReadFunc) (T, error)
	warn     func(error)
	interval time.Duration

	start     time.Time
	lastCheck atomic.Int64 // nanoseconds since start
	value     atomic.Pointer[T]

	mu      sync.Mutex  // guards the fields below
	files   []fileStamp // files used by the last successful load
	failing bool
}

// ReadFunc reads and decodes a text file, and registers it as a dependency of the value.
type ReadFunc func(path string) ([]byte, error)

// fileStamp detects changes to a file. It follows symbolic links, as used by mounted secrets.
type fileStamp struct {
	path     string
	modified time.Time
	size     int64
}

// New loads the initial value. Files are checked at most once per interval, or on every Get if
// interval is 0. warn is called for the first of consecutive reload failures.
func New[T any](load func(ReadFunc) (T, error), warn func(error), interval time.Duration) (*Value[T], error) {
	v := &Value[T]{load: load, warn: warn, interval: interval, start: time.Now()}
	return v, v.reload()
}

// Get returns the current value, reloading it first if a check is due and a file has changed.
func (v *Value[T]) Get() T {
	if v.claimCheck() {
		v.check()
	}

	return *v.value.Load()
}

// claimCheck reports whether the caller must check the files. Only one caller per interval does,
// and the others do not wait for it.
func (v *Value[T]) claimCheck() bool {
	if v.interval == 0 {
		return true
	}

	now := int64(time.Since(v.start))
	before := v.lastCheck.Load()
	return now-before >= int64(v.interval) && v.lastCheck.CompareAndSwap(before, now)
}

func (v *Value[T]) check() {
	v.mu.Lock()
	defer v.mu.Unlock()

	changed, err := v.changed()
	if err == nil && changed {
		err = v.reload()
	}
	if err != nil && !v.failing {
		v.warn(err)
	}

	v.failing = err != nil
}

func (v *Value[T]) changed() (bool, error) {
	for _, before := range v.files {
		now, err := statFile(before.path)
		if err != nil || now != before {
			return true, err
		}
	}
	return false, nil
}

func statFile(path string) (fileStamp, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileStamp{}, err
	}
	return fileStamp{path, info.ModTime(), info.Size()}, nil
}

// reload requires mu to be held, or exclusive access.
func (v *Value[T]) reload() error {
	var paths []string
	var files []fileStamp
	value, err := v.load(func(path string) ([]byte, error) {
		paths = append(paths, path)
		s, err := statFile(path) // stat first, so that a concurrent change triggers another reload
		if err != nil {
			return nil, err
		}

		files = append(files, s)
		return textfile.ReadUnchecked(path)
	})
	if err != nil {
		return fmt.Errorf("read %q: %w", paths, err)
	}

	v.files = files
	v.value.Store(&value)
	return nil
}
