// Package reload keeps what is made of files up with them, without a restart and without a goroutine: whoever needs the
// value looks whether a file has changed.
package reload

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Value is made of files, and made anew when one of them has changed. While that fails it stays what it was: files that
// are replaced one by one do not fit for a moment. Many goroutines may use it.
type Value[T any] struct {
	from  func(Read) (T, error)
	warn  func(error) // hears of a failure once, until there was a success
	pause time.Duration

	start  time.Time
	looked atomic.Int64 // when the files were looked at, in ns since start
	value  atomic.Pointer[T]

	mu      sync.Mutex // guards what follows
	seen    []stamp    // what the value was made of
	failing bool
}

// Read gives the content of a file, on which the value depends from then on.
type Read func(path string) ([]byte, error)

// stamp tells whether a file has changed. A symbolic link that leads elsewhere has, as those of mounted secrets do.
type stamp struct {
	path     string
	modified time.Time
	size     int64
}

// New makes the value for the first time. Its files are looked at no more often than once in a pause; 0 is each time.
func New[T any](from func(Read) (T, error), warn func(error), pause time.Duration) (*Value[T], error) {
	v := &Value[T]{from: from, warn: warn, pause: pause, start: time.Now()}
	return v, v.make()
}

// Get gives the value of the files as they are, or were within the pause.
func (v *Value[T]) Get() T {
	now, before := int64(time.Since(v.start)), v.looked.Load()
	if v.pause == 0 || now-before >= int64(v.pause) && v.looked.CompareAndSwap(before, now) { // nobody waits for who looks
		v.look()
	}
	return *v.value.Load()
}

func (v *Value[T]) look() {
	v.mu.Lock()
	defer v.mu.Unlock()
	changed, err := v.changed()
	if err == nil && changed {
		err = v.make()
	}
	if err != nil && !v.failing {
		v.warn(err)
	}
	v.failing = err != nil
}

func (v *Value[T]) changed() (bool, error) {
	for _, before := range v.seen {
		now, err := stampOf(before.path)
		if err != nil || now != before {
			return true, err
		}
	}
	return false, nil
}

func stampOf(path string) (stamp, error) {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}, err
	}
	return stamp{path, info.ModTime(), info.Size()}, nil
}

// make is called under mu, or before the value is shared.
func (v *Value[T]) make() error {
	var paths []string
	var seen []stamp
	value, err := v.from(func(path string) ([]byte, error) {
		paths = append(paths, path)
		s, err := stampOf(path) // before it is read, so that what changes meanwhile is read again
		if err != nil {
			return nil, err
		}
		seen = append(seen, s)
		return os.ReadFile(path)
	})
	if err != nil {
		return fmt.Errorf("read %q: %w", paths, err)
	}
	v.seen = seen
	v.value.Store(&value)
	return nil
}
