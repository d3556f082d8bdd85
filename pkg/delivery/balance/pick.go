package balance

import (
	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
)

// RoundRobin picks endpoints in rotation. The zero value is ready to use.
type RoundRobin struct{ next int }

// Pick returns the next endpoint. candidates must be sorted and non-empty, and may differ between
// calls.
func (r *RoundRobin) Pick(candidates []int) int {
	picked := candidates[0]
	for _, i := range candidates {
		if i >= r.next {
			picked = i
			break
		}
	}

	r.next = picked + 1
	return picked
}

// LeastConnections picks the least busy endpoint and breaks ties by round robin.
type LeastConnections struct {
	roundRobin RoundRobin
	ties       []int
}

// Pick returns the endpoint with the fewest calls in flight. candidates must be sorted and
// non-empty.
func (l *LeastConnections) Pick(candidates []int, inFlight func(endpoint int) int) int {
	l.ties = l.ties[:0]
	least := 0
	for _, i := range candidates {
		n := inFlight(i)
		if len(l.ties) > 0 && n > least {
			continue
		}
		if n < least {
			l.ties = l.ties[:0]
		}

		least = n
		l.ties = append(l.ties, i)
	}
	return l.roundRobin.Pick(l.ties)
}

// ConsistentHash implements rendezvous hashing (Thaler and Ravishankar, 1996). Removing an endpoint
// moves only its keys. The mapping depends on endpoint names and not their order, so all processes
// with the same endpoints agree.
type ConsistentHash struct{ seeds []uint64 }

// NewConsistentHash returns a picker for the endpoints with the given unique names.
func NewConsistentHash(names []string) *ConsistentHash {
	c := &ConsistentHash{seeds: make([]uint64, len(names))}
	for i, name := range names {
		c.seeds[i] = xxhash.Sum64String(name)
	}
	return c
}

// Pick returns the endpoint for a trace. candidates must not be empty.
func (c *ConsistentHash) Pick(candidates []int, trace id.Trace) int {
	return c.PickKey(candidates, xxhash.Sum64(trace[:]))
}

// PickKey returns the endpoint for an arbitrary key. candidates must not be empty.
func (c *ConsistentHash) PickKey(candidates []int, key uint64) int {
	picked, best := candidates[0], uint64(0)
	for _, i := range candidates {
		score := mix(key ^ c.seeds[i])
		winsTie := score == best && c.seeds[i] > c.seeds[picked]
		if score > best || winsTie {
			picked, best = i, score
		}
	}

	return picked
}

// mix is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014).
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
