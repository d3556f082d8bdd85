package export

import (
	"slices"
	"time"
)

const (
	// paceGroup is how many answers are judged together, by their median: single ones are late for many reasons.
	paceGroup = 16
	// paceMemory is how many groups make the baseline, paceLeast how many there must be before anything is judged.
	paceMemory, paceLeast = 64, 8
	// paceFactor is how many times its baseline an endpoint is slow from on, and paceFloor how much more that has to be at least.
	paceFactor, paceFloor = 3, 50 * time.Millisecond
)

// pace is how fast an endpoint answers. It is slow when half of its answers take much longer than the baseline, and longer than
// nearly all did, twice in a row: a link that now and then begins with a new connection has two speeds, and neither is a fault. Answers count,
// not time, so that a link that is used once an hour is judged by such answers alone. What lasts becomes the baseline, after half
// of its memory.
type pace struct {
	group   [paceGroup]time.Duration
	n       int                       // in group
	medians [paceMemory]time.Duration // of the groups before
	tails   [paceMemory]time.Duration // what all but one of a group did not exceed
	learned int                       // groups so far
	late    bool                      // the latest group was slow

	latest, usual time.Duration
}

// note takes in an answer. It tells whether the answers since the last judgement were slow.
func (p *pace) note(took time.Duration) (slow bool) {
	p.group[p.n] = took
	if p.n++; p.n < paceGroup {
		return false
	}
	slices.Sort(p.group[:])
	p.n, p.latest = 0, p.group[paceGroup/2]
	if n := min(p.learned, paceMemory); n >= paceLeast {
		before := p.late
		p.usual = median(p.medians[:n])
		p.late = p.latest > max(paceFactor*p.usual, p.usual+paceFloor, median(p.tails[:n])*3/2)
		slow = before && p.late
	}
	at := p.learned % paceMemory
	p.medians[at], p.tails[at] = p.latest, p.group[paceGroup-2]
	p.learned++
	return slow
}

func median(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}
