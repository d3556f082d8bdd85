package fanout_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/fanout"
	"github.com/triflow/triflow/pkg/rpc"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeInstance reports a fixed span count or an error.
type fakeInstance struct {
	ingestionv1.UnimplementedIngestionServiceServer
	accepted uint64
	err      error
	closed   int
}

func (i *fakeInstance) GetLedger(context.Context, *ingestionv1.GetLedgerRequest) (*ingestionv1.GetLedgerResponse, error) {
	return &ingestionv1.GetLedgerResponse{Signals: []*ingestionv1.SignalLedger{{Signal: 1, Accepted: i.accepted}}}, i.err
}

func (i *fakeInstance) ListFaults(_ context.Context, q *ingestionv1.ListFaultsRequest) (*ingestionv1.ListFaultsResponse, error) {
	return &ingestionv1.ListFaultsResponse{NextPageToken: q.GetPageToken()}, i.err
}

// cluster is a Conn over fake instances. Instance "a" is the fallback.
type cluster struct {
	ingestionv1.IngestionServiceClient
	members   map[string]*fakeInstance
	addresses []string
}

func newCluster(t *testing.T, members map[string]*fakeInstance, at ...string) *cluster {
	t.Helper()

	s := &cluster{members: members, addresses: at}
	watch, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	dial := func(address string) (grpc.ClientConnInterface, func() error, error) {
		local := rpc.NewLocal(watch, time.Minute)
		ingestionv1.RegisterIngestionServiceServer(local, members[address])
		return local.Conn(), func() error { members[address].closed++; return nil }, nil
	}
	merge, _, err := dial("a")
	require.NoError(t, err)

	conn := fanout.New(merge, func() []string { return s.addresses }, dial)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })

	s.IngestionServiceClient = ingestionv1.NewIngestionServiceClient(conn)
	return s
}

func (c *cluster) ledger(t *testing.T) (accepted uint64, coverage *ingestionv1.Coverage) {
	t.Helper()
	got, err := c.GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
	require.NoError(t, err)
	require.Len(t, got.GetSignals(), 1)
	return got.GetSignals()[0].GetAccepted(), got.GetCoverage()
}

func TestReportsUnreachableInstances(t *testing.T) {
	down := status.Error(codes.Unavailable, "connection refused")
	all := map[string]*fakeInstance{"a": {accepted: 1}, "b": {accepted: 20}, "c": {accepted: 300}}
	s := newCluster(t, all, "a", "b", "c")
	accepted, coverage := s.ledger(t)
	require.EqualValues(t, 321, accepted)
	require.EqualValues(t, 3, coverage.GetInstances())
	require.Empty(t, coverage.GetUnreachable())

	all["b"].err = down
	accepted, coverage = s.ledger(t)
	require.EqualValues(t, 301, accepted)
	require.EqualValues(t, 3, coverage.GetInstances())
	require.Equal(t, []string{"b"}, coverage.GetUnreachable())

	all["a"].err, all["c"].err = down, errors.New("out of order")
	_, err := s.GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "connection refused")
}

func TestMembershipChanges(t *testing.T) {
	all := map[string]*fakeInstance{"a": {accepted: 1}, "b": {accepted: 20}, "c": {accepted: 300}}
	s := newCluster(t, all, "a", "b")
	accepted, _ := s.ledger(t)
	require.EqualValues(t, 21, accepted)

	s.addresses = []string{"b", "c"}
	accepted, _ = s.ledger(t)
	require.EqualValues(t, 320, accepted)
	require.Equal(t, []int{1, 0, 0}, []int{all["a"].closed, all["b"].closed, all["c"].closed})
}

func TestSingleInstanceBypassesMerge(t *testing.T) {
	for name, at := range map[string][]string{"one address": {"b"}, "none known yet": nil} {
		t.Run(name, func(t *testing.T) {
			s := newCluster(t, map[string]*fakeInstance{"a": {accepted: 1}}, at...)
			accepted, coverage := s.ledger(t)
			require.EqualValues(t, 1, accepted)
			require.Nil(t, coverage)
			got, err := s.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageToken: "its own"})
			require.NoError(t, err)
			require.Equal(t, "its own", got.GetNextPageToken())
		})
	}
}

func TestInvalidArgumentIsReturned(t *testing.T) {
	all := map[string]*fakeInstance{"a": {}, "b": {err: rpc.InvalidArgument("class", "7, want 0 to 5")}}
	s := newCluster(t, all, "a", "b")
	_, err := s.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "class: 7")
	_, err = s.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageSize: 1001, PageToken: "of somebody"})
	require.ErrorContains(t, err, "page_size: must be between 1 and 1000, got 1001")
	require.ErrorContains(t, err, "page_token: must be the next_page_token")
}
