package assembly

import "time"

const (
	// Tick is the resolution of trace timeouts.
	wheelTick = 50 * time.Millisecond
	wheelSize = 1024
)

// timer is a timeout for a slot. It is stale once the slot's generation changes.
type turn struct{ slot, ticket uint32 }

// timingWheel is a single-level timing wheel with constant-time operations (Varghese and Lauck,
// "Hashed and Hierarchical Timing Wheels", SOSP 1987, scheme 4). Timers beyond its horizon fire
// early and must be added again. The zero value is ready to use.
type wheel struct {
	slots [wheelSize][]turn
	at    int64 // last tick processed
	due   []turn
}

// add schedules t. A time in the past fires on the next tick.
func (w *wheel) add(at int64, t turn) {
	tick := (at + int64(wheelTick) - 1) / int64(wheelTick)
	tick = min(max(tick, w.at+1), w.at+wheelSize-1)
	i := tick % wheelSize
	w.slots[i] = append(w.slots[i], t)
}

// advance returns the timers that have fired. The result is valid until the next call.
func (w *wheel) advance(now int64) []turn {
	w.due = w.due[:0]
	to := now / int64(wheelTick)
	for tick := max(w.at+1, to-wheelSize+1); tick <= to; tick++ {
		i := tick % wheelSize
		w.due = append(w.due, w.slots[i]...)
		w.slots[i] = w.slots[i][:0]
	}
	w.at = max(w.at, to)
	return w.due
}
