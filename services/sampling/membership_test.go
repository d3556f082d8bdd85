package sampling

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/api"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

// startJoining starts a voter that joins the given address, or bootstraps if it is empty.
func startJoining(t *testing.T, name, at string) (*voter, *samplingv1.Voter) {
	t.Helper()
	own := addresses(t, 2)
	cfg := defaults()
	cfg.Node, cfg.Raft, cfg.RaftGroups = name, own[0], 2
	cfg.VoterRPC = map[string]string{name: own[1]}
	if at != "" {
		cfg.Join = []string{at}
	}
	return start(t, cfg, t.TempDir(), own[1]), &samplingv1.Voter{NodeId: name, RaftAddress: own[0], RpcAddress: own[1]}
}

func votersOf(t *testing.T, v *voter) map[string]bool {
	t.Helper()

	votes := map[string]bool{}
	for _, r := range v.node.Replicas() {
		if node := r.Raft(); node != nil {
			list, _ := raftgroup.Servers(node)
			for _, m := range list {
				votes[string(m.ID)] = votes[string(m.ID)] || m.Suffrage == raft.Voter
			}
		}
	}
	return votes
}

// hasVotedInAllGroups reports whether v has finished joining. A removal before that does not end the join.
func (v *voter) hasVotedInAllGroups() bool {
	for _, r := range v.node.Replicas() {
		if !r.HasVoted() {
			return false
		}
	}
	return true
}

// member returns the named member of the primary group, as v knows it.
func (v *voter) member(name string) transport.Member {
	list, _ := raftgroup.Servers(v.node.Primary().Raft())
	return transport.ParseMember(raftgroup.FindServer(list, name).Address)
}

func TestClusterGrowsAndShrinksUnderLoad(t *testing.T) {
	t.Parallel()
	first, at := startJoining(t, "v1", "")
	first.awaitReady(t)
	all, members := []*voter{first}, []*samplingv1.Voter{at}
	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var group sync.WaitGroup
	for w := range 2 {
		group.Go(func() { l.write(ctx, t, w, []*voter{first}) })
	}

	awaitProgress := func() {
		from := l.len()
		require.Eventually(t, func() bool { return l.len() > from+200 }, testTimeout, testTick)
	}
	for _, name := range []string{"v2", "v3", "v4", "v5"} {
		v, member := startJoining(t, name, at.GetRaftAddress())
		all, members = append(all, v), append(members, member)
		require.Eventually(t, func() bool { return v.Ready() == nil && v.hasVotedInAllGroups() }, testTimeout, testTick)
		awaitProgress()
	}
	require.Len(t, votersOf(t, first), 5)

	three := []*samplingv1.Voter{members[0], members[2], members[4]}
	_, err := all[1].client.UpdateVoters(ctx, &samplingv1.UpdateVotersRequest{Voters: three}) // removes the voter that serves the request
	require.NoError(t, err)
	awaitProgress()
	cancel()
	group.Wait()
	require.Eventually(t, func() bool { return all[1].Ready() != nil && all[3].Ready() != nil }, testTimeout, testTick)
	require.Eventually(t, func() bool {
		return fmt.Sprint(all[1].Ready()) == "sampling: Raft group 0: "+raftgroup.ErrRemoved.Error()
	}, testTimeout, testTick)

	for _, i := range []int{0, 2, 4} {
		require.Eventually(t, func() bool { return len(votersOf(t, all[i])) == 3 }, testTimeout, testTick)
		state, err := all[i].client.GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
		require.NoError(t, err)
		require.Len(t, state.GetVoters(), 3)
		require.Len(t, state.GetRaftGroups(), 2)

		in := &samplingv1.BatchGetDecisionsRequest{}
		l.mu.Lock()
		for trace := range l.acks {
			if in.TraceIds = append(in.TraceIds, trace); len(in.TraceIds) == api.MaxTraces {
				break
			}
		}
		l.mu.Unlock()

		got := retry(t, func() (*samplingv1.BatchGetDecisionsResponse, error) {
			return all[i].client.BatchGetDecisions(t.Context(), in)
		})
		require.Empty(t, got.GetUnknownTraceIds())
	}
	require.Empty(t, l.conflicts)
}

func TestWipedVoterRecoversBeforeVoting(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	lost := (leader + 1) % len(c.voters)
	l := &ledger{acks: map[string]*samplingv1.Decision{}}
	out, err := c.voters[leader].client.Decide(t.Context(), facts(0, 100))
	require.NoError(t, err)
	l.record(out.GetDecisions())

	before := c.voters[leader].member(c.configs[lost].Node)
	c.voters[lost].kill()
	c.dirs[lost] = t.TempDir()
	c.start(t, lost)
	c.voters[lost].awaitReady(t)
	require.Eventually(t, func() bool { return votersOf(t, c.voters[lost])[before.Name] }, testTimeout, testTick)
	c.awaitConvergence(t)
	l.check(t, c.voters[lost])
	list, _ := raftgroup.Servers(c.voters[leader].node.Primary().Raft())
	require.NotEqual(t, before.Incarnation, transport.ParseMember(raftgroup.FindServer(list, before.Name).Address).Incarnation)
}

func TestWipedVoterCannotCompleteQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, v := range c.voters {
		v.kill()
	}

	c.dirs[0], c.voters[2] = t.TempDir(), nil
	c.start(t, 0)
	c.start(t, 1)
	// Voter 1 cannot prove that it has every acknowledged entry, so the two must not form a quorum.
	other := c.voters[1].node.Primary()
	require.Eventually(t, func() bool { return other.Raft() != nil && other.Raft().State() == raft.Candidate }, testTimeout, testTick)
	require.Error(t, c.voters[0].Ready())
	require.Error(t, c.voters[1].Ready())
	c.start(t, 2)

	for _, v := range c.voters {
		v.awaitReady(t)
	}
}

func TestCorruptLogIsQuarantinedAndRecovered(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	corrupt := (c.leader(t) + 1) % len(c.voters)
	_, err := c.voters[corrupt].client.Decide(t.Context(), facts(0, 100))
	require.NoError(t, err)
	c.awaitConvergence(t)
	c.voters[corrupt].kill()
	segment := filepath.Join(c.dirs[corrupt], "group-00", "raft", "0000000000000001.log")
	b, err := os.ReadFile(segment)
	require.NoError(t, err)
	copy(b[60:], "damage")
	require.NoError(t, os.WriteFile(segment, b, 0o600))
	c.start(t, corrupt)
	c.voters[corrupt].awaitReady(t)
	c.awaitConvergence(t)
	quarantine, err := filepath.Glob(filepath.Join(c.dirs[corrupt], "group-00.corrupt-*"))
	require.NoError(t, err)
	require.Len(t, quarantine, 1)
}

func TestUpdateVotersRejectsInvalidMembership(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	for want, voters := range map[string][]*samplingv1.Voter{
		"must have 1 to 9 voters, got 0":    nil,
		"voters[0].node_id":                 {{RaftAddress: "a:1", RpcAddress: "a:2"}},
		"voters[1].node_id: must be unique": {{NodeId: "a", RaftAddress: "a:1", RpcAddress: "a:2"}, {NodeId: "a", RaftAddress: "b:1", RpcAddress: "b:2"}},
		"voters[0].raft_address":            {{NodeId: "a", RaftAddress: "a:0", RpcAddress: "a:2"}},
	} {
		_, err := v.client.UpdateVoters(t.Context(), &samplingv1.UpdateVotersRequest{Voters: voters})
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}

	other := startSingle(t, t.TempDir(), func(c *Config) { c.Node = "b" })
	self, err := v.client.GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
	require.NoError(t, err)
	foreign, err := other.client.GetCluster(t.Context(), &samplingv1.GetClusterRequest{})
	require.NoError(t, err)

	both := []*samplingv1.Voter{self.GetVoters()[0], foreign.GetVoters()[0]}
	both[0].RpcAddress, both[1].RpcAddress = "127.0.0.1:1", "127.0.0.1:2"
	_, err = v.client.UpdateVoters(t.Context(), &samplingv1.UpdateVotersRequest{Voters: both})
	require.Equal(t, codes.FailedPrecondition, status.Code(err), "%v", err)
}

func TestCorruptSnapshotIsQuarantinedAndRecovered(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	corrupt := (c.leader(t) + 1) % len(c.voters)
	v := c.voters[corrupt]
	_, err := v.client.Decide(t.Context(), facts(0, 100))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return v.node.Primary().FSM.AppliedIndex() > 0 }, testTimeout, testTick)
	require.NoError(t, v.node.Primary().Raft().Snapshot().Error())
	v.kill()

	states, err := filepath.Glob(filepath.Join(c.dirs[corrupt], "group-00", "snapshots", "*", "state.bin"))
	require.NoError(t, err)
	require.Len(t, states, 1)
	b, err := os.ReadFile(states[0])
	require.NoError(t, err)

	b[len(b)/2] ^= 1
	require.NoError(t, os.WriteFile(states[0], b, 0o600))
	c.start(t, corrupt)
	c.voters[corrupt].awaitReady(t)
	quarantine, err := filepath.Glob(filepath.Join(c.dirs[corrupt], "group-00.corrupt-*"))
	require.NoError(t, err)
	require.Len(t, quarantine, 1)
}

func TestNewVoterIsPromotedInEmptyGroups(t *testing.T) {
	t.Parallel()

	join := func(name string, at ...string) *voter {
		own := addresses(t, 2)
		cfg := defaults()
		cfg.Node, cfg.Raft, cfg.RaftGroups, cfg.Join = name, own[0], 4, at
		cfg.VoterRPC = map[string]string{name: own[1]}
		return start(t, cfg, t.TempDir(), own[1])
	}
	first := join("v1")
	first.awaitReady(t)
	join("v2", first.member("v1").Raft)
	require.Eventually(t, func() bool {
		for _, r := range first.node.Replicas() {
			list, _ := raftgroup.Servers(r.Raft())
			if now := raftgroup.FindServer(list, "v2"); now.ID == "" || now.Suffrage != raft.Voter {
				return false
			}
		}
		return true
	}, testTimeout, testTick)
}
