package searchcmd

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
)

// echoTail sends a span that is named after the query, reports a missing replica twice, and fails.
func echoTail(_ context.Context, req *connect.Request[assemblyv1.TailSpansRequest], stream *connect.ServerStream[assemblyv1.TailSpansResponse]) error {
	span := &assemblyv1.SpanSummary{
		TraceId: "abc", ServiceId: "cart", Name: req.Msg.GetSpans().GetQuery(), Duration: durationpb.New(time.Second),
		Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "line 1\nline 2"},
	}
	missing := []string{"10.0.0.2:7403"}
	for _, resp := range []*assemblyv1.TailSpansResponse{
		{MissingReplicas: missing},
		{MissingReplicas: missing, Spans: []*assemblyv1.SpanSummary{span}, Dropped: 7},
	} {
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
	return connect.NewError(connect.CodeUnavailable, nil)
}

func TestFollowPrintsSpansAndWarnsOfGaps(t *testing.T) {
	server := httptest.NewServer(connect.NewServerStreamHandler(assemblyv1connect.AssemblyServiceTailSpansProcedure, echoTail))
	defer server.Close()

	code, stdout, stderr := clitest.Run[Search]("traces", "--follow", "--server", server.URL, "status=error")
	require.NotZero(t, code)
	require.Equal(t, "1970-01-01T00:00:00.000Z abc         1s cart status=error ERROR: line 1 line 2\n", stdout)
	require.Contains(t, stderr, "skipped 7 spans")
	require.Equal(t, 1, strings.Count(stderr, "10.0.0.2:7403"))
}
