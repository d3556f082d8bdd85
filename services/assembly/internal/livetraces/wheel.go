package livetraces

import "time"

const (
	// Tick is the resolution of trace timeouts.
	Tick      = 50 * time.Millisecond
	wheelSize = 1024
)

// timer is a timeout for a slot. It is stale once the slot's generation changes.
type timer struct{ slot, generation uint32 }

// timingWheel is a single-level timing wheel with constant-time operations (Varghese and Lauck,
// "Hashed and Hierarchical Timing Wheels", SOSP 1987, scheme 4). Timers beyond its horizon fire
// early and must be added again. The zero value is ready to use.
type timingWheel struct {
	slots [wheelSize][]timer
	tick  int64 // last tick processed
	due   []timer
}

// add schedules t. A time in the past fires on the next tick.
func (w *timingWheel) add(at int64, t timer) {
	tick := (at + int64(Tick) - 1) / int64(Tick)
	tick = min(max(tick, w.tick+1), w.tick+wheelSize-1)
	i := tick % wheelSize
	w.slots[i] = append(w.slots[i], t)
}

// advance returns the timers that have fired. The result is valid until the next call.
func (w *timingWheel) advance(now int64) []timer {
	w.due = w.due[:0]
	to := now / int64(Tick)
	for tick := max(w.tick+1, to-wheelSize+1); tick <= to; tick++ {
		i := tick % wheelSize
		w.due = append(w.due, w.slots[i]...)
		w.slots[i] = w.slots[i][:0]
	}

	w.tick = max(w.tick, to)
	return w.due
}
