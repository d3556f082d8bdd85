package anomaly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// sendAnomalies opens an anomaly of an OTLP metric and an anomaly of a span metric.
func (h *harness) sendAnomalies() {
	h.deliver(metricsBatch(h.t, 1, utilization()...))
	h.replay(-20, 0, failing("pay", -5, 3))
	h.wait(5 * time.Second)
	require.Equal(h.t, []string{"pay cpu.utilization -4-", "pay service.error.ratio -5-"}, h.anomalies())
}

func (h *harness) deleteMetrics() {
	_, err := h.DeleteMetrics(h.t.Context(), &anomalyv1.DeleteMetricsRequest{Tenant: tenant.Default})
	require.NoError(h.t, err)
}

func (h *harness) requireNoMetrics() {
	h.wait(time.Minute)

	var names []string
	h.prometheus("label_values", map[string][]string{"name": {"__name__"}}, &names)

	require.Empty(h.t, names)
	require.Empty(h.t, h.anomalies())
	require.Zero(h.t, h.s.monitor.Stats().Series)
}

func TestDeleteMetricsRemovesSeriesAndAnomalies(t *testing.T) {
	h := newHarness(t, nil)
	h.sendAnomalies()

	for name, want := range map[string]codes.Code{"": codes.InvalidArgument, "other": codes.PermissionDenied} {
		_, err := h.DeleteMetrics(t.Context(), &anomalyv1.DeleteMetricsRequest{Tenant: name})
		require.Equal(t, want, status.Code(err))
	}

	_, err := h.DeleteMetrics(tenant.NewContext(t.Context(), "other"), &anomalyv1.DeleteMetricsRequest{Tenant: "other"})
	require.NoError(t, err)
	require.Len(t, h.anomalies(), 2, "another tenant has deleted its metrics")

	h.deleteMetrics()
	h.requireNoMetrics()

	h.restart(time.Second)
	h.requireNoMetrics()
}

func TestIntegrationDeletedMetricsStayDeletedAfterFailover(t *testing.T) {
	t.Parallel()

	h := newReplicaHarness(t)
	first := h.activate(h.standby())
	h.sendAnomalies()
	require.NoError(t, h.s.monitor.SaveBaselines())
	require.NoError(t, first.leader.Snapshot(t.Context()))

	h.deleteMetrics()
	first.crash()

	h.activate(h.standby())
	h.requireNoMetrics()
}
