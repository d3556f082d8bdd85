package partition_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/partition"
)

func TestSingleInstanceGetsUnsplitWAL(t *testing.T) {
	e := newCluster(t, 1, 1, 300)
	e.startSender()
	e.await(300)
	require.Equal(t, []string{"log"}, e.instances[0].senders())
	require.Equal(t, partition.Count, e.distributor.Members()[0].Partitions)
}

func TestTraceAffinityAndDeduplicationAcrossSenderRestarts(t *testing.T) {
	const records = 2000
	e := newCluster(t, 3, 3, records)
	for position := uint64(100); position < records; position += 300 {
		stop := e.startSender()
		e.await(position)
		stop()
	}
	e.startSender()
	e.await(records)
	at := make(map[uint64]int)
	for i, p := range e.instances {
		require.Greater(t, len(p.stored), records/2, "each instance should get about a third of the spans")
		require.NotContains(t, p.senders(), "log")
		for s, n := range p.stored {
			require.Equal(t, 1, n)
			if before, seen := at[s.trace]; seen {
				require.Equal(t, before, i, "trace %d", s.trace)
			}
			at[s.trace] = i
		}
	}
	_, copies := e.stored()
	require.Len(t, copies, 3*records)
}

func TestScaleOutCausesNoDuplicates(t *testing.T) {
	const records = 2000
	e := newCluster(t, 2, 1, records/2)
	e.startSender()
	e.await(300)
	e.setMembers(e.instances...)
	e.fillTo(records)
	e.await(records)
	require.Contains(t, e.instances[0].senders(), "log")
	require.NotEmpty(t, e.instances[1].senders())
	_, copies := e.stored()
	require.Len(t, copies, 3*records)
	for s, n := range copies {
		require.Equal(t, 1, n, "%v", s)
	}
}

func TestFailoverAndFailback(t *testing.T) {
	const records = 3000
	e := newCluster(t, 3, 3, 1000)
	e.startSender()
	e.await(100)
	partitions := func() (all []int) {
		for _, m := range e.distributor.Members() {
			all = append(all, m.Partitions)
		}
		return all
	}
	require.Equal(t, []int{4, 4, 4}, partitions())
	e.instances[1].stop()
	e.fillTo(2000)
	e.await(2000)
	require.Zero(t, partitions()[1])
	require.False(t, e.distributor.Members()[1].Healthy)
	require.NotEmpty(t, e.distributor.Members()[1].LastError)
	e.instances[1].start(t)
	require.Eventually(t, func() bool { return slices.Equal(partitions(), []int{4, 4, 4}) }, time.Minute, time.Millisecond)
	e.fillTo(records)
	e.await(records)
	holders, _ := e.stored()
	require.Len(t, holders, 3*records)
}

// The test randomly restarts instances and the sender and changes the membership, keeping at least
// one discovered instance up.
func TestNoLossUnderChurn(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			const records = 1500
			rng := rand.New(rand.NewPCG(seed, 7))
			e := newCluster(t, 3, 1+int(seed%3), records)
			known := slices.Clone(e.instances[:1+seed%3])
			stop := e.startSender()
			for e.log.Released() < records-100 {
				p := e.instances[rng.IntN(3)]
				switch rng.IntN(5) {
				case 0, 1:
					if p.up() {
						p.stop()
					} else {
						p.start(t)
					}
				case 2, 3:
					if at := slices.Index(known, p); at < 0 {
						known = append(known, p)
					} else if len(known) > 1 {
						known = slices.Delete(known, at, at+1)
					}
					e.setMembers(known...)
				default:
					stop()
					stop = e.startSender()
				}
				if !slices.ContainsFunc(known, (*instance).up) {
					known[0].start(t)
				}
				e.await(min(records, e.log.Released()+uint64(rng.IntN(100))))
			}
			for _, p := range e.instances {
				if !p.up() {
					p.start(t)
				}
			}
			e.await(records)
			holders, _ := e.stored()
			require.Len(t, holders, 3*records)
		})
	}
}
