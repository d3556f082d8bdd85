package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/planner"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

func newServer(t *testing.T) *Server {
	s, err := store.Open(nil, t.TempDir(), time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })

	for _, id := range []string{"a", "b", "c"} {
		_, err := s.Create(&remediationv1.Remediation{Id: id, Tenant: tenant.Default, State: plan.Planned}, "")
		require.NoError(t, err)
	}
	return &Server{Store: s, Planner: planner.New(planner.Config{}, planner.Deps{Store: s}), NoPlanReason: func(_, _ string) string { return "" }}
}

func TestPagination(t *testing.T) {
	s, in, ids := newServer(t), &remediationv1.ListRemediationsRequest{PageSize: 2}, ""
	for range 2 {
		out, err := s.ListRemediations(t.Context(), in)
		require.NoError(t, err)

		for _, p := range out.GetRemediations() {
			ids += p.GetId()
		}

		in.PageToken = out.GetNextPageToken()
	}
	require.Equal(t, "cba", ids)
	require.Empty(t, in.PageToken)
}

func TestDecisionUsesCallerAndTenant(t *testing.T) {
	s, ctx := newServer(t), auth.WithActor(t.Context(), "ann")
	in := &remediationv1.RejectRemediationRequest{Id: "a", Approver: "bob"}
	_, err := s.RejectRemediation(tenant.NewContext(ctx, "acme"), in)
	require.Equal(t, codes.NotFound, status.Code(err))
	out, err := s.RejectRemediation(ctx, in)
	require.NoError(t, err)
	require.Equal(t, "ann", out.GetRemediation().GetDecidedBy())

	_, err = s.RejectRemediation(ctx, in)
	require.Equal(t, rpc.ReasonPlanRejected, rpc.ReasonOf(err))
}

func TestStopSwitchDetailsRequireClusterAccess(t *testing.T) {
	s := newServer(t)
	_, err := s.UpdateStopSwitch(t.Context(), &remediationv1.UpdateStopSwitchRequest{Stopped: proto.Bool(true), Reason: "migration"})
	require.NoError(t, err)
	_, err = s.UpdateStopSwitch(t.Context(), &remediationv1.UpdateStopSwitchRequest{})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	for name, reason := range map[string]string{tenant.Default: "migration", "acme": ""} {
		out, err := s.GetStopSwitch(tenant.NewContext(t.Context(), name), nil)
		require.NoError(t, err)
		require.True(t, out.GetStopSwitch().GetStopped())
		require.Equal(t, reason, out.GetStopSwitch().GetReason())
	}
}

func TestApprovalDependsOnStateAndHash(t *testing.T) {
	blocked := []*remediationv1.GuardResult{{Name: "cooldown", Overridable: true}}

	for name, c := range map[string]struct {
		states   []remediationv1.RemediationState
		mode     remediationv1.Mode
		isStale  bool
		override []string
		want     rpc.Reason
	}{
		"stale hash":           {states: states{plan.Planned}, isStale: true, want: rpc.ReasonPlanHashMismatch},
		"recommendation":       {states: states{plan.Planned}, mode: remediationv1.Mode_MODE_RECOMMEND, want: rpc.ReasonPlanRecommendationOnly},
		"refused":              {states: states{plan.Refused}, want: rpc.ReasonPlanRefused},
		"rejected":             {states: states{plan.Planned, plan.Rejected}, want: rpc.ReasonPlanRejected},
		"expired":              {states: states{plan.Planned, plan.Expired}, want: rpc.ReasonPlanExpired},
		"void after approval":  {states: states{plan.Planned, plan.Approved, plan.Void}, want: rpc.ReasonPlanVoid},
		"repeat":               {states: states{plan.Planned, plan.Approved}},
		"repeat after the end": {states: states{plan.Planned, plan.Approved, plan.Executing, plan.Completed}},
		"repeat, stale hash":   {states: states{plan.Planned, plan.Approved}, isStale: true, want: rpc.ReasonPlanHashMismatch},
		"repeat, new override": {states: states{plan.Planned, plan.Approved}, override: []string{"cooldown"}, want: rpc.ReasonPlanGuardFailed},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			p := &remediationv1.Remediation{Id: "p", Tenant: tenant.Default, State: c.states[0], Mode: c.mode, Guards: blocked, DecidedBy: "ann"}
			p.PlanHash = plan.Hash(p)
			p, err := s.Store.Create(p, "")
			require.NoError(t, err)

			for _, state := range c.states[1:] {
				p, err = s.Store.Update(tenant.Default, "p", func(next *remediationv1.Remediation) (store.Event, error) {
					next.State = state
					return store.Event{}, nil
				})
				require.NoError(t, err)
			}

			in := &remediationv1.ApproveRemediationRequest{Id: "p", PlanHash: p.GetPlanHash(), Approver: "bob", OverrideGuards: c.override}
			if c.isStale {
				in.PlanHash = "stale"
			}
			if c.override != nil {
				in.OverrideReason = "urgent"
			}

			out, err := s.ApproveRemediation(t.Context(), in)
			require.True(t, proto.Equal(p, s.Store.Get(tenant.Default, "p")), "the plan is unchanged")
			if c.want != "" {
				require.Equal(t, codes.FailedPrecondition, status.Code(err))
				require.Equal(t, c.want, rpc.ReasonOf(err))
				return
			}

			require.NoError(t, err)
			require.Equal(t, "ann", out.GetRemediation().GetDecidedBy())
		})
	}
}

type states = []remediationv1.RemediationState
