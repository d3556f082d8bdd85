package admission_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

// shareOf returns the local share of a tenant's only limit.
func shareOf(t *testing.T, ctrl *admission.Controller, tenant string) float64 {
	t.Helper()
	all := usage(t, ctrl, tenant).Allowances
	require.Len(t, all, 1)
	return all[0].Share()
}

func TestTenantClaimsUntilIdle(t *testing.T) {
	ctrl := limited(admission.Limit{ItemsPerSecond: 100})
	ctrl.SetInstances(start, 4)
	require.Empty(t, ctrl.Claims(start), "no tenant is active yet")
	r := begin(t, ctrl, start, "acme")
	require.InDelta(t, 25, shareOf(t, ctrl, "acme"), 0)
	require.False(t, r.Charge(start, 50, 0).Rejected(), "a full bucket admits an oversized request")
	require.True(t, r.Charge(start, 50, 0).Rejected())

	claims := ctrl.Claims(start)
	require.Len(t, claims, 1)
	require.Equal(t, []any{"acme", "items", 100.0, 100.0}, []any{claims[0].Tenant, claims[0].Resource, claims[0].Rate, claims[0].TakeDemand()})
	claims[0].Grant(start, 90)
	ctrl.SetInstances(start, 2)
	require.InDelta(t, 90, shareOf(t, ctrl, "acme"), 0, "a claimed share is kept")

	require.Len(t, ctrl.Claims(start.Add(9*time.Second)), 1)
	require.Empty(t, ctrl.Claims(start.Add(10*time.Second)))
	require.InDelta(t, 50, shareOf(t, ctrl, "acme"), 0)
	ctrl.SetInstances(start, 1)
	require.InDelta(t, 100, shareOf(t, ctrl, "acme"), 0)
}

func TestRetryDelayAnticipatesRebalancing(t *testing.T) {
	ctrl := limited(admission.Limit{RequestsPerSecond: 10, ItemsPerSecond: 100})
	ctrl.SetInstances(start, 2)
	begin(t, ctrl, start, "acme")

	for _, a := range ctrl.Claims(start) {
		a.Grant(start, a.Rate/1000)
	}

	r := begin(t, ctrl, start, "acme")
	require.False(t, r.Charge(start, 100, 0).Rejected(), "a full bucket admits an oversized request")
	wait := r.Charge(start, 100, 0).Wait
	require.Greater(t, wait, 2*time.Second, "an equal share is 50 per second")
	require.Less(t, wait, 6*time.Second, "the current share would need 1000 s")

	begin(t, ctrl, start, "acme") // the burst is at least one token
	_, verdict := ctrl.Begin(start, "acme", otlp.SignalTraces)
	require.True(t, verdict.Rejected())
	require.Less(t, verdict.Wait, 3*time.Second)
}
