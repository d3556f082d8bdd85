package sampling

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
		views, moves := make([]balance, len(voters)), 0
		for range 2 * len(leaders) {
			seen := slices.Clone(leaders)
			for i, self := range voters { // all voters act on the same view
				if to := views[i].takers(self, seen, voters, time.Unix(0, 0)); len(to) > 0 {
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
	var b balance
	gets := func(leaders ...string) bool { return slices.Contains(b.takers("a", leaders, voters, now), "b") }
	for _, rest := range []time.Duration{minRest, 2 * minRest, 4 * minRest} {
		require.False(t, gets("a", "a", "b"))
		require.False(t, gets("a", "a", ""), "during an election")
		require.False(t, gets("a", "a", "a"))
		now = now.Add(rest - 1)
		require.False(t, gets("a", "a", "a"), "before %v", rest)
		now = now.Add(1)
		require.True(t, gets("a", "a", "a"), "after %v", rest)
	}
	now = now.Add(2 * maxRest)
	gets("a", "a", "b")
	gets("a", "a", "a")
	now = now.Add(minRest)
	require.True(t, gets("a", "a", "a"), "the cooldown resets after a long healthy period")
}
