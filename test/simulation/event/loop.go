// Package event runs processes in simulated time. Only one process runs at a time, and events at the same time run in
// the order in which they were scheduled, so a run is deterministic. Nothing in it is safe for concurrent use.
package event

import (
	"container/heap"
	"iter"
	"math"
	"time"
)

// Never is the deadline of a wait without a limit.
const Never = time.Duration(math.MaxInt64)

// Loop holds the clock and the pending events. The zero value is at time 0.
type Loop struct {
	now       time.Duration
	pending   eventHeap
	scheduled uint64

	current *process
	// processes has all coroutines, and idle those without a body. Reusing one saves the growth of its stack.
	processes, idle []*process
}

// process is a coroutine.
type process struct {
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
	body  func()
}

// stopped is the panic that unwinds a process at the end of a run.
type stopped struct{}

// Now returns the time since the start of the run.
func (l *Loop) Now() time.Duration { return l.now }

// At calls f at a time, or now if that has passed. f must not block.
func (l *Loop) At(at time.Duration, f func()) {
	l.scheduled++
	heap.Push(&l.pending, event{at: max(at, l.now), order: l.scheduled, run: f})
}

// Go starts a process at the current time. Only a process may call the methods that block.
func (l *Loop) Go(f func()) {
	if len(l.idle) == 0 {
		l.addProcess()
	}

	p := l.idle[len(l.idle)-1]
	l.idle = l.idle[:len(l.idle)-1]

	p.body = f
	l.At(l.now, func() { l.resume(p) })
}

func (l *Loop) addProcess() {
	p := new(process)
	p.next, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer recoverStop()

		p.yield = yield

		for isResumed := true; isResumed; isResumed = yield(struct{}{}) {
			p.body()
			l.idle = append(l.idle, p)
		}
	})

	l.processes = append(l.processes, p)
	l.idle = append(l.idle, p)
}

func recoverStop() {
	if r := recover(); r != nil && r != (stopped{}) {
		panic(r)
	}
}

// Run runs the events before a time, and then discards the processes that have not returned.
func (l *Loop) Run(until time.Duration) {
	for len(l.pending) > 0 && l.pending[0].at < until {
		e, _ := heap.Pop(&l.pending).(event)
		l.now = e.at
		e.run()
	}

	l.now = until
	l.pending = nil

	for _, p := range l.processes {
		p.stop()
	}

	l.processes = nil
	l.idle = nil
}

// Sleep blocks for d.
func (l *Loop) Sleep(d time.Duration) { l.block(l.newWaiter(), l.now+d) }

func (l *Loop) resume(p *process) {
	l.current = p
	p.next()
}

// waiter is one wait of a process.
type waiter struct {
	process *process
	// isOver is true once the process is due to resume, and isWoken if the reason is not its deadline.
	isOver, isWoken bool
}

func (l *Loop) newWaiter() *waiter { return &waiter{process: l.current} }

// block reports whether w was woken before the deadline.
func (l *Loop) block(w *waiter, deadline time.Duration) bool {
	if deadline != Never {
		l.At(deadline, func() {
			if !w.isOver {
				w.isOver = true
				l.resume(w.process)
			}
		})
	}

	if !w.process.yield(struct{}{}) {
		panic(stopped{})
	}
	return w.isWoken
}

// wake reports whether w was still waiting.
func (l *Loop) wake(w *waiter) bool {
	if w.isOver {
		return false
	}

	w.isOver = true
	w.isWoken = true

	l.At(l.now, func() { l.resume(w.process) })
	return true
}

type event struct {
	at    time.Duration
	order uint64
	run   func()
}

// eventHeap implements heap.Interface.
type eventHeap []event

func (h *eventHeap) Len() int      { return len(*h) }
func (h *eventHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }

func (h *eventHeap) Less(i, j int) bool {
	a, b := &(*h)[i], &(*h)[j]
	return a.at < b.at || a.at == b.at && a.order < b.order
}

func (h *eventHeap) Push(x any) {
	e, _ := x.(event)
	*h = append(*h, e)
}

func (h *eventHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
