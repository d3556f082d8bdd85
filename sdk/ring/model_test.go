package ring

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file models Offer, TakeBatch and Close as the individual memory operations of ring.go and
// explores all interleavings. That covers every execution because Go's atomics are sequentially
// consistent.

const (
	modelThreads   = 5
	modelCapacity  = 2
	modelPositions = 8 // positions that can be claimed in one run
	modelBatch     = 2
)

// step is a thread's program counter.
type step uint8

const (
	idle step = iota
	offerLoadTail
	offerLoadSequence
	offerClaim
	offerWrite
	offerPublish
	takeLoadHead
	takeScan
	takeLoadHeadAgain
	takeClaim
	takeRead
	takeRelease
	closeTail
)

// order selects the correct algorithm or a deliberately broken variant.
type order bool

const (
	writeThenPublish order = false
	publishThenWrite order = true
)

type modelSlot struct{ sequence, value uint8 }

type modelThread struct {
	at       step
	left     uint8 // operations remaining after this one
	position uint8
	n        uint8 // published slots found by the scan, then slots still held
	batch    uint8 // maximum values per take
	value    uint8 // next value to offer; unique, and increasing per producer
}

// model is the complete state. It is comparable so that visited states can be skipped.
type model struct {
	tail, head uint8
	closed     bool
	slots      [modelCapacity]modelSlot
	threads    [modelThreads]modelThread

	// History used by the checks: the value claimed for each position and whether it was taken.
	accepted [modelPositions]uint8
	taken    [modelPositions]bool
}

func newModel(producers, offers, consumers, takes, batch uint8) model {
	var m model
	for i := range m.slots {
		m.slots[i].sequence = uint8(i)
	}

	for i := range producers {
		m.threads[i] = modelThread{at: offerLoadTail, left: offers - 1, value: 16*(i+1) + 1}
	}

	for i := range consumers {
		m.threads[producers+i] = modelThread{at: takeLoadHead, left: takes - 1, batch: batch}
	}
	return m
}

// advance runs the next step of thread i.
func (m *model) advance(i int, o order) error {
	t := &m.threads[i]
	switch t.at {
	case offerLoadTail, offerLoadSequence, offerClaim, offerWrite, offerPublish:
		return m.advanceOffer(t, o)
	case closeTail:
		m.closed = true
		t.at = idle
		return nil
	default:
		return m.advanceTake(t)
	}
}

func (m *model) advanceOffer(t *modelThread, o order) error {
	s := &m.slots[t.position%modelCapacity]
	switch t.at {
	case offerLoadTail:
		if m.closed {
			t.next(offerLoadTail)
			return nil
		}

		t.position, t.at = m.tail, offerLoadSequence
	case offerLoadSequence:
		switch {
		case s.sequence < t.position:
			if m.tail-m.head < modelCapacity && !m.any(takeRead, takeRelease) {
				return fmt.Errorf("rejected value %d with %d of %d slots in use", t.value, m.tail-m.head, modelCapacity)
			}
			t.next(offerLoadTail)
		case s.sequence > t.position:
			t.at = offerLoadTail
		default:
			t.at = offerClaim
		}
	case offerClaim:
		if m.closed || m.tail != t.position {
			t.at = offerLoadTail
			return nil
		}
		m.tail++
		m.accepted[t.position] = t.value
		t.at = offerWrite
		if o == publishThenWrite {
			t.at = offerPublish
		}
	case offerWrite:
		if s.value != 0 {
			return fmt.Errorf("value %d overwrote %d", t.value, s.value)
		}

		s.value = t.value
		t.at = offerPublish
		if o == publishThenWrite {
			t.next(offerLoadTail)
		}
	case offerPublish:
		s.sequence = t.position + 1
		if o == publishThenWrite {
			t.at = offerWrite
			return nil
		}
		t.next(offerLoadTail)
	}
	return nil
}

func (m *model) advanceTake(t *modelThread) error {
	switch t.at {
	case takeLoadHead:
		t.position, t.n, t.at = m.head, 0, takeScan
	case takeScan:
		p := t.position + t.n
		if m.slots[p%modelCapacity].sequence == p+1 {
			t.n++
			if t.n < t.batch {
				return nil
			}
		}

		t.at = takeClaim
		if t.n == 0 {
			if m.head == t.position && m.tail != m.head && !m.any(offerWrite, offerPublish) {
				return fmt.Errorf("take failed with %d values queued", m.tail-m.head)
			}

			t.at = takeLoadHeadAgain
		}
	case takeLoadHeadAgain:
		if m.head != t.position {
			t.at = takeLoadHead
			return nil
		}
		t.next(takeLoadHead)
	case takeClaim:
		if m.head != t.position {
			t.at = takeLoadHead
			return nil
		}

		m.head += t.n
		t.at = takeRead
	case takeRead:
		s := &m.slots[t.position%modelCapacity]
		if s.value != m.accepted[t.position] {
			return fmt.Errorf("position %d: read %d, want %d", t.position, s.value, m.accepted[t.position])
		}
		if m.taken[t.position] {
			return fmt.Errorf("position %d: taken twice", t.position)
		}

		m.taken[t.position] = true
		s.value = 0
		t.at = takeRelease
	case takeRelease:
		m.slots[t.position%modelCapacity].sequence = t.position + modelCapacity
		t.position++
		t.n--
		t.at = takeRead
		if t.n == 0 {
			t.next(takeLoadHead)
		}
	}
	return nil
}

// next starts the thread's next operation, if any. It clears local state so that equivalent states
// compare equal.
func (t *modelThread) next(first step) {
	if t.left == 0 {
		*t = modelThread{}
		return
	}

	*t = modelThread{at: first, left: t.left - 1, batch: t.batch, value: t.value}
	if t.value != 0 {
		t.value++
	}
}

func (m *model) any(steps ...step) bool {
	for _, t := range m.threads {
		for _, s := range steps {
			if t.at == s {
				return true
			}
		}
	}
	return false
}

// checkRace fails if two threads are about to access the value of the same slot.
func (m *model) checkRace() error {
	var owners [modelCapacity]int
	for i, t := range m.threads {
		if t.at != offerWrite && t.at != takeRead {
			continue
		}

		slot := t.position % modelCapacity
		if owners[slot] != 0 {
			return fmt.Errorf("threads %d and %d both own slot %d", owners[slot]-1, i, slot)
		}

		owners[slot] = i + 1
	}
	return nil
}

// checkFinal verifies that every accepted value was taken or is still queued, in producer order.
func (m *model) checkFinal() error {
	var last [8]uint8
	for p := range m.tail {
		v := m.accepted[p]
		if v <= last[v/16] {
			return fmt.Errorf("position %d: value %d after %d", p, v, last[v/16])
		}

		last[v/16] = v
		if m.taken[p] != (p < m.head) {
			return fmt.Errorf("position %d: taken %v with head %d", p, m.taken[p], m.head)
		}
		if s := m.slots[p%modelCapacity]; p >= m.head && s != (modelSlot{p + 1, v}) {
			return fmt.Errorf("position %d: slot is %v, want value %d", p, s, v)
		}
	}
	return nil
}

// explore visits all reachable states and returns their count and the first violation.
func explore(start model, o order) (states int, err error) {
	seen := map[model]struct{}{start: {}}
	stack := []model{start}
	for len(stack) > 0 {
		m := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		moved := false
		for i := range m.threads {
			if m.threads[i].at == idle {
				continue
			}

			moved = true
			n := m
			if err := n.advance(i, o); err != nil {
				return len(seen), fmt.Errorf("thread %d at step %d: %w", i, m.threads[i].at, err)
			}
			if err := n.checkRace(); err != nil {
				return len(seen), err
			}
			if _, ok := seen[n]; !ok {
				seen[n] = struct{}{}
				stack = append(stack, n)
			}
		}
		if !moved {
			if err := m.checkFinal(); err != nil {
				return len(seen), err
			}
		}
	}
	return len(seen), nil
}

func TestIntegrationAllInterleavings(t *testing.T) {
	for _, tc := range []struct {
		name                                       string
		producers, offers, consumers, takes, batch uint8
		close                                      bool
	}{
		{"two producers, one consumer over three laps", 2, 3, 1, 4, 1, false},
		{"two producers, one consumer in batches", 2, 3, 1, 4, modelBatch, false},
		{"two producers, two consumers", 2, 2, 2, 2, 1, false},
		{"two producers, two consumers in batches", 2, 2, 2, 2, modelBatch, false},
		{"three producers, one consumer in batches", 3, 2, 1, 3, modelBatch, false},
		{"three producers, two consumers", 3, 1, 2, 2, modelBatch, false},
		{"two producers, a consumer and a close", 2, 2, 1, 3, modelBatch, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := newModel(tc.producers, tc.offers, tc.consumers, tc.takes, tc.batch)
			if tc.close {
				m.threads[modelThreads-1].at = closeTail
			}

			states, err := explore(m, writeThenPublish)
			require.NoError(t, err)
			t.Logf("%d states", states)
		})
	}
}

func TestModelDetectsPublishBeforeWrite(t *testing.T) {
	_, err := explore(newModel(1, 1, 1, 1, 1), publishThenWrite)
	require.Error(t, err)
}
