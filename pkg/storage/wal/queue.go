package wal

import (
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
)

// request is a pending append. Requests are pooled.
type request struct {
	parts    [][]byte
	length   int
	sum      uint32
	weight   uint64
	position uint64     // set before done is signaled
	done     chan error // buffered
}

func newRequest() *request { return &request{done: make(chan error, 1)} }

// init validates the record and checksums it on the caller's goroutine. The parts are referenced
// until done is signaled.
func (r *request) init(weight int, parts [][]byte, limit int) error {
	if weight < 0 {
		return fmt.Errorf("append: weight must not be negative, got %d", weight)
	}

	r.length, r.sum, r.weight = 0, 0, uint64(weight)
	for _, p := range parts {
		r.length += len(p)
		if r.length > limit {
			return fmt.Errorf("append: %w: limit is %d bytes, got at least %d", ErrTooLarge, limit, r.length)
		}
	}

	for _, p := range parts {
		r.sum = crc32.Update(r.sum, castagnoli, p)
	}

	r.parts = append(r.parts[:0], parts...)
	return nil
}

func (r *request) size() int64 { return recordSize(int64(r.length)) }

// queue holds requests for the writer, one per blocked Append call.
type queue struct {
	mu      sync.Mutex // guards the fields below
	waiting []*request
	bytes   int64 // total size of waiting
	closed  bool
	notify  chan struct{} // signaled when requests may be waiting
}

func newQueue() *queue { return &queue{notify: make(chan struct{}, 1)} }

// add enqueues r. It returns false if the queue is closed.
func (q *queue) add(r *request) bool {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return false
	}

	q.waiting = append(q.waiting, r)
	q.bytes += r.size()
	q.mu.Unlock()
	q.wake()
	return true
}

func (q *queue) wake() {
	select {
	case q.notify <- struct{}{}:
	default:
	}
}

// remove cancels r. It returns false if the writer has already dequeued it.
func (q *queue) remove(r *request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	i := slices.Index(q.waiting, r)
	if i < 0 {
		return false
	}

	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.bytes -= r.size()
	return true
}

// groupReady reports whether at least n requests or groupBytes bytes are waiting.
func (q *queue) groupReady(n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) >= n || q.bytes >= groupBytes
}

func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// take moves waiting requests to group until their size reaches bytes.
func (q *queue) take(group []*request, bytes int64) []*request {
	q.mu.Lock()
	defer q.mu.Unlock()

	n := 0
	for n < len(q.waiting) && bytes > 0 {
		size := q.waiting[n].size()
		bytes -= size
		q.bytes -= size
		n++
	}

	group = append(group[:0], q.waiting[:n]...)
	q.waiting = slices.Delete(q.waiting, 0, n)
	if len(q.waiting) > 0 {
		q.wake()
	}
	return group
}

// close fails all waiting and future requests.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.closed = true
	for _, r := range q.waiting {
		r.done <- ErrClosed
	}

	q.waiting, q.bytes = nil, 0
}
