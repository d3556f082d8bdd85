package sampling

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/api"
)

// ledger records acknowledged decisions.
type ledger struct {
	mu        sync.Mutex // guards the fields below
	acks      map[string]*samplingv1.Decision
	conflicts []string // traces that received two different decisions
}

func (l *ledger) record(decisions []*samplingv1.Decision) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, d := range decisions {
		if old := l.acks[d.GetTraceId()]; old != nil && !proto.Equal(old, d) {
			l.conflicts = append(l.conflicts, d.GetTraceId())
		}

		l.acks[d.GetTraceId()] = d
	}
}

func (l *ledger) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acks)
}

// write requests decisions until ctx ends, failing over between voters. Half of the traces are
// shared with the other writers.
func (l *ledger) write(ctx context.Context, t *testing.T, writer int, voters []*voter) {
	t.Helper()
	const perCall = 7
	for n := 0; ctx.Err() == nil; n++ {
		in := facts(n*perCall, perCall)
		in.Traces = append(in.Traces, facts((writer+1)*1_000_000+n*perCall, perCall).Traces...)
		for turn := writer; ctx.Err() == nil; turn++ {
			out, err := voters[turn%len(voters)].client.Decide(ctx, in)
			if err == nil {
				l.record(out.GetDecisions())
				break
			}
			if code := status.Code(err); ctx.Err() == nil && code != codes.Unavailable {
				t.Errorf("writer %d: %v", writer, err)
				return
			}
		}
	}
}

// check asserts that v has every acknowledged decision.
func (l *ledger) check(t *testing.T, v *voter) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Empty(t, l.conflicts)

	for text, want := range l.acks {
		trace, err := id.ParseTrace(text)
		require.NoError(t, err)

		got, _ := v.node.Primary().FSM.Lookup(tenant.Default, []id.Trace{trace})
		require.NotNil(t, got[0].Cause, "trace %s is lost on %s", text, v.cfg.Node)
		require.True(t, proto.Equal(want, api.DecisionToProto(got[0])), "trace %s differs on %s", text, v.cfg.Node)
	}
}

// awaitConvergence waits until all running voters have caught up with the leader.
func (c *testCluster) awaitConvergence(t *testing.T) {
	t.Helper()
	leader := c.voters[c.leader(t)]
	require.NoError(t, leader.node.Primary().Raft().Barrier(testTimeout).Error())
	require.Eventually(t, func() bool {
		want, _ := leader.node.Primary().FSM.Size() // canceled requests may still be committed
		for _, v := range c.voters {
			if v == nil {
				continue
			}
			if n, _ := v.node.Primary().FSM.Size(); n != want || v.node.Primary().FSM.Rules(tenant.Default).Epoch != leader.node.Primary().FSM.Rules(tenant.Default).Epoch {
				return false
			}
		}
		return true
	}, testTimeout, testTick)
}

func TestDecisionsSurviveLeaderCrash(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	first := c.leader(t)
	setPolicies(t, c.voters[first].client, halfPolicySet())

	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	voters := append([]*voter(nil), c.voters...)
	var group sync.WaitGroup
	for w := range 4 {
		group.Go(func() { l.write(ctx, t, w, voters) })
	}

	awaitProgress := func() {
		from := l.len()
		require.Eventually(t, func() bool { return l.len() > from+500 }, testTimeout, testTick)
	}
	awaitProgress()
	c.voters[first].kill()
	c.voters[first] = nil
	awaitProgress()
	require.NotEqual(t, first, c.leader(t))
	cancel()
	group.Wait()
	c.awaitConvergence(t)

	for _, v := range c.voters {
		if v != nil {
			l.check(t, v)
		}
	}
	c.start(t, first) // reuses its data directory
	c.awaitConvergence(t)
	l.check(t, c.voters[first])
	c.voters[first].awaitReady(t)
	require.Equal(t, uint64(2), c.voters[first].node.Primary().FSM.Rules(tenant.Default).Epoch)
}

func TestLaggingVoterCatchesUpFromSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	lagging := (leader + 1) % len(c.voters)
	c.voters[lagging].kill()
	c.voters[lagging] = nil
	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	for n := range 50 {
		out, err := c.voters[leader].client.Decide(t.Context(), facts(n*20, 20))
		require.NoError(t, err)
		l.record(out.GetDecisions())
	}

	node := c.voters[leader].node.Primary().Raft()
	config := node.ReloadableConfig()
	config.TrailingLogs = 1
	require.NoError(t, node.ReloadConfig(config))
	require.NoError(t, node.Snapshot().Error())
	c.start(t, lagging)
	c.awaitConvergence(t)
	require.Eventually(t, func() bool {
		return c.voters[lagging].node.Primary().Raft().Stats()["last_snapshot_index"] != "0"
	}, testTimeout, testTick, "the voter caught up without a snapshot")
	l.check(t, c.voters[lagging])
}

func TestFollowerForwardsWrites(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	follower := c.voters[(leader+1)%len(c.voters)]
	set := setPolicies(t, follower.client, halfPolicySet())
	require.Equal(t, uint64(2), set.GetEpoch())
	decided, err := follower.client.Decide(t.Context(), facts(0, 10))
	require.NoError(t, err)
	one, err := follower.client.GetDecision(t.Context(), &samplingv1.GetDecisionRequest{TraceId: traceID(3)})
	require.NoError(t, err)
	require.True(t, proto.Equal(decided.GetDecisions()[3], one.GetDecision()))
	_, err = follower.client.GetDecision(t.Context(), &samplingv1.GetDecisionRequest{TraceId: traceID(99)})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = follower.client.UpdatePolicySet(t.Context(), &samplingv1.UpdatePolicySetRequest{PolicySet: halfPolicySet(), Etag: "old"})
	require.Equal(t, codes.Aborted, status.Code(err))
	state, err := follower.client.GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
	require.NoError(t, err)
	require.Equal(t, c.configs[leader].Node, state.GetLeaderId())
	require.Equal(t, follower.cfg.Node, state.GetNodeId())
	require.Len(t, state.GetVoters(), 3)
}

func TestUndecidedLookupRequiresQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	last := c.voters[leader]
	out, err := last.client.Decide(t.Context(), facts(0, 1))
	require.NoError(t, err)

	for i, v := range c.voters {
		if i != leader {
			v.kill()
		}
	}

	get := func(n int) (*samplingv1.BatchGetDecisionsResponse, error) {
		return last.client.BatchGetDecisions(t.Context(), &samplingv1.BatchGetDecisionsRequest{TraceIds: []string{traceID(n)}})
	}
	_, err = get(1)
	require.Equal(t, codes.Unavailable, status.Code(err))
	known, err := get(0) // a keep is final and needs no leader
	require.NoError(t, err)
	require.True(t, proto.Equal(out.GetDecisions()[0], known.GetDecisions()[0]))
	_, err = last.client.Decide(t.Context(), facts(1, 1))
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestShutdownTransfersLeadership(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	first := c.leader(t)
	term := c.voters[first].node.Primary().Raft().CurrentTerm()
	c.voters[first].stop()
	c.voters[first] = nil
	next := c.voters[c.leader(t)]
	require.Equal(t, term+1, next.node.Primary().Raft().CurrentTerm())
	require.Equal(t, raft.Leader, next.node.Primary().Raft().State())
}

func budgetPolicySet() *samplingv1.PolicySet {
	return &samplingv1.PolicySet{
		Epoch:   5,
		Budgets: []*samplingv1.Budget{{Name: "all", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 10}}},
		Policies: []*samplingv1.Policy{
			{Name: "p", Share: &samplingv1.Policy_Budget{Budget: "all"}},
			{Name: "free", Share: &samplingv1.Policy_Ratio{Ratio: .1}},
			{Name: "q", Share: &samplingv1.Policy_Budget{Budget: "all"}, Weight: 3},
		},
	}
}

func TestReportToFollowerUpdatesAllVoters(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	follower := c.voters[(leader+1)%len(c.voters)]
	set := budgetPolicySet()

	for _, p := range set.Policies {
		p.Rule = &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}
	}
	setPolicies(t, follower.client, set)
	_, err := follower.client.UpdateShadow(t.Context(), &samplingv1.UpdateShadowRequest{PolicySet: halfPolicySet()})
	require.NoError(t, err)

	report := &samplingv1.ReportTrafficRequest{
		Node: "n", Sequence: 1, Period: durationpb.New(10 * time.Second), Epoch: math.MaxUint64,
		Keys:   []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}},
		Shadow: []*samplingv1.ShadowCount{{Traces: 7}},
	}
	for range 2 { // the duplicate must be ignored
		out, err := follower.client.ReportTraffic(t.Context(), report)
		require.NoError(t, err)
		require.NotZero(t, out.GetEpoch())
	}

	shadow, err := follower.client.GetShadow(t.Context(), &samplingv1.GetShadowRequest{})
	require.NoError(t, err)
	require.Equal(t, uint64(7), shadow.GetCounts()[0].GetTraces())

	for _, v := range c.voters {
		require.Eventually(t, func() bool {
			got, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
			return err == nil && len(got.GetPolicySet().GetThresholds()) == 1 && got.GetPolicySet().GetThresholds()[0].GetThreshold() != "0"
		}, testTimeout, testTick)
	}

	_, err = follower.client.UpdateShadow(t.Context(), &samplingv1.UpdateShadowRequest{})
	require.NoError(t, err)
	_, err = follower.client.GetShadow(t.Context(), &samplingv1.GetShadowRequest{})
	require.Equal(t, codes.NotFound, status.Code(err))
}
