package event

import "time"

// Signal is an event that occurs once. The zero value has not occurred.
type Signal struct {
	isSet   bool
	waiters []*waiter
}

// IsSet reports whether the event has occurred.
func (s *Signal) IsSet() bool { return s.isSet }

// Set wakes all processes that wait for s.
func (l *Loop) Set(s *Signal) {
	for _, w := range s.waiters {
		l.wake(w)
	}

	s.isSet = true
	s.waiters = nil
}

// Wait blocks until s is set, and reports whether that was before the deadline.
func (l *Loop) Wait(s *Signal, deadline time.Duration) bool {
	if s.isSet {
		return true
	}

	w := l.newWaiter()
	s.waiters = append(s.waiters, w)

	return l.block(w, deadline)
}

// Semaphore has slots that processes get in the order of their arrival. The zero value has none in use.
type Semaphore struct {
	capacity, used, waiting int
	waiters                 []*waiter
}

// Used returns the number of slots in use.
func (s *Semaphore) Used() int { return s.used }

// Waiting returns the number of processes that wait for a slot.
func (s *Semaphore) Waiting() int { return s.waiting }

// Resize sets the number of slots. Those in use beyond it are removed when they are released.
func (l *Loop) Resize(s *Semaphore, capacity int) {
	s.capacity = capacity
	l.admit(s)
}

// Acquire blocks until it has a slot of s, and reports whether that was before the deadline.
func (l *Loop) Acquire(s *Semaphore, deadline time.Duration) bool {
	if s.used < s.capacity {
		s.used++
		return true
	}

	w := l.newWaiter()
	s.waiters = append(s.waiters, w)

	s.waiting++
	isAdmitted := l.block(w, deadline)
	s.waiting--

	return isAdmitted
}

// Release returns a slot.
func (l *Loop) Release(s *Semaphore) {
	s.used--
	l.admit(s)
}

func (l *Loop) admit(s *Semaphore) {
	for len(s.waiters) > 0 && s.used < s.capacity {
		if l.wake(s.waiters[0]) {
			s.used++
		}

		s.waiters = s.waiters[1:]
	}
}
