package ingestion

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// waitForFault returns the latest fault of a class, waiting until there is one.
func (ts *testService) waitForFault(t *testing.T, class ingestionv1.FaultClass) (f *ingestionv1.Fault) {
	t.Helper()
	require.Eventually(t, func() bool {
		list, err := ts.api.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{Class: class})
		require.NoError(t, err)
		if len(list.GetFaults()) > 0 {
			f = list.GetFaults()[0]
		}
		return f != nil
	}, 20*time.Second, time.Millisecond)
	return f
}

func newMeter() (*sdkmetric.ManualReader, *sdkmetric.MeterProvider) {
	reader := sdkmetric.NewManualReader()
	return reader, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
}

func TestUnreachableConsumerIsReported(t *testing.T) {
	t.Parallel()

	conn, closeConn, err := dial("127.0.0.1:1")
	require.NoError(t, err)
	defer func() { require.NoError(t, closeConn()) }()

	client := handoff.NewClient(conn, handoff.ClientOptions{Signal: handoffv1.Signal_SIGNAL_TRACES})
	reader, meters := newMeter()
	r := startWithConsumer(t, smallConfig(), t.TempDir(), client, ingesttest.NewSink(), meters.Meter("test"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- client.Run(ctx) }()
	defer func() { r.stop(); cancel(); require.NoError(t, <-ended) }()

	f := r.waitForFault(t, ingestionv1.FaultClass_FAULT_CLASS_CRASH)
	require.Equal(t, []string{"unreachable", "assembly"}, []string{f.GetKind(), f.GetSubject()})
	require.Contains(t, f.GetText(), "connection refused")
	require.Positive(t, traceMetric(t, reader, "faults", "class", "crash", "kind", "unreachable"))
}

// fakeRemote simulates a consumer in another process.
type fakeRemote struct {
	*ingesttest.Sink
	report func(handoff.Fault)
}

func (f *fakeRemote) OnFault(report func(handoff.Fault)) { f.report = report }

func TestRemoteFaultsAreReported(t *testing.T) {
	t.Parallel()

	owner := &fakeRemote{Sink: ingesttest.NewSink()}
	reader, meters := newMeter()
	r := startWithConsumer(t, smallConfig(), t.TempDir(), owner, owner.Sink, meters.Meter("test"))
	for kind, want := range map[handoff.FaultKind][2]string{
		handoff.Unreachable: {"crash", "unreachable"}, handoff.Gap: {"omission", "gap"}, handoff.Duplicate: {"omission", "duplicate"},
		handoff.Reordered: {"omission", "reordering"}, handoff.Corrupt: {"response", "digest"}, handoff.Rejected: {"response", "rejected"},
	} {
		owner.report(handoff.Fault{Kind: kind, Message: "batch 7"})

		list, err := r.api.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageSize: 1})
		require.NoError(t, err)

		f := list.GetFaults()[0]
		require.Equal(t, want, [2]string{classLabel(f.GetClass()), f.GetKind()})
		require.Equal(t, []string{"assembly", "batch 7"}, []string{f.GetSubject(), f.GetText()})
		require.EqualValues(t, 1, traceMetric(t, reader, "faults", "class", want[0], "kind", want[1]))
	}
}

func (f *fakeRemote) Members() []partition.Member {
	return []partition.Member{{Address: "10.0.0.3:7403", Changed: time.Unix(7, 0), LastError: "connection refused", Partitions: 3, TotalPartitions: 12, Pending: 2}}
}

func TestConsumerInstancesAreListed(t *testing.T) {
	t.Parallel()

	owner := &fakeRemote{Sink: ingesttest.NewSink()}
	reader, meters := newMeter()
	r := startWithConsumer(t, smallConfig(), t.TempDir(), owner, owner.Sink, meters.Meter("test"))
	require.EqualValues(t, 1, traceMetric(t, reader, "consumer.instances", "state", "unhealthy"))
	list, err := r.api.ListDestinations(t.Context(), &ingestionv1.ListDestinationsRequest{})
	require.NoError(t, err)
	require.Empty(t, list.GetDestinations()[1].GetEndpoints(), "an in-process consumer has no endpoints")
	got := list.GetDestinations()[0].GetEndpoints()
	require.Len(t, got, 1)
	require.True(t, proto.Equal(&ingestionv1.Endpoint{
		Address: "10.0.0.3:7403", ChangedTime: &timestamppb.Timestamp{Seconds: 7}, LastError: "connection refused", InFlight: 2, Partitions: 3, TotalPartitions: 12,
	}, got[0]), "%v", got[0])
}

// rejectingConsumer fails every push permanently.
type rejectingConsumer struct{}

func (rejectingConsumer) Push(context.Context, handoff.Batch) error {
	return handoff.Permanent(errors.New("no such spans"))
}

func TestPermanentRejectionIsReported(t *testing.T) {
	t.Parallel()
	r := startWithConsumer(t, smallConfig(), t.TempDir(), rejectingConsumer{}, ingesttest.NewSink(), noop.Meter{})
	_, err := r.Export(t, ingesttest.Request(t, ingesttest.Span(1), ingesttest.Span(2)))
	require.NoError(t, err)
	f := r.waitForFault(t, ingestionv1.FaultClass_FAULT_CLASS_RESPONSE)
	require.Equal(t, []string{"rejected", "assembly"}, []string{f.GetKind(), f.GetSubject()})
	require.EqualValues(t, 2, f.GetItems())
}
