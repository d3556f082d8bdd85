package sampling

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
)

// proposals returns proposals for n consecutive traces. Their start times are in the future, so
// none is treated as expired.
func proposals(from, n int, verdict samplingv1.Verdict) *samplingv1.Proposals {
	p := &samplingv1.Proposals{Epoch: 1, Outcomes: []*samplingv1.Outcome{{Verdict: verdict, Policy: "p", Reason: verdict.String(), Threshold: "8"}}}
	start := uint32(time.Now().Add(time.Minute).Unix())
	for i := range n {
		trace, err := id.ParseTrace(traceID(from + i))
		if err != nil {
			panic(err)
		}

		p.TraceIds = append(p.TraceIds, trace[:]...)
		p.OutcomeIndexes, p.StartSeconds = append(p.OutcomeIndexes, 0), append(p.StartSeconds, start)
	}
	return p
}

func propose(t testing.TB, c samplingv1.SamplingServiceClient, p *samplingv1.Proposals) []*samplingv1.EarlierDecision {
	t.Helper()
	out, err := c.Decide(t.Context(), &samplingv1.DecideRequest{Proposals: p})
	require.NoError(t, err)
	require.Empty(t, out.GetDecisions())
	require.NotZero(t, out.GetEpoch())
	return out.GetEarlier()
}

const keep, drop = samplingv1.Verdict_VERDICT_KEEP, samplingv1.Verdict_VERDICT_DROP

func TestEarlierDecisionOverridesProposal(t *testing.T) {
	for _, groups := range []int{1, 4} {
		v := startSingle(t, t.TempDir(), func(c *Config) { c.RaftGroups = groups })
		require.Empty(t, propose(t, v.client, proposals(0, 100, drop)))
		earlier := propose(t, v.client, proposals(90, 100, keep))
		require.Len(t, earlier, 10)

		for i, e := range earlier {
			require.Equal(t, uint32(i), e.GetIndex())
			require.Equal(t, traceID(90+i), e.GetDecision().GetTraceId())
			require.Equal(t, drop, e.GetDecision().GetVerdict())
			require.Equal(t, "VERDICT_DROP", e.GetDecision().GetReason())
		}
	}
}

// Assembly looks for the stored spans of a trace only if it is told of an earlier keep.
func TestRepeatedKeepIsReported(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	require.Empty(t, propose(t, v.client, proposals(0, 10, keep)))
	require.Len(t, propose(t, v.client, proposals(5, 10, keep)), 5)
}

func TestLateSpanFollowsDecision(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	p := proposals(0, 1, drop)
	p.Outcomes[0].Completeness = samplingv1.Completeness_COMPLETENESS_NO_ROOT
	propose(t, v.client, p)
	first, err := v.client.GetDecision(t.Context(), &samplingv1.GetDecisionRequest{TraceId: traceID(0)})
	require.NoError(t, err)
	require.Equal(t, "VERDICT_DROP", first.GetDecision().GetReason(), "drops must record a reason")
	require.Equal(t, samplingv1.Completeness_COMPLETENESS_NO_ROOT, first.GetDecision().GetCompleteness())
	setPolicies(t, v.client, halfPolicySet())
	again, err := v.client.Decide(t.Context(), facts(0, 1))
	require.NoError(t, err)
	requireEqual(t, first.GetDecision(), again.GetDecisions()[0])
	requireEqual(t, first.GetDecision(), propose(t, v.client, proposals(0, 1, keep))[0].GetDecision())
}

func TestBatchLookupOnEveryVoter(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	propose(t, c.voters[(c.leader(t)+1)%len(c.voters)].client, proposals(0, 2000, drop))
	propose(t, c.voters[c.leader(t)].client, proposals(2000, 2000, keep))
	c.awaitConvergence(t)

	for _, v := range c.voters {
		in := &samplingv1.BatchGetDecisionsRequest{}
		for n := range 4000 {
			in.TraceIds = append(in.TraceIds, traceID(n))
		}

		out, err := v.client.BatchGetDecisions(t.Context(), in)
		require.NoError(t, err)
		require.Empty(t, out.GetUnknownTraceIds())

		for n, d := range out.GetDecisions() {
			require.Equal(t, []samplingv1.Verdict{drop, keep}[n/2000], d.GetVerdict())
		}
	}
}

// A provisional keep must carry its threshold so that late spans get the correct adjusted count.
func TestUpgradeReplacesDropAndThreshold(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	propose(t, v.client, proposals(0, 2, drop))
	late := proposals(0, 3, keep)
	late.Kind, late.Outcomes[0].Threshold = samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE, "c"
	require.Empty(t, propose(t, v.client, late))

	for n, upgraded := range []bool{true, true, false} {
		got, err := v.client.GetDecision(t.Context(), &samplingv1.GetDecisionRequest{TraceId: traceID(n)})
		require.NoError(t, err)
		require.Equal(t, keep, got.GetDecision().GetVerdict())
		require.Equal(t, 4.0, got.GetDecision().GetAdjustedCount())
		require.Equal(t, upgraded, got.GetDecision().GetUpgraded())
	}

	late.Outcomes[0].Reason = "again"
	require.Len(t, propose(t, v.client, late), 3, "an upgrade happens once")
}

func TestExpiredTraceIsNotDecidedAgain(t *testing.T) {
	v := startSingle(t, t.TempDir(), func(c *Config) { c.MaxDecisions = 10 })
	propose(t, v.client, proposals(0, 20, drop))
	old := proposals(0, 1, keep)
	old.StartSeconds[0] -= 120
	got := propose(t, v.client, old)
	require.Equal(t, samplingv1.Verdict_VERDICT_FORGOTTEN, got[0].GetDecision().GetVerdict())
	require.Equal(t, traceID(0), got[0].GetDecision().GetTraceId())
}

func TestRejectsInvalidProposals(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	for field, change := range map[string]func(*samplingv1.Proposals){
		"proposals.trace_ids":             func(p *samplingv1.Proposals) { p.TraceIds = p.TraceIds[:31] },
		"proposals.outcome_indexes":       func(p *samplingv1.Proposals) { p.OutcomeIndexes = nil },
		"proposals.start_seconds":         func(p *samplingv1.Proposals) { p.StartSeconds = append(p.StartSeconds, 1) },
		"proposals.epoch":                 func(p *samplingv1.Proposals) { p.Epoch = 0 },
		"proposals.kind":                  func(p *samplingv1.Proposals) { p.Kind = 2 },
		"proposals.outcome_indexes[1]":    func(p *samplingv1.Proposals) { p.OutcomeIndexes[1] = 1 },
		"proposals.outcomes[0].verdict":   func(p *samplingv1.Proposals) { p.Outcomes[0].Verdict = 3 },
		"proposals.outcomes[0].policy":    func(p *samplingv1.Proposals) { p.Outcomes[0].Policy = string(make([]byte, 65)) },
		"proposals.outcomes[0].reason":    func(p *samplingv1.Proposals) { p.Outcomes[0].Reason = string(make([]byte, 257)) },
		"proposals.outcomes[0].threshold": func(p *samplingv1.Proposals) { p.Outcomes[0].Threshold = "x" },
	} {
		p := proposals(0, 2, keep)
		change(p)
		_, err := v.client.Decide(t.Context(), &samplingv1.DecideRequest{Proposals: p})
		require.Equal(t, codes.InvalidArgument, status.Code(err), "%s: %v", field, err)
		require.Equal(t, field, status.Convert(err).Details()[0].(*errdetails.BadRequest).GetFieldViolations()[0].GetField())
	}

	both := facts(0, 1)
	both.Proposals = proposals(0, 1, keep)
	_, err := v.client.Decide(t.Context(), both)
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestWatchDecisionsInOrder(t *testing.T) {
	v := startSingle(t, t.TempDir(), func(c *Config) { c.MaxDecisions = 100 })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	propose(t, v.client, proposals(900, 1, keep))
	stream, err := v.client.WatchDecisions(ctx, &samplingv1.WatchDecisionsRequest{})
	require.NoError(t, err)
	_, err = stream.Header() // wait until the watch is established
	require.NoError(t, err)

	for from := 0; from < 300; from += 50 {
		propose(t, v.client, proposals(from, 50, drop))

		for n := from; n < from+50; {
			got, err := stream.Recv()
			require.NoError(t, err)

			for _, d := range got.GetDecisions() {
				require.Equal(t, traceID(n), d.GetTraceId())
				n++
			}
		}
	}

	c := v.node.Primary().FSM.Watch(make(chan struct{}, 1))
	propose(t, v.client, proposals(1000, 200, drop))
	_, err = v.node.Primary().FSM.ReadDecisions(&c)
	require.ErrorIs(t, err, fsm.ErrWatcherBehind)
	v.stop()

	for err == nil || status.Code(err) == codes.Unknown {
		_, err = stream.Recv()
	}
	require.NotErrorIs(t, err, io.EOF)
}

func requireEqual(t testing.TB, want, got proto.Message) {
	t.Helper()
	require.True(t, proto.Equal(want, got), "want %v\ngot  %v", want, got)
}
