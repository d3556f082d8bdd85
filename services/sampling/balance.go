package sampling

import (
	"cmp"
	"slices"
	"time"
)

const (
	minRest = 30 * time.Second
	maxRest = time.Hour
)

// balancer selects targets for leadership transfers. A transfer never leaves the source with fewer
// groups than the target, and only the busiest voter transfers, so leadership cannot oscillate. The
// zero value is ready to use.
type balance struct {
	led   map[string]int // groups per leader at the previous check
	rests map[string]rest
}

// cooldown excludes a voter from transfers after it lost all its leaderships. The duration doubles
// each time, so that a voter that fails under a leader's load is retried less and less often.
type rest struct {
	length time.Duration
	until  time.Time
}

// candidates returns the voters to which self should transfer a group, best first. leaders holds
// the leader of each group, or "" during an election.
func (b *balance) takers(self string, leaders, voters []string, now time.Time) []string {
	led := map[string]int{}
	for _, name := range leaders {
		led[name]++
	}
	for name := range b.led {
		if name != "" && led[name] == 0 {
			b.failed(name, now)
		}
	}
	b.led = led
	if led[""] > 0 {
		return nil
	}
	for name, n := range led {
		if n > led[self] || n == led[self] && name < self {
			return nil // that voter transfers first
		}
	}
	takers := slices.DeleteFunc(slices.Clone(voters), func(name string) bool {
		return led[name]+2 > led[self] || now.Before(b.rests[name].until)
	})
	slices.SortFunc(takers, func(x, y string) int { return cmp.Or(led[x]-led[y], cmp.Compare(x, y)) })
	return takers
}

// penalize starts a cooldown for the named voter.
func (b *balance) failed(name string, now time.Time) {
	last := b.rests[name]
	if now.Sub(last.until) > maxRest { // healthy for long enough to reset the backoff
		last = rest{}
	}
	length := min(max(minRest, 2*last.length), maxRest)
	if b.rests == nil {
		b.rests = map[string]rest{}
	}
	b.rests[name] = rest{length, now.Add(length)}
}
