package red

import "iter"

// Stats holds the statistics of one key over a time range.
type Stats struct {
	Requests, Errors uint64
	Duration         Sketch
	// Asynchronous counts requests whose caller did not wait.
	Asynchronous uint64
	// Done counts requests passed to RecordWork. OwnErrors and Roots are subsets of them.
	Done, OwnErrors, Roots uint64
	// Self holds the self times of the requests counted in Done.
	Self Sketch
	// Load is set for windows but not for single steps.
	Load Load
}

func (s *Stats) merge(g *Stats) {
	s.Requests += g.Requests
	s.Errors += g.Errors
	s.Asynchronous += g.Asynchronous
	s.Done += g.Done
	s.OwnErrors += g.OwnErrors
	s.Roots += g.Roots
	s.Duration.Merge(&g.Duration)
	s.Self.Merge(&g.Self)
	s.Load.merge(g.Load)
}

func (s *Stats) reset() {
	s.Duration.reset()
	s.Self.reset()
	*s = Stats{Duration: s.Duration, Self: s.Self}
}

// slot holds one step of a ring.
type slot struct {
	number int64 // time / step
	activity
	Stats
}

// ring is a circular buffer of the latest steps at one resolution.
type ring struct {
	slots []*slot // allocated on first use
}

// at returns the slot for a step, recycling an older one. It returns nil if the step is too old.
func (r *ring) at(number int64, steps int) *slot {
	if r.slots == nil {
		r.slots = make([]*slot, steps)
	}
	i := number % int64(steps)
	s := r.slots[i]
	switch {
	case s == nil:
		s = &slot{number: number}
		r.slots[i] = s
	case s.number > number:
		return nil
	case s.number < number:
		s.reset()
		s.number, s.activity = number, activity{}
	}
	return s
}

// within yields the non-empty steps in [from, until].
func (r *ring) within(from, until int64) iter.Seq[*slot] {
	return func(yield func(*slot) bool) {
		for _, s := range r.slots {
			if s != nil && s.number >= from && s.number <= until && !yield(s) {
				return
			}
		}
	}
}

func (r *ring) sum(into *Stats, from, until int64) {
	for s := range r.within(from, until) {
		into.merge(&s.Stats)
	}
}

// history holds the recent steps of one key at both resolutions.
type history struct {
	fine, coarse ring
	last         uint64 // latest span end in Unix ns
}
