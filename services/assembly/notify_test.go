package assembly

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

type fake struct {
	tracestore.Store
	err  error
	ends []int64
}

func (*fake) Commit(context.Context, *tracestore.Commit) error { return nil }

func (f *fake) ReportStoredTraces(_ context.Context, in *evidencev1.ReportStoredTracesRequest, _ ...grpc.CallOption) (*evidencev1.ReportStoredTracesResponse, error) {
	for _, r := range in.GetRanges() {
		f.ends = append(f.ends, r.GetEnd()-spantest.BaseTime().UnixMilli())
	}
	return nil, f.err
}

func TestReportIsRepeatedUntilItSucceeds(t *testing.T) {
	f := &fake{err: errors.New("unavailable")}
	s := newNotifyingStore(f, f)
	fragment := spantest.NewFragment(t, 1, spantest.EncodeRequest(t, spantest.ShopTraceAt(1, 7000)...))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: spantest.BaseTime(), Fragments: []tracestore.Fragment{fragment}}))
	require.Error(t, s.Report(t.Context()))

	f.err = nil
	require.NoError(t, s.Report(t.Context()))
	require.NoError(t, s.Report(t.Context()))
	require.Equal(t, []int64{10_000, 10_000}, f.ends)
}
