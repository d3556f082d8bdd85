package gateway_test

import (
	"bufio"
	"errors"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/proto/gen/triflow/sampling/v1/samplingv1connect"
)

// watch returns the name of the first document and a function that waits for the stream's final
// status code.
type watch func(t *testing.T, base string) (first string, last func() codes.Code)

var watched = &samplingv1.WatchDocumentsRequest{Prefix: "agent."}

func overConnect(options ...connect.ClientOption) watch {
	return func(t *testing.T, base string) (string, func() codes.Code) {
		stream, err := samplingv1connect.NewDocumentServiceClient(http.DefaultClient, base, options...).WatchDocuments(t.Context(), connect.NewRequest(watched))
		require.NoError(t, err)
		require.True(t, stream.Receive(), "%v", stream.Err())
		require.Equal(t, "no", stream.ResponseHeader().Get("X-Accel-Buffering"))
		return stream.Msg().GetDocument().GetName(), func() codes.Code {
			require.False(t, stream.Receive())
			defer stream.Close()
			return codes.Code(connect.CodeOf(stream.Err()))
		}
	}
}

func overGRPC(t *testing.T, base string) (string, func() codes.Code) {
	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	stream, err := samplingv1.NewDocumentServiceClient(conn).WatchDocuments(t.Context(), watched)
	require.NoError(t, err)
	got, err := stream.Recv()
	require.NoError(t, err)
	return got.GetDocument().GetName(), func() codes.Code {
		_, err := stream.Recv()
		require.NoError(t, conn.Close())
		return status.Code(err)
	}
}

func overREST(t *testing.T, base string) (string, func() codes.Code) {
	resp, err := http.Get(base + "/api/v1/live/documents?prefix=agent.")
	require.NoError(t, err)
	require.Equal(t, "no", resp.Header.Get("X-Accel-Buffering"))
	lines := bufio.NewScanner(resp.Body)
	require.True(t, lines.Scan())
	_, rest, _ := strings.Cut(strings.ReplaceAll(lines.Text(), " ", ""), `"name":"`)
	name, _, _ := strings.Cut(rest, `"`)
	return name, func() codes.Code {
		require.True(t, lines.Scan())
		require.NoError(t, errors.Join(lines.Err(), resp.Body.Close()))
		require.Contains(t, strings.ReplaceAll(lines.Text(), " ", ""), `"code":14`)
		return codes.Unavailable
	}
}

func TestWatchDocumentsEndsOnShutdown(t *testing.T) {
	for name, begin := range map[string]watch{
		"Connect": overConnect(), "gRPC-Web": overConnect(connect.WithGRPCWeb()), "gRPC": overGRPC, "REST": overREST,
	} {
		t.Run(name, func(t *testing.T) {
			base, _, end := startStoppable(t)
			first, last := begin(t, base)
			require.Equal(t, "agent.edge", first)
			end()
			require.Equal(t, codes.Unavailable, last())
		})
	}
}
