package ingestion

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

type fakeAssembly struct {
	quality []*assemblyv1.TraceQuality
	ledger  assemblyv1.GetLedgerResponse
}

func (a *fakeAssembly) ListQuality(context.Context, *assemblyv1.ListQualityRequest, ...grpc.CallOption) (*assemblyv1.ListQualityResponse, error) {
	return &assemblyv1.ListQualityResponse{Services: a.quality}, nil
}

func (a *fakeAssembly) GetLedger(context.Context, *assemblyv1.GetLedgerRequest, ...grpc.CallOption) (*assemblyv1.GetLedgerResponse, error) {
	return &a.ledger, nil
}

func gaugeValue(t *testing.T, from sdkmetric.Reader, name string, attrs ...attribute.KeyValue) (float64, bool) {
	set := attribute.NewSet(attrs...)
	var all metricdata.ResourceMetrics
	require.NoError(t, from.Collect(t.Context(), &all))

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != "triflow.ingestion."+name {
				continue
			}

			for _, p := range m.Data.(metricdata.Gauge[float64]).DataPoints {
				if p.Attributes.Equals(&set) {
					return p.Value, true
				}
			}
		}
	}
	return 0, false
}

func TestQualityFallsBackToTraceStatistics(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)

	reader, meters := newMeter()
	r := startWithConsumer(t, smallConfig(), t.TempDir(), to, to, meters.Meter("test"), func(d *Deps) {
		d.Assembly = &fakeAssembly{quality: []*assemblyv1.TraceQuality{{ServiceId: "unknown_service", Traces: 8, Incomplete: 2, Inconsistent: 1}}}
	})
	r.RequireServing(t)
	_, err := r.Export(t, []byte{0xff})
	require.Error(t, err)
	var q *ingestionv1.ServiceQuality
	require.Eventually(t, func() bool {
		list, err := r.api.ListQuality(t.Context(), &ingestionv1.ListQualityRequest{Signal: handoffv1.Signal_SIGNAL_TRACES})
		require.NoError(t, err)
		require.Len(t, list.GetServices(), 1)
		q = list.GetServices()[0]
		return q.GetQuality().Completeness != nil
	}, 10*time.Second, time.Millisecond)
	require.Equal(t, "unknown_service", q.GetService())
	require.EqualValues(t, 2, q.GetItems())
	require.InDelta(t, 6./8, q.GetQuality().GetCompleteness(), 1e-9)
	require.InDelta(t, 7./8, q.GetQuality().GetConsistency(), 1e-9)
	require.Zero(t, q.GetQuality().GetAccuracy(), "the spans have no timestamps")

	attrs := []attribute.KeyValue{
		attribute.String("tenant", "default"), attribute.String("signal", "traces"),
		attribute.String("service", "unknown_service"), attribute.String("service_id", "unknown_service"),
	}
	for name, want := range map[string]float64{"completeness": 6. / 8, "consistency": 7. / 8, "accuracy": 0} {
		got, known := gaugeValue(t, reader, "quality", append(attrs, attribute.String("dimension", name))...)
		require.True(t, known)
		require.InDelta(t, want, got, 1e-9)
	}

	senders, err := r.api.ListSenders(t.Context(), &ingestionv1.ListSendersRequest{})
	require.NoError(t, err)
	require.Len(t, senders.GetSenders(), 2)
	require.Nil(t, senders.GetSenders()[0].GetQuality().Completeness, "an unparsed request belongs to no service")
	require.InDelta(t, 6./8, senders.GetSenders()[1].GetQuality().GetCompleteness(), 1e-9)
}

func TestUnknownQualityIsOmitted(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)

	reader, meters := newMeter()
	r := startWith(t, smallConfig(), t.TempDir(), to, meters.Meter("test"))
	r.RequireServing(t)
	list, err := r.api.ListQuality(t.Context(), &ingestionv1.ListQualityRequest{Service: "unknown_service"})
	require.NoError(t, err)
	require.Nil(t, list.GetServices()[0].GetQuality().Completeness)
	require.Nil(t, list.GetServices()[0].GetQuality().Consistency)
	_, known := gaugeValue(t, reader, "quality", attribute.String("service", "unknown_service"), attribute.String("signal", "traces"), attribute.String("dimension", "completeness"))
	require.False(t, known)
}
