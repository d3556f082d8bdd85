package handoff

import (
	"context"
	"sync"
)

// The window must cover everything a consumer buffers before calling Done, such as the spans of
// live traces. Otherwise it limits throughput.
const (
	defaultBatches = 1 << 16
	defaultBytes   = 512 << 20
)

// window limits the batches and bytes in flight. An oversized batch is admitted when it is empty.
type window struct {
	maxBatches int
	maxBytes   int64

	mu      sync.Mutex // guards the fields below
	batches int
	bytes   int64
	freed   chan struct{} // closed on each release
}

func newWindow(maxBatches int, maxBytes int64) *window {
	if maxBatches <= 0 {
		maxBatches = defaultBatches
	}
	if maxBytes <= 0 {
		maxBytes = defaultBytes
	}
	return &window{maxBatches: maxBatches, maxBytes: maxBytes, freed: make(chan struct{})}
}

// acquire waits for capacity until ctx is done or stop is closed.
func (w *window) acquire(ctx context.Context, bytes int64, stop <-chan struct{}) error {
	for {
		w.mu.Lock()
		fits := w.batches < w.maxBatches && w.bytes+bytes <= w.maxBytes
		if w.batches == 0 || fits {
			w.batches++
			w.bytes += bytes
			w.mu.Unlock()
			return nil
		}

		freed := w.freed
		w.mu.Unlock()

		select {
		case <-freed:
		case <-stop:
			return ErrStopped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *window) release(bytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batches--
	w.bytes -= bytes
	close(w.freed)
	w.freed = make(chan struct{})
}

// waitIdle waits until the window is empty. It returns false if ctx is done first.
func (w *window) waitIdle(ctx context.Context) bool {
	for {
		w.mu.Lock()
		empty, freed := w.batches == 0, w.freed
		w.mu.Unlock()
		if empty {
			return true
		}

		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}
