package lookup

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// oneLargeTrace finds a trace that it cannot read.
type oneLargeTrace struct{ Assembly }

func (oneLargeTrace) SearchTraces(context.Context, *assemblyv1.SearchTracesRequest, ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	return &assemblyv1.SearchTracesResponse{Traces: []*assemblyv1.TraceSummary{{}}}, nil
}

func (oneLargeTrace) GetTrace(context.Context, *assemblyv1.GetTraceRequest, ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error) {
	return nil, status.Error(codes.ResourceExhausted, "the query is too large")
}

func TestOnlyASampleSkipsTracesThatAreTooLarge(t *testing.T) {
	for skip, want := range map[bool]codes.Code{true: codes.OK, false: codes.ResourceExhausted} {
		query := Query{Prefilter: new(assemblyv1.SearchTracesRequest), Limit: 1, SkipTooLarge: skip}

		got := codes.OK
		for _, err := range Search(t.Context(), oneLargeTrace{}, query) {
			got = status.Code(err)
		}
		require.Equal(t, want, got)
	}
}
