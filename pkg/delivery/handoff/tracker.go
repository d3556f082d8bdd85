package handoff

import (
	"sort"
	"sync"
)

// Tracker computes a cumulative position from batches that complete in any order. The zero value is
// ready to use. It is safe for concurrent use.
type Tracker struct {
	mu      sync.Mutex // guards all fields
	pending []tracked  // sorted by position; the first is not done
	highest uint64     // highest position passed to Begin
	done    uint64     // all batches up to this position are done
}

type tracked struct {
	position uint64
	done     bool
}

// Begin starts tracking position. It returns false if position does not increase; gaps are allowed.
func (t *Tracker) Begin(position uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if position <= t.highest {
		return false
	}

	t.highest = position
	t.pending = append(t.pending, tracked{position: position})
	return true
}

// Done marks position as complete. Repeated and unknown positions are ignored.
func (t *Tracker) Done(position uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	i := sort.Search(len(t.pending), func(i int) bool { return t.pending[i].position >= position })
	if i == len(t.pending) || t.pending[i].position != position {
		return
	}

	t.pending[i].done = true
	n := 0
	for n < len(t.pending) && t.pending[n].done {
		t.done = t.pending[n].position
		n++
	}

	t.pending = t.pending[n:]
}

// Position returns the highest position up to which all batches are done, or 0.
func (t *Tracker) Position() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.done
}

// Pending returns the number of batches after Position, including those that are done.
func (t *Tracker) Pending() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.pending)
}
