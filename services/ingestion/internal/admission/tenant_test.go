package admission_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

func TestInvalidTenantName(t *testing.T) {
	ctrl := newController(t, settings())
	for _, name := range []string{"", "a b", "a/b", "ä", "a\n", strings.Repeat("a", 65)} {
		r, verdict := ctrl.Begin(start, name, otlp.SignalTraces)
		require.Equal(t, admission.Malformed, verdict.Reason, "%q", name)
		require.Zero(t, verdict.Wait, "must not be retryable")
		require.Contains(t, verdict.String(), "must be 1 to 64 characters")
		r.End(start) // safe on the zero value
	}
	begin(t, ctrl, start, strings.Repeat("a", 64)).End(start)
}

func TestIdleTenantsAreEvicted(t *testing.T) {
	cfg := settings()
	cfg.Tenants = 3
	cfg.Limits.Tenants = map[string]admission.Limit{"own": {Weight: 2}}
	ctrl := newController(t, cfg)
	var open []*admission.Request

	for i := range 3 {
		open = append(open, begin(t, ctrl, start, fmt.Sprint("t", i)))
	}
	require.Equal(t, "own", begin(t, ctrl, start, "own").Tenant(), "tenants with explicit limits are always tracked")
	require.Equal(t, admission.Other, begin(t, ctrl, start, "late").Tenant(), "no tenant is idle")
	open[1].Accept(7, 7)
	open[1].Reject(admission.Overload, 2)
	open[1].End(start)
	require.Equal(t, "late", begin(t, ctrl, start, "late").Tenant())
	other := usage(t, ctrl, admission.Other)
	require.EqualValues(t, 7, other.Accepted, "evicted counters move to other")
	require.EqualExportedValues(t, []*ingestionv1.RejectedCount{{Reason: "overload", Items: 2}}, other.Rejected)
	require.Len(t, ctrl.Usage(start), 5)
}

func TestThrottledTenantIsNotEvicted(t *testing.T) {
	cfg := settings()
	cfg.Tenants, cfg.Limits.Default = 1, admission.Limit{RequestsPerSecond: 1}
	ctrl := newController(t, cfg)
	begin(t, ctrl, start, "a").End(start)
	require.Equal(t, admission.Other, begin(t, ctrl, start, "b").Tenant(), "evicting a would reset its bucket")
	require.Equal(t, "b", begin(t, ctrl, start.Add(time.Second), "b").Tenant())
}

func TestUsageIsSortedByVolume(t *testing.T) {
	ctrl := newController(t, settings())
	for i, name := range []string{"a", "b", "c"} {
		r := begin(t, ctrl, start, name)
		require.False(t, r.Reserve(start, 10).Rejected())
		r.Accept(i, 100*i)
	}

	all := ctrl.Usage(start)
	require.Equal(t, []string{"c", "b", admission.Other, "a"}, []string{all[0].Name, all[1].Name, all[2].Name, all[3].Name})
	require.EqualExportedValues(t, &ingestionv1.Tenant{Name: "c", InFlightBytes: 10, InFlightShareBytes: 213, Accepted: 2, RecentBytes: 200}, all[0].Tenant)
}
