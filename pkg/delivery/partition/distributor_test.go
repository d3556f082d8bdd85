package partition_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/partition"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestSingleInstanceGetsUnsplitWAL(t *testing.T) {
	e := newCluster(t, 1, 1, 300)
	e.startSender()
	e.await(300)
	require.Equal(t, []string{"log"}, e.instances[0].senders())
	require.Equal(t, 12, e.distributor.Members()[0].Partitions)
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

// The instances hold every batch, as assembly does with undecided traces. Each change in the number
// of partitions must resend them without waiting.
func TestScaleOutResendsUnacknowledgedBatches(t *testing.T) {
	const records, spans = 100, 300
	e := newCluster(t, 13, 1, records)
	held := func() (n int) {
		for _, p := range e.instances[:2] {
			n += locked(&p.mu, &p.held)
		}
		return n
	}
	setHolding := func(holding bool) {
		for _, p := range e.instances[:2] {
			p.mu.Lock()
			p.holding = holding
			p.mu.Unlock()
		}
	}
	setHolding(true)
	e.startSender()
	require.Eventually(t, func() bool { return held() == spans }, time.Minute, time.Millisecond)
	e.setMembers(e.instances[:2]...)
	require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Equal(t, 2*spans, held()) }, time.Minute, time.Millisecond)
	setHolding(false)
	e.setMembers(e.instances...)
	e.fillTo(2 * records)
	e.await(2 * records)
	require.Len(t, locked(&e.store.mu, &e.store.assignment).GetOwners(), 48)
	holders, _ := e.stored()
	require.Len(t, holders, 2*spans)

	resumed := 0
	for _, p := range e.instances[2:] {
		resumed += locked(&p.mu, &p.resumed)
	}
	require.Positive(t, resumed, "progress must reach the new owners")
}

// The previous owner finishes a commit only after the sender has applied the new assignment.
func TestHandoverCarriesTheLastReports(t *testing.T) {
	const records, spans = 100, 300
	for name, c := range map[string]struct {
		previous, removed int // of three instances
		shutdown          bool
	}{
		"first assignment": {previous: 1},
		"replacement":      {previous: 2, removed: 2},
		"shutdown":         {previous: 2, removed: 2, shutdown: true},
	} {
		t.Run(name, func(t *testing.T) {
			e := newCluster(t, 3, c.previous, records)
			previous, next := e.instances[:c.previous], e.instances[c.removed:]
			sum := func(instances []*instance, field func(*instance) *int) (n int) {
				for _, p := range instances {
					n += locked(&p.mu, field(p))
				}
				return n
			}

			for _, p := range previous {
				p.mu.Lock()
				p.holding = true
				p.mu.Unlock()
			}
			e.startSender()
			require.Eventually(t, func() bool { return sum(previous, func(p *instance) *int { return &p.held }) == spans }, time.Minute, time.Millisecond)

			finish := make(chan struct{})
			var drains sync.WaitGroup
			for _, p := range previous {
				p.mu.Lock()
				p.holding = false
				p.onRevoke = func(ctx context.Context) {
					select {
					case <-finish:
					case <-ctx.Done():
					}
				}
				p.mu.Unlock()
				if c.shutdown {
					drains.Go(func() { assert.NoError(t, p.fence.Drain(t.Context())) })
				}
			}
			e.setMembers(next...)
			require.Eventually(t, func() bool {
				stored, _, _ := e.store.Load(t.Context())
				return slices.ContainsFunc(stored.GetOwners(), func(o *handoffv1.Owner) bool { return o.GetAddress() == "p2:1" }) &&
					!slices.ContainsFunc(e.distributor.Members(), func(m partition.Member) bool { return m.Address == "p0:1" && m.Partitions > 0 })
			}, time.Minute, time.Millisecond)
			close(finish)
			drains.Wait()
			e.await(records)
			require.Equal(t, spans, sum(next, func(p *instance) *int { return &p.handedOver }))
		})
	}
}

func TestSenderFollowsTheStoredAssignmentAndNotItsOwnView(t *testing.T) {
	e := newCluster(t, 3, 2, 200)
	stored := assignment(1, "p2:1")
	e.store.mu.Lock()
	e.store.assignment, e.store.holder = stored, "another sender"
	e.store.mu.Unlock()
	e.startSender()
	e.await(200)
	e.awaitPartitions(0, 0, 12)
	require.Len(t, locked(&e.instances[2].mu, &e.instances[2].stored), 600)
	require.Same(t, stored, locked(&e.store.mu, &e.store.assignment))
}

func TestRestartedSenderLearnsTheAssignmentWithoutQuorum(t *testing.T) {
	e := newCluster(t, 2, 2, 100)
	stop := e.startSender()
	e.await(100)
	stop()
	e.store.mu.Lock()
	e.store.down = true
	e.store.mu.Unlock()
	e.fillTo(200)
	e.startSender()
	e.await(200)
	e.awaitPartitions(6, 6)
}

func TestInstanceThatNeverServedGetsNoPartitions(t *testing.T) {
	e := newCluster(t, 2, 2, 100)
	e.instances[0].stop()
	e.startSender()
	e.await(100)
	require.Equal(t, uint64(1), locked(&e.store.mu, &e.store.assignment).GetEpoch())
	e.awaitPartitions(0, 12)
}

func TestFailoverAndFailback(t *testing.T) {
	const records = 3000
	e := newCluster(t, 3, 3, 1000)
	e.startSender()
	e.await(100)
	e.awaitPartitions(4, 4, 4)
	e.instances[1].stop()
	e.fillTo(2000)
	e.await(2000)
	e.awaitPartitions(6, 0, 6)
	require.False(t, e.distributor.Members()[1].Healthy)
	require.NotEmpty(t, e.distributor.Members()[1].LastError)
	e.instances[1].start(t)
	e.awaitPartitions(4, 4, 4)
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
