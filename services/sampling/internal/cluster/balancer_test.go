package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// counts returns the number of groups led by each voter, in ascending order.
func counts(leaders, voters []string) []int {
	led := make([]int, len(voters))
	for _, name := range leaders {
		led[slices.Index(voters, name)]++
	}
	slices.Sort(led)
	return led
}

func TestBalancerConverges(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		leaders, voters := make([]string, 1<<random.IntN(5)), make([]string, 1+random.IntN(9))

		for i := range voters {
			voters[i] = fmt.Sprint("v", i)
		}

		for i := range leaders {
			leaders[i] = voters[random.IntN(len(voters))]
		}

		views, moves := make([]balancer, len(voters)), 0
		for range 2 * len(leaders) {
			seen := slices.Clone(leaders)
			for i, self := range voters { // all voters act on the same view
				if to := views[i].candidates(self, seen, voters, time.Unix(0, 0)); len(to) > 0 {
					leaders[slices.Index(leaders, self)] = to[0]
					moves++
				}
			}
		}

		led := counts(leaders, voters)
		require.LessOrEqual(t, led[len(led)-1]-led[0], 1, "seed %d: %v", seed, leaders)
		require.Less(t, moves, len(leaders), "seed %d: a group moved twice", seed)
	}
}

func TestBalancerCooldownDoubles(t *testing.T) {
	voters, now := []string{"a", "b"}, time.Unix(0, 0)
	var b balancer
	gets := func(leaders ...string) bool { return slices.Contains(b.candidates("a", leaders, voters, now), "b") }

	for _, delay := range []time.Duration{minCooldown, 2 * minCooldown, 4 * minCooldown} {
		require.False(t, gets("a", "a", "b"))
		require.False(t, gets("a", "a", ""), "during an election")
		require.False(t, gets("a", "a", "a"))

		now = now.Add(delay - 1)
		require.False(t, gets("a", "a", "a"), "before %v", delay)

		now = now.Add(1)
		require.True(t, gets("a", "a", "a"), "after %v", delay)
	}

	now = now.Add(2 * maxCooldown)
	gets("a", "a", "b")
	gets("a", "a", "a")

	now = now.Add(minCooldown)
	require.True(t, gets("a", "a", "a"), "the cooldown resets after a long healthy period")
}
