package partition

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestRebalanceIsEvenAndMinimal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var current *handoffv1.Assignment
		for epoch := uint64(1); epoch <= 5; epoch++ {
			var eligible []string
			for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(0, 60), 1, 60, rapid.ID).Draw(t, "instances") {
				eligible = append(eligible, fmt.Sprint(n))
			}

			next := rebalance(current, eligible, epoch)
			before, count := current.GetOwners(), len(next.GetOwners())
			require.GreaterOrEqual(t, count, max(len(eligible), len(before)))
			load, gained, lost := make([]int, len(eligible)), map[string]bool{}, map[string]bool{}
			for partition, o := range next.GetOwners() {
				load[slices.Index(eligible, o.GetAddress())]++
				moved := len(before) == 0 || before[partition%len(before)].GetAddress() != o.GetAddress()
				require.Equal(t, moved || count != len(before), o.GetSinceEpoch() == epoch)
				if moved && len(before) > 0 {
					gained[o.GetAddress()], lost[before[partition%len(before)].GetAddress()] = true, true
				}
			}
			require.LessOrEqual(t, slices.Max(load)-slices.Min(load), 1)

			for address := range gained {
				require.False(t, lost[address], "%s both gains and loses partitions", address)
			}
			require.Same(t, next, rebalance(next, eligible, epoch+1))
			require.Same(t, next, rebalance(next, nil, epoch+1))
			current = next
		}
	})
}

func TestOnlyValidSuccessorsAreFollowed(t *testing.T) {
	latest := newLatestAssignment()
	for _, step := range []struct {
		epoch, want uint64
		count       int
	}{{2, 2, 12}, {1, 2, 12}, {3, 2, 13}, {3, 2, 0}, {3, 3, 48}, {4, 3, 12}, {4, 3, 768}} {
		latest.update(&handoffv1.Assignment{Epoch: step.epoch, Owners: make([]*handoffv1.Owner, step.count)})
		got, _ := latest.get()
		require.Equal(t, step.want, got.GetEpoch(), "%+v", step)
	}
}
