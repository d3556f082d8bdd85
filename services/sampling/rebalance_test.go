package sampling

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/api"
)

func (m *simMachine) leaderCount() (n int) {
	if m.service == nil {
		return 0
	}

	for _, r := range m.service.node.Replicas() {
		if r.IsLeader() {
			n++
		}
	}
	return n
}

// awaitLeaders waits until every group has a leader and returns the count per machine.
func (c *simCluster) awaitLeaders(t *testing.T) []int {
	t.Helper()

	for range 2000 {
		all, led := 0, make([]int, len(c.machines))
		for i, m := range c.machines {
			led[i] = m.leaderCount()
			all += led[i]
		}
		if all == c.machines[0].cfg.RaftGroups {
			return led
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("some groups have no leader after 20s")
	return nil
}

func TestLeadershipRebalancesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimCluster(t, 1, 3, fourGroups)
		defer w.stop()
		require.Equal(t, []int{2, 1, 1}, w.awaitLeaders(t))
		w.machines[0].crash()
		time.Sleep(10 * time.Second)
		require.Equal(t, []int{0, 2, 2}, w.awaitLeaders(t))
		w.machines[0].start()
		time.Sleep(minCooldown / 2)
		require.Equal(t, []int{0, 2, 2}, w.awaitLeaders(t), "the restarted voter is still in cooldown")
		time.Sleep(minCooldown)
		require.Equal(t, []int{1, 1, 2}, w.awaitLeaders(t))

		terms := func() (all []uint64) {
			for _, r := range w.machines[0].service.node.Replicas() {
				all = append(all, r.Raft().CurrentTerm())
			}
			return all
		}
		before := terms()
		time.Sleep(time.Minute)
		require.Equal(t, before, terms(), "unnecessary leader change")
	})
}

func TestIntegrationUnhealthyVoterGetsNoLeadership(t *testing.T) {
	for name, fault := range map[string]func(*simMachine, bool){
		"slow disk": func(m *simMachine, on bool) { m.slow.Store(on) },
		"isolated":  func(m *simMachine, on bool) { m.cluster.isolate(m, on) },
		"partially isolated": func(m *simMachine, on bool) {
			m.cluster.setBlocked(m, m.cluster.machines[1], on)
			m.cluster.setBlocked(m.cluster.machines[1], m, on)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimCluster(t, 1, 3, fourGroups)
				defer w.stop()
				w.awaitLeaders(t)
				m := w.machines[0]
				m.crash()
				time.Sleep(10 * time.Second) // wait for failover
				fault(m, true)
				m.start()
				time.Sleep(2 * minCooldown)
				require.Zero(t, w.awaitLeaders(t)[0])
				fault(m, false)
				time.Sleep(minCooldown)
				require.Equal(t, 1, w.awaitLeaders(t)[0])
			})
		})
	}
}

func TestIntegrationLeadershipTransferUnderLoad(t *testing.T) {
	c := newCluster(t, func(c *Config) { c.RaftGroups = 8 })
	led := func() []int {
		n := make([]int, len(c.voters))
		for i, v := range c.voters {
			for _, r := range v.node.Replicas() {
				if r.IsLeader() {
					n[i]++
				}
			}
		}
		return n
	}
	balanced := func() bool { n := led(); return n[0]+n[1]+n[2] == 8 && max(n[0], n[1], n[2]) == 3 }
	require.Eventually(t, balanced, testTimeout, testTick)

	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var group sync.WaitGroup
	for n := range 2 {
		group.Go(func() { l.write(ctx, t, n, c.voters) })
	}

	for _, v := range c.voters {
		for _, r := range v.node.Replicas() {
			if to := c.configs[0].Node; v != c.voters[0] && r.IsLeader() && led()[0] < 5 {
				r.TransferTo(ctx, to)
			}
		}
	}
	require.GreaterOrEqual(t, led()[0], 4)
	require.Eventually(t, balanced, testTimeout, testTick)
	cancel()
	group.Wait()
	require.Empty(t, l.conflicts)

	for _, v := range c.voters {
		in := &samplingv1.BatchGetDecisionsRequest{}
		for trace := range l.acks {
			if in.TraceIds = append(in.TraceIds, trace); len(in.TraceIds) == api.MaxTraces {
				break
			}
		}

		got := retry(t, func() (*samplingv1.BatchGetDecisionsResponse, error) {
			return v.client.BatchGetDecisions(t.Context(), in)
		})
		require.Empty(t, got.GetUnknownTraceIds())
	}
}
