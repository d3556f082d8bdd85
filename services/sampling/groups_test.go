package sampling

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func fourGroups(c *Config) { c.RaftGroups = 4 }

// retry repeats call while it returns Unavailable, because a busy machine can cause elections.
func retry[T any](t *testing.T, call func() (T, error)) T {
	t.Helper()
	var out T
	require.Eventually(t, func() bool {
		var err error
		out, err = call()
		require.Contains(t, []codes.Code{codes.OK, codes.Unavailable}, status.Code(err), "%v", err)
		return err == nil
	}, testTimeout, testTick)
	return out
}

func TestDecisionsArePartitionedAcrossGroups(t *testing.T) {
	t.Parallel()
	c := newCluster(t, fourGroups)
	leader := c.leader(t)
	set := setPolicies(t, c.voters[leader].client, halfPolicySet())
	for _, v := range c.voters {
		require.Eventually(t, func() bool { return v.node.Primary().FSM.Rules(tenant.Default).Epoch == set.GetEpoch() }, testTimeout, testTick)
	}

	first := retry(t, func() (*samplingv1.DecideResponse, error) {
		return c.voters[0].client.Decide(t.Context(), facts(0, 1000))
	})
	for _, d := range first.GetDecisions() {
		require.Equal(t, set.GetEpoch(), d.GetEpoch(), "all groups must use the policies of group 0")
	}

	in := &samplingv1.BatchGetDecisionsRequest{}
	for i := range 1001 {
		in.TraceIds = append(in.TraceIds, traceID(1000-i))
	}

	for _, v := range c.voters {
		again := retry(t, func() (*samplingv1.DecideResponse, error) { return v.client.Decide(t.Context(), facts(0, 1000)) })
		require.True(t, proto.Equal(first, again))
		found := retry(t, func() (*samplingv1.BatchGetDecisionsResponse, error) {
			return v.client.BatchGetDecisions(t.Context(), in)
		})
		require.Equal(t, in.GetTraceIds()[:1], found.GetUnknownTraceIds())
		require.Len(t, found.GetDecisions(), 1000)

		for i, d := range found.GetDecisions() {
			require.True(t, proto.Equal(first.GetDecisions()[999-i], d))
		}
	}

	for _, r := range c.voters[leader].node.Replicas() {
		require.Eventually(t, func() bool { // followers apply entries after the leader
			n, _ := r.FSM.Size()
			return n > 190 && n < 310
		}, testTimeout, testTick)
	}
}

func TestRejectsChangedGroupCount(t *testing.T) {
	dir := t.TempDir()
	v := startSingle(t, dir, fourGroups)
	v.stop()
	cfg := v.cfg
	cfg.RaftGroups = 2
	_, err := New(cfg, testDeps(dir))
	require.EqualError(t, err, "sampling.raft-groups must be 4 to match the existing data, got 2")
}
