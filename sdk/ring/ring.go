package ring

import (
	"math/bits"
	"sync/atomic"
)

const (
	closedBit   = 1 << 63 // bit set in tail by Close; positions never reach it
	minCapacity = 2       // with one slot, the published and free states would be indistinguishable
	cacheLine   = 64      // bytes
)

// Ring is a bounded queue. Create it with New. It is safe for concurrent use.
type Ring[T any] struct {
	slots []slot[T]
	mask  uint64
	_     [cacheLine]byte

	// tail and head are the next positions for producers and consumers, padded to avoid false
	// sharing. Invariant: head ≤ tail ≤ head + capacity.
	tail atomic.Uint64
	_    [cacheLine - 8]byte
	head atomic.Uint64
	_    [cacheLine - 8]byte
}

// slot is padded to fill a cache line when T is an interface, to avoid false sharing.
type slot[T any] struct {
	sequence atomic.Uint64
	value    T // owned by the goroutine that claimed the position
	_        [cacheLine - 24]byte
}

// New returns an empty ring. The capacity is rounded up to a power of two and is at least 2.
func New[T any](capacity int) *Ring[T] {
	n := uint64(minCapacity)
	if capacity > minCapacity {
		n = 1 << bits.Len64(uint64(capacity)-1)
	}

	r := &Ring[T]{slots: make([]slot[T], n), mask: n - 1}
	for i := range r.slots {
		r.slots[i].sequence.Store(uint64(i))
	}
	return r
}

// Offer appends v. It returns false if the ring is full or closed.
func (r *Ring[T]) Offer(v T) bool {
	for {
		position := r.tail.Load()
		if position&closedBit != 0 {
			return false
		}

		s := &r.slots[position&r.mask]
		switch sequence := s.sequence.Load(); {
		case sequence < position: // full: the slot is still in use from the previous lap
			return false
		case sequence > position: // claimed since tail was read
			continue
		}
		if r.tail.CompareAndSwap(position, position+1) {
			s.value = v
			s.sequence.Store(position + 1)
			return true
		}
	}
}

// Take removes the oldest value. It returns false if there is none or it is not yet published.
func (r *Ring[T]) Take() (v T, ok bool) {
	var one [1]T
	n := r.TakeBatch(one[:])
	return one[0], n == 1
}

// TakeBatch moves up to len(dst) of the oldest values to dst with a single claim and returns the
// count. It stops at the first unpublished value.
func (r *Ring[T]) TakeBatch(dst []T) int {
	for {
		position := r.head.Load()
		n := r.published(position, len(dst))
		if n == 0 {
			if r.head.Load() != position {
				continue // another consumer advanced head, so the scan is stale
			}
			return 0
		}
		if r.head.CompareAndSwap(position, position+uint64(n)) {
			for i := range n {
				r.release(position+uint64(i), &dst[i])
			}
			return n
		}
	}
}

// published returns the number of consecutive published values from position, up to limit.
func (r *Ring[T]) published(position uint64, limit int) int {
	for n := range limit {
		p := position + uint64(n)
		if r.slots[p&r.mask].sequence.Load() != p+1 {
			return n
		}
	}
	return limit
}

// release moves a claimed value to dst, clears the slot for garbage collection and frees it.
func (r *Ring[T]) release(position uint64, dst *T) {
	s := &r.slots[position&r.mask]
	var zero T
	*dst, s.value = s.value, zero
	s.sequence.Store(position + r.mask + 1)
}

// Close makes future offers fail. Queued values can still be taken. Close is idempotent.
func (r *Ring[T]) Close() { r.tail.Or(closedBit) }

// Closed reports whether Close was called.
func (r *Ring[T]) Closed() bool { return r.tail.Load()&closedBit != 0 }

// Len returns the number of queued values, including unpublished ones. It is a lower bound when
// called by the only consumer and an estimate otherwise.
func (r *Ring[T]) Len() int {
	head := r.head.Load() // load head first so that the difference cannot be negative
	return int(min(r.Accepted()-head, r.mask+1))
}

// Accepted returns the total number of values accepted.
func (r *Ring[T]) Accepted() uint64 { return r.tail.Load() &^ closedBit }

// Cap returns the capacity.
func (r *Ring[T]) Cap() int { return len(r.slots) }
