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
)

// found waits until the API tells a fault of a class, and gives the latest one.
func (r *running) found(t *testing.T, class ingestionv1.FaultClass) (f *ingestionv1.Fault) {
	t.Helper()
	require.Eventually(t, func() bool {
		list, err := (&server{s: r.Service}).ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{Class: class})
		require.NoError(t, err)
		if len(list.GetFaults()) > 0 {
			f = list.GetFaults()[0]
		}
		return f != nil
	}, 20*time.Second, time.Millisecond)
	return f
}

func metered() (*sdkmetric.ManualReader, *sdkmetric.MeterProvider) {
	reader := sdkmetric.NewManualReader()
	return reader, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
}

func TestADeadServiceInAnotherProcessIsAFault(t *testing.T) {
	conn, hangUp, err := dial("127.0.0.1:1")
	require.NoError(t, err)
	defer func() { require.NoError(t, hangUp()) }()
	far := handoff.NewClient(conn, handoff.ClientOptions{Signal: handoffv1.Signal_SIGNAL_TRACES})
	reader, meters := metered()
	r := startTo(t, small(), t.TempDir(), far, newSink(), meters.Meter("test"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- far.Run(ctx) }()
	defer func() { r.stop(); cancel(); require.NoError(t, <-ended) }()

	f := r.found(t, ingestionv1.FaultClass_FAULT_CLASS_CRASH)
	require.Equal(t, []string{"unreachable", "assembly"}, []string{f.GetKind(), f.GetSubject()})
	require.Contains(t, f.GetText(), "connection refused")
	require.Positive(t, shown(t, reader, "faults", "class", "crash", "kind", "unreachable"))
}

// far is an owner of traces in another process, as a test has it.
type far struct {
	*sink
	tell func(handoff.Fault)
}

func (f *far) OnFault(tell func(handoff.Fault)) { f.tell = tell }

func TestWhatGoesWrongBetweenProcessesIsToldAndCounted(t *testing.T) {
	owner := &far{sink: newSink()}
	reader, meters := metered()
	r := startTo(t, small(), t.TempDir(), owner, owner.sink, meters.Meter("test"))
	for kind, want := range map[handoff.FaultKind][2]string{
		handoff.Unreachable: {"crash", "unreachable"}, handoff.Gap: {"omission", "gap"}, handoff.Duplicate: {"omission", "duplicate"},
		handoff.Reordered: {"omission", "reordering"}, handoff.Corrupt: {"response", "digest"}, handoff.Refused: {"response", "refused"},
	} {
		owner.tell(handoff.Fault{Kind: kind, Text: "batch 7"})
		list, err := (&server{s: r.Service}).ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageSize: 1})
		require.NoError(t, err)
		f := list.GetFaults()[0]
		require.Equal(t, want, [2]string{classWord(f.GetClass()), f.GetKind()})
		require.Equal(t, []string{"assembly", "batch 7"}, []string{f.GetSubject(), f.GetText()})
		require.EqualValues(t, 1, shown(t, reader, "faults", "class", want[0], "kind", want[1]))
	}
}

// Known implements several.
func (f *far) Known() []partition.Member {
	return []partition.Member{{Address: "10.0.0.3:7403", Changed: time.Unix(7, 0), LastError: "connection refused", Shares: 3, Open: 2}}
}

func TestTheProcessesOfAServiceAreShownWithWhatGoesThere(t *testing.T) {
	owner := &far{sink: newSink()}
	reader, meters := metered()
	r := startTo(t, small(), t.TempDir(), owner, owner.sink, meters.Meter("test"))
	require.EqualValues(t, 1, shown(t, reader, "receiver.processes", "state", "away"))
	list, err := (&server{s: r.Service}).ListDestinations(t.Context(), &ingestionv1.ListDestinationsRequest{})
	require.NoError(t, err)
	require.Empty(t, list.GetDestinations()[1].GetEndpoints(), "it is in this process")
	got := list.GetDestinations()[0].GetEndpoints()
	require.Len(t, got, 1)
	require.True(t, proto.Equal(&ingestionv1.Endpoint{
		Address: "10.0.0.3:7403", ChangedTime: &timestamppb.Timestamp{Seconds: 7}, LastError: "connection refused", InFlight: 2, Shares: 3, AllShares: partition.Shares,
	}, got[0]), "%v", got[0])
}

// picky is an owner that refuses what it gets for good.
type picky struct{}

func (picky) Push(context.Context, handoff.Batch) error {
	return handoff.Final(errors.New("no such spans"))
}

func TestABatchThatItsOwnerRefusesForGoodIsAFault(t *testing.T) {
	r := startTo(t, small(), t.TempDir(), picky{}, newSink(), noop.Meter{})
	_, err := r.call(t, request(t, span(1), span(2)))
	require.NoError(t, err)
	f := r.found(t, ingestionv1.FaultClass_FAULT_CLASS_RESPONSE)
	require.Equal(t, []string{"refused", "assembly"}, []string{f.GetKind(), f.GetSubject()})
	require.EqualValues(t, 2, f.GetItems())
}
