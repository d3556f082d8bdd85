package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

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
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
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
