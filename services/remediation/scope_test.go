package remediation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestTenantsAreIsolated(t *testing.T) {
	h := newHarness(t)
	h.cfg.MaxPending = 1
	h.diagnosis.tenants = []string{"bank", "shop"}
	h.diagnosis.set("i1", cause("api", slow, 0.9))
	h.open()
	h.poll(1)
	srv := &server{s: h.open()}
	require.Equal(t, []string{"api PROPOSED", "api PROPOSED"}, h.plans(), "limits apply per tenant")

	shop, bank := tenant.NewContext(t.Context(), "shop"), tenant.NewContext(t.Context(), "bank")
	list, err := srv.ListRemediations(shop, &remediationv1.ListRemediationsRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetRemediations(), 1)
	p := list.GetRemediations()[0]
	get := &remediationv1.GetRemediationRequest{Id: p.GetId()}
	approve := &remediationv1.ApproveRemediationRequest{Id: p.GetId(), PlanHash: p.GetPlanHash(), Approver: "ann"}
	_, err = srv.GetRemediation(bank, get)
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = srv.ApproveRemediation(bank, approve)
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = srv.RejectRemediation(bank, &remediationv1.RejectRemediationRequest{Id: p.GetId(), Approver: "ann"})
	require.Equal(t, codes.NotFound, status.Code(err))

	approved, err := srv.ApproveRemediation(shop, approve)
	require.NoError(t, err)
	require.NoError(t, h.s.run(t.Context(), approved.GetRemediation()))
	require.Equal(t, []string{"shop", "shop"}, h.sampling.callers)
	got, err := srv.GetRemediation(shop, get)
	require.NoError(t, err)
	require.EqualValues(t, 1, got.GetAudit()[0].GetSequence())
}

func TestNamespacesGetSeparatePlans(t *testing.T) {
	h := newHarness(t)
	h.open()
	for _, service := range []string{"api,namespace=a", "api,namespace=b"} {
		h.diagnosis.set(service, cause(service, slow, 0.9))
		h.poll(1)
		require.Equal(t, service, h.last().GetSteps()[0].GetParameters()["service"])
	}
	require.Equal(t, []string{"api PROPOSED", "api PROPOSED"}, h.plans())
}

func TestReplayedIncidentGetsNoPlan(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.diagnosis.set("i1", cause("api", slow, 0.9))
	h.diagnosis.lastTime = func() time.Time { return h.now.Add(-time.Hour) }
	h.poll(1)
	require.Empty(t, h.plans())
	h.diagnosis.lastTime = func() time.Time { return h.now.Add(-6 * time.Minute) }
	h.poll(1)
	require.Len(t, h.plans(), 1, "delayed telemetry must still lead to a plan")
}
