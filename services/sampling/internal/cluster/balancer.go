package cluster

import (
	"cmp"
	"slices"
	"time"
)

const (
	minCooldown = 30 * time.Second
	maxCooldown = time.Hour
)

// balancer selects targets for leadership transfers. A transfer never leaves the source with fewer
// groups than the target, and only the busiest voter transfers, so leadership cannot oscillate. The
// zero value is ready to use.
type balancer struct {
	leaderCounts map[string]int // groups per leader at the previous check
	cooldowns    map[string]cooldown
}

// cooldown excludes a voter from transfers after it lost all its leaderships. The duration doubles
// each time, so that a voter that fails under a leader's load is retried less and less often.
type cooldown struct {
	duration time.Duration
	until    time.Time
}

// candidates returns the voters to which self should transfer a group, best first. leaders holds
// the leader of each group, or "" during an election.
func (b *balancer) candidates(self string, leaders, voters []string, now time.Time) []string {
	led := map[string]int{}
	for _, name := range leaders {
		led[name]++
	}

	for name := range b.leaderCounts {
		if name != "" && led[name] == 0 {
			b.penalize(name, now)
		}
	}

	b.leaderCounts = led

	if led[""] > 0 {
		return nil
	}

	for name, n := range led {
		winsTie := n == led[self] && name < self
		if n > led[self] || winsTie {
			return nil // that voter transfers first
		}
	}

	var candidates []string
	for _, name := range voters {
		improvesBalance := led[name]+2 <= led[self]
		inCooldown := now.Before(b.cooldowns[name].until)
		if improvesBalance && !inCooldown {
			candidates = append(candidates, name)
		}
	}

	// Prefer the voter that leads the fewest groups.
	slices.SortFunc(candidates, func(x, y string) int {
		if c := cmp.Compare(led[x], led[y]); c != 0 {
			return c
		}
		return cmp.Compare(x, y)
	})
	return candidates
}

// penalize starts a cooldown for the named voter.
func (b *balancer) penalize(name string, now time.Time) {
	last := b.cooldowns[name]
	if now.Sub(last.until) > maxCooldown { // healthy for long enough to reset the backoff
		last = cooldown{}
	}

	length := min(max(minCooldown, 2*last.duration), maxCooldown)
	if b.cooldowns == nil {
		b.cooldowns = map[string]cooldown{}
	}

	b.cooldowns[name] = cooldown{length, now.Add(length)}
}
