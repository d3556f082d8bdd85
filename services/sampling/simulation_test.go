package sampling

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/api"
)

// leaderAmong waits until one of the machines is the initialized leader of group 0.
func leaderAmong(t *testing.T, machines []*simMachine) *simMachine {
	t.Helper()

	for range 2000 {
		for _, m := range machines {
			if m.service != nil && m.service.node.Primary().IsLeader() {
				return m
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("no leader within 20 s")
	return nil
}

// content returns a snapshot of the machine's applied state.
func (m *simMachine) content(t *testing.T) string {
	t.Helper()

	s, err := m.service.node.Primary().FSM.Snapshot()
	require.NoError(t, err)

	sink := &memSnapshot{store: &memSnapshotStore{}}
	require.NoError(t, s.Persist(sink))
	s.Release()
	return sink.String()
}

// awaitConvergence waits until all machines have identical state.
func (c *simCluster) awaitConvergence(t *testing.T) {
	t.Helper()

	for range 60 {
		time.Sleep(time.Second)

		same := true
		for _, m := range c.machines {
			same = same && m.service.Ready() == nil && m.content(t) == c.machines[0].content(t)
		}
		if same {
			return
		}
	}

	for _, m := range c.machines {
		t.Logf("%s: ready %v, applied %d", m, m.service.Ready(), m.service.node.Primary().FSM.AppliedIndex())
	}
	t.Fatal("voters did not converge within a minute")
}

// client sends requests to random machines and records the decisions.
func (c *simCluster) client(ctx context.Context, number int, l *ledger) {
	for n := 0; ctx.Err() == nil; n++ {
		m := c.machines[c.intN(len(c.machines))]
		s := m.running.Load()
		if s == nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}

		in := facts(n, 2) // shared with the other clients
		in.Traces = append(in.Traces, facts((number+1)*1_000_000+n, 2).Traces...)
		limited, cancel := context.WithTimeout(ctx, time.Second)
		if out, err := s.api.Decide(limited, in); err == nil {
			l.record(out.GetDecisions())
		}
		cancel()
		time.Sleep(time.Duration(c.intN(100)) * time.Millisecond)
	}
}

// injectFault injects one random fault or heals the cluster.
func (c *simCluster) injectFault() {
	m, other := c.machines[c.intN(len(c.machines))], c.machines[c.intN(len(c.machines))]
	switch c.intN(10) {
	case 0, 1:
		c.isolate(m, true)
	case 2:
		c.setBlocked(m, other, true)
	case 3:
		m.hangs.Store(true)
	case 4:
		m.fails.Store(true)
	case 5:
		m.clockOffset.Store(int64(c.intN(600)-300) * int64(time.Second))
	case 6, 7:
		if m.service != nil {
			m.crash()
		}
	default:
		c.heal()
	}
}

func TestIntegrationDecisionsSurviveRandomFaults(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, seed, 3*time.Minute) })
		})
	}
}

func simulate(t *testing.T, seed uint64, length time.Duration) {
	t.Helper()
	w := newSimCluster(t, seed, 3)
	defer w.stop()
	leaderAmong(t, w.machines)

	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var clients sync.WaitGroup
	for n := range 3 {
		clients.Go(func() { w.client(ctx, n, l) })
	}

	for begin := time.Now(); time.Since(begin) < length; {
		time.Sleep(time.Duration(w.intN(4000)) * time.Millisecond)
		w.injectFault()
	}
	w.heal()

	before := l.len()
	time.Sleep(30 * time.Second)
	require.Greater(t, l.len(), before+100, "no progress after healing")
	cancel()
	clients.Wait()
	w.awaitConvergence(t)
	w.requireDecisions(t, l)
	t.Logf("%d decisions", len(l.acks))
}

// requireDecisions asserts that every machine returns every acknowledged decision unchanged.
func (c *simCluster) requireDecisions(t *testing.T, l *ledger) {
	t.Helper()
	require.Empty(t, l.conflicts, "traces with conflicting decisions")

	in := &samplingv1.BatchGetDecisionsRequest{}
	check := func() {
		for _, m := range c.machines {
			out, err := m.service.api.BatchGetDecisions(t.Context(), in)
			require.NoError(t, err)
			require.Empty(t, out.GetUnknownTraceIds(), "lost on %s", m)

			for _, d := range out.GetDecisions() {
				require.True(t, proto.Equal(l.acks[d.GetTraceId()], d), "%s differs on %s", d.GetTraceId(), m)
			}
		}

		in.TraceIds = nil
	}
	for trace := range l.acks {
		if in.TraceIds = append(in.TraceIds, trace); len(in.TraceIds) == api.MaxTraces {
			check()
		}
	}
	if len(in.TraceIds) > 0 {
		check()
	}
}

func TestFastFailoverWhenLeaderExits(t *testing.T) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			w := newSimCluster(t, seed, 3)
			defer w.stop()

			old := leaderAmong(t, w.machines)
			_, err := old.service.api.Decide(t.Context(), facts(0, 1))
			require.NoError(t, err)
			time.Sleep(3 * time.Second) // let the followers discover the leader

			start := time.Now()
			old.kill()

			next := leaderAmong(t, slices.DeleteFunc(slices.Clone(w.machines), func(m *simMachine) bool { return m == old }))
			require.Less(t, time.Since(start), electionTimeout)
			found, err := next.service.api.BatchGetDecisions(t.Context(), &samplingv1.BatchGetDecisionsRequest{TraceIds: []string{traceID(0)}})
			require.NoError(t, err)
			require.Len(t, found.GetDecisions(), 1)
		})
	}
}

func TestLeaderWithFailedDiskIsReplaced(t *testing.T) {
	for name, fault := range map[string]func(*simMachine, bool){
		"hangs": func(m *simMachine, on bool) { m.hangs.Store(on) },
		"fails": func(m *simMachine, on bool) { m.fails.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimCluster(t, 1, 3)
				defer w.stop()

				old := leaderAmong(t, w.machines)
				fault(old, true)

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()

				_, err := old.service.api.Decide(ctx, facts(0, 1))
				require.Error(t, err)
				time.Sleep(time.Second)

				next := leaderAmong(t, w.machines)
				require.NotEqual(t, old, next)
				_, err = next.service.api.Decide(t.Context(), facts(0, 1))
				require.NoError(t, err)
				require.ErrorContains(t, old.service.Ready(), "Raft group 0: replica is offline: ")
				state, err := old.service.api.GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
				require.NoError(t, err)
				require.NotEmpty(t, state.GetRaftGroups()[0].GetError())
				fault(old, false)
				w.awaitConvergence(t)
			})
		})
	}
}

func TestSoleVoterWaitsForStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimCluster(t, 1, 1)
		defer w.stop()

		lone := leaderAmong(t, w.machines)
		term := lone.service.node.Primary().Raft().CurrentTerm()
		lone.hangs.Store(true)

		decided := make(chan error, 1)
		go func() {
			_, err := lone.service.api.Decide(t.Context(), facts(0, 1))
			decided <- err
		}()
		time.Sleep(10 * diskTimeout)
		require.ErrorContains(t, lone.service.Ready(), "Raft group 0: waiting for disk: store entries: ")
		lone.hangs.Store(false)
		require.NoError(t, <-decided)
		require.NoError(t, lone.service.Ready())
		require.Equal(t, term, lone.service.node.Primary().Raft().CurrentTerm(), "leadership must be uninterrupted")
	})
}
