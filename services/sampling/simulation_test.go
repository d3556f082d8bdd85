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
)

// leaderAmong waits until one of the machines is the initialized leader of group 0.
func leaderAmong(t *testing.T, machines []*simulated) *simulated {
	t.Helper()
	for range 2000 {
		for _, m := range machines {
			if m.service != nil && m.service.replicas[0].leads() {
				return m
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("no leader within 20 s")
	return nil
}

// content returns a snapshot of the machine's applied state.
func (m *simulated) content(t *testing.T) string {
	t.Helper()
	s, err := m.service.replicas[0].driver.Snapshot()
	require.NoError(t, err)
	sink := &sheet{of: &shelf{}}
	require.NoError(t, s.Persist(sink))
	s.Release()
	return sink.String()
}

// awaitConvergence waits until all machines have identical state.
func (w *world) level(t *testing.T) {
	t.Helper()
	for range 60 {
		time.Sleep(time.Second)
		same := true
		for _, m := range w.machines {
			same = same && m.service.Ready() == nil && m.content(t) == w.machines[0].content(t)
		}
		if same {
			return
		}
	}
	for _, m := range w.machines {
		t.Logf("%s: ready %v, applied %d", m, m.service.Ready(), m.service.replicas[0].driver.index())
	}
	t.Fatal("voters did not converge within a minute")
}

// client sends requests to random machines and records the decisions.
func (w *world) client(ctx context.Context, number int, l *ledger) {
	for n := 0; ctx.Err() == nil; n++ {
		m := w.machines[w.intN(len(w.machines))]
		s := m.running.Load()
		if s == nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		in := facts(n, 2) // shared with the other clients
		in.Traces = append(in.Traces, facts((number+1)*1_000_000+n, 2).Traces...)
		limited, cancel := context.WithTimeout(ctx, time.Second)
		if out, err := (&server{s: s}).Decide(limited, in); err == nil {
			l.note(out.GetDecisions())
		}
		cancel()
		time.Sleep(time.Duration(w.intN(100)) * time.Millisecond)
	}
}

// injectFault injects one random fault or heals the cluster.
func (w *world) disturb() {
	m, other := w.machines[w.intN(len(w.machines))], w.machines[w.intN(len(w.machines))]
	switch w.intN(10) {
	case 0, 1:
		w.isolate(m, true)
	case 2:
		w.sever(m, other, true)
	case 3:
		m.hangs.Store(true)
	case 4:
		m.fails.Store(true)
	case 5:
		m.clock.Store(int64(w.intN(600)-300) * int64(time.Second))
	case 6, 7:
		if m.service != nil {
			m.crash()
		}
	default:
		w.heal()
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
	w := newWorld(t, seed, 3)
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
		w.disturb()
	}
	w.heal()
	before := l.len()
	time.Sleep(30 * time.Second)
	require.Greater(t, l.len(), before+100, "no progress after healing")
	cancel()
	clients.Wait()
	w.level(t)
	w.remembers(t, l)
	t.Logf("%d decisions", len(l.acks))
}

// requireDecisions asserts that every machine returns every acknowledged decision unchanged.
func (w *world) remembers(t *testing.T, l *ledger) {
	t.Helper()
	require.Empty(t, l.wrong, "traces with conflicting decisions")
	in := &samplingv1.BatchGetDecisionsRequest{}
	check := func() {
		for _, m := range w.machines {
			out, err := (&server{s: m.service}).BatchGetDecisions(t.Context(), in)
			require.NoError(t, err)
			require.Empty(t, out.GetUnknownTraceIds(), "lost on %s", m)
			for _, d := range out.GetDecisions() {
				require.True(t, proto.Equal(l.acks[d.GetTraceId()], d), "%s differs on %s", d.GetTraceId(), m)
			}
		}
		in.TraceIds = nil
	}
	for trace := range l.acks {
		if in.TraceIds = append(in.TraceIds, trace); len(in.TraceIds) == maxTraces {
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
			w := newWorld(t, seed, 3)
			defer w.stop()
			old := leaderAmong(t, w.machines)
			_, err := (&server{s: old.service}).Decide(t.Context(), facts(0, 1))
			require.NoError(t, err)
			time.Sleep(3 * introduceTime) // let the followers discover the leader
			start := time.Now()
			old.kill()
			next := leaderAmong(t, slices.DeleteFunc(slices.Clone(w.machines), func(m *simulated) bool { return m == old }))
			require.Less(t, time.Since(start), electionTimeout)
			found, err := (&server{s: next.service}).BatchGetDecisions(t.Context(), &samplingv1.BatchGetDecisionsRequest{TraceIds: []string{traceID(0)}})
			require.NoError(t, err)
			require.Len(t, found.GetDecisions(), 1)
		})
	}
}

func TestLeaderWithFailedDiskIsReplaced(t *testing.T) {
	for name, fault := range map[string]func(*simulated, bool){
		"hangs": func(m *simulated, on bool) { m.hangs.Store(on) },
		"fails": func(m *simulated, on bool) { m.fails.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, 3)
				defer w.stop()
				old := leaderAmong(t, w.machines)
				fault(old, true)
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, err := (&server{s: old.service}).Decide(ctx, facts(0, 1))
				require.Error(t, err)
				time.Sleep(time.Second)
				next := leaderAmong(t, w.machines)
				require.NotEqual(t, old, next)
				_, err = (&server{s: next.service}).Decide(t.Context(), facts(0, 1))
				require.NoError(t, err)
				require.ErrorContains(t, old.service.Ready(), "Raft group 0: replica is offline: ")
				state, err := (&server{s: old.service}).GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
				require.NoError(t, err)
				require.NotEmpty(t, state.GetLogs()[0].GetFault())
				fault(old, false)
				w.level(t)
			})
		})
	}
}

func TestSoleVoterWaitsForStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1)
		defer w.stop()
		lone := leaderAmong(t, w.machines)
		term := lone.service.replicas[0].node.Load().CurrentTerm()
		lone.hangs.Store(true)
		decided := make(chan error, 1)
		go func() {
			_, err := (&server{s: lone.service}).Decide(t.Context(), facts(0, 1))
			decided <- err
		}()
		time.Sleep(10 * slowDisk)
		require.ErrorContains(t, lone.service.Ready(), "Raft group 0: waiting for disk: store entries: ")
		lone.hangs.Store(false)
		require.NoError(t, <-decided)
		require.NoError(t, lone.service.Ready())
		require.Equal(t, term, lone.service.replicas[0].node.Load().CurrentTerm(), "leadership must be uninterrupted")
	})
}
