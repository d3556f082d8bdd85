package admission_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

func TestUnchangedLimitKeepsTokens(t *testing.T) {
	cfg := settings()
	cfg.Limits.Tenants = map[string]admission.Limit{
		"same": {RequestsPerSecond: 1}, "other-rate": {RequestsPerSecond: 1, ItemsPerSecond: 5}, "more": {RequestsPerSecond: 1}, "free": {RequestsPerSecond: 1},
	}
	ctrl := newController(t, cfg)
	for name := range cfg.Limits.Tenants {
		begin(t, ctrl, start, name).End(start)
	}
	require.NoError(t, ctrl.SetLimits(start, admission.Limits{Tenants: map[string]admission.Limit{
		"same": {RequestsPerSecond: 1}, "other-rate": {RequestsPerSecond: 1, ItemsPerSecond: 6}, "more": {RequestsPerSecond: 2}, "new": {RequestsPerSecond: 3},
	}}))

	for name, rejected := range map[string]bool{"same": true, "other-rate": true, "more": false, "free": false} {
		_, verdict := ctrl.Begin(start, name, otlp.SignalTraces)
		require.Equal(t, rejected, verdict.Rejected(), name)
	}
	require.InDelta(t, 3, usage(t, ctrl, "new").RequestsPerSecond, 0)
}

func TestRefundGoesToOriginalLimiter(t *testing.T) {
	ctrl := limited(admission.Limit{ItemsPerSecond: 10})
	r := begin(t, ctrl, start, "acme")
	require.False(t, r.Charge(start, 10, 0).Rejected())
	require.NoError(t, ctrl.SetLimits(start, admission.Limits{Tenants: map[string]admission.Limit{"acme": {ItemsPerSecond: 5}}}))
	next := begin(t, ctrl, start, "acme")
	require.False(t, next.Charge(start, 5, 0).Rejected())
	r.Refund()
	require.True(t, next.Charge(start, 1, 0).Rejected(), "the new limiter gets no refund")
}

func TestInvalidLimitsAreNotApplied(t *testing.T) {
	ctrl := limited(admission.Limit{ItemsPerSecond: 10})
	require.ErrorContains(t, ctrl.SetLimits(start, admission.Limits{Default: admission.Limit{Weight: -1}}), "default.weight must not be negative, got -1")
	require.InDelta(t, 10, usage(t, ctrl, "acme").ItemsPerSecond, 0)
}

func TestWeightChangeAppliesImmediately(t *testing.T) {
	ctrl := newController(t, settings())
	for _, name := range []string{"a", "b"} {
		require.False(t, begin(t, ctrl, start, name).Reserve(start, 10).Rejected())
	}
	require.EqualValues(t, 320, usage(t, ctrl, "a").InFlightShareBytes)
	require.NoError(t, ctrl.SetLimits(start, admission.Limits{Tenants: map[string]admission.Limit{"a": {Weight: 3}}}))
	require.EqualValues(t, 480, usage(t, ctrl, "a").InFlightShareBytes)
	require.EqualValues(t, 160, usage(t, ctrl, "b").InFlightShareBytes)
}

func TestTenantsStayBoundedAcrossReloads(t *testing.T) {
	cfg := settings()
	cfg.Tenants = 3
	ctrl := newController(t, cfg)

	for round := range 5 {
		limits := admission.Limits{Tenants: map[string]admission.Limit{}}
		for i := range 10 {
			limits.Tenants[fmt.Sprintf("t-%d-%d", round, i)] = admission.Limit{}
		}
		require.NoError(t, ctrl.SetLimits(start, limits))
		require.LessOrEqual(t, len(ctrl.Usage(start)), 3+10+1)
	}
	begin(t, ctrl, start.Add(time.Second), "new").End(start)
	require.Equal(t, "new", begin(t, ctrl, start, "new").Tenant())
}
