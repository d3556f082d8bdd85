package red

import (
	"math/bits"
	"time"
)

// Load describes the concurrency of finished requests in a window.
type Load struct {
	// Mean is the average number of requests in flight (Little's law).
	Mean float64
	// Peak is the highest per-step mean. Instantaneous concurrency may be higher.
	Peak float64
	// Utilisation is the fraction of time with a request in flight, sampled up to 64 times per
	// step.
	Utilisation float64
}

// merge adds the load seen by another instance. The summed peak is an upper bound, and busy periods
// are assumed to be independent.
func (l *Load) merge(o Load) {
	l.Mean += o.Mean
	l.Peak += o.Peak
	l.Utilisation += o.Utilisation - l.Utilisation*o.Utilisation
}

// resolution defines the steps of a ring.
type resolution struct {
	step  time.Duration
	steps int
	// Utilisation is sampled every 2^tick ns, at most 64 times per step.
	tick int
}

func newResolution(step time.Duration, steps int) resolution {
	return resolution{step: step, steps: steps, tick: bits.Len64(uint64(step-1) / 64)}
}

// activity records the requests in flight during one step.
type activity struct {
	// spent is their total time in nanoseconds.
	spent uint64
	// busy has one bit per tick, set if a request was in flight.
	busy uint64
}

// crossesTick reports whether a request was in flight at a tick. Most are too short.
func (res *resolution) crossesTick(start, end uint64) bool { return start>>res.tick != end>>res.tick }

// addActivity records a request in every step that it overlaps.
func (r *ring) addActivity(start, end uint64, res *resolution) {
	number := int64(end) / int64(res.step)
	for range res.steps {
		begin := uint64(number) * uint64(res.step)
		from := max(start, begin)
		if s := r.at(number, res.steps); s != nil {
			s.spent += end - from
			s.busy |= bits.RotateLeft64(1<<(end>>res.tick-from>>res.tick)-1, int(from>>res.tick%64)+1)
		}
		if from == start {
			return
		}
		number, end = number-1, begin
	}
}

func (a *Aggregator) load(w *history, s Window) (l Load) {
	r, res, from, until := a.steps(w, s)
	busyTicks := 0
	for step := range r.within(from, until) {
		spent := float64(step.spent)
		l.Mean += spent / float64(s.length)
		l.Peak = max(l.Peak, spent/float64(res.step))
		busyTicks += bits.OnesCount64(step.busy)
	}
	l.Utilisation = min(1, float64(busyTicks)*float64(uint64(1)<<res.tick)/float64(s.length))
	return l
}

// Loads returns the load of a service and of each of its operations.
func (a *Aggregator) Loads(service string, s Window) (own Load, operations map[string]Load) {
	n := a.services[service]
	if n == nil {
		return own, nil
	}
	operations = make(map[string]Load, len(n.operations))
	for name, o := range n.operations {
		operations[name] = a.load(&o.history, s)
	}
	return a.load(&n.requests, s), operations
}
