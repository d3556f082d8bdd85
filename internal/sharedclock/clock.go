// Package sharedclock provides a clock that one process advances and others read. It lets a benchmark replay a
// day at full speed. A release build does not contain it.
package sharedclock

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// PathVariable is the environment variable that holds the path of the clock for a child process.
const PathVariable = "REPLAY_CLOCK"

// Clock runs at the speed of the system clock, with an offset in a memory-mapped file. It is safe for concurrent use.
type Clock struct{ offsetNanos *atomic.Int64 }

// Open opens or creates the clock at path. A new clock has the time of the system. The file stays mapped until the
// process exits.
func Open(path string) (*Clock, error) {
	const sizeBytes = 8

	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open clock: %w", err)
	}
	defer f.Close()

	errSize := f.Truncate(sizeBytes)

	data, err := syscall.Mmap(int(f.Fd()), 0, sizeBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err := errors.Join(errSize, err); err != nil {
		return nil, fmt.Errorf("map clock %s: %w", path, err)
	}
	return &Clock{offsetNanos: (*atomic.Int64)(unsafe.Pointer(&data[0]))}, nil
}

// Now returns the time of the clock.
func (c *Clock) Now() time.Time { return time.Now().Add(time.Duration(c.offsetNanos.Load())) }

// Set sets the clock to t.
func (c *Clock) Set(t time.Time) { c.offsetNanos.Store(int64(time.Until(t))) }
