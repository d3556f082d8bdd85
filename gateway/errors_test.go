package gateway_test

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
)

// restReason returns the reason in the response to a REST request that fails.
func restReason(t *testing.T, method, url, token string) rpc.Reason {
	t.Helper()

	req, err := http.NewRequest(method, url, nil)
	require.NoError(t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()

	var body struct {
		Details []struct{ Reason, Domain string }
	}
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&body))
	require.NotEmpty(t, body.Details)

	info := body.Details[len(body.Details)-1]
	require.Equal(t, rpc.Domain, info.Domain)
	return rpc.Reason(info.Reason)
}

func TestErrorsHaveReasonInEveryProtocol(t *testing.T) {
	base := startWithAuth(t)

	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	for token, want := range map[string]rpc.Reason{
		"": rpc.ReasonTokenMissing, "wrong": rpc.ReasonTokenInvalid, tokens["send"]: rpc.ReasonRoleRequired, tokens["read"]: "NOT_FOUND",
	} {
		require.Equal(t, want, restReason(t, http.MethodGet, base+"/api/v1/traces/00", token), "REST")

		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
		_, err := assemblyv1.NewAssemblyServiceClient(conn).GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: "00"})
		require.Equal(t, want, rpc.ReasonOf(err), "gRPC")

		req := connect.NewRequest(&assemblyv1.GetTraceRequest{TraceId: "00"})
		req.Header().Set("Authorization", "Bearer "+token)
		_, err = assemblyv1connect.NewAssemblyServiceClient(http.DefaultClient, base).GetTrace(t.Context(), req)

		var failed *connect.Error
		require.ErrorAs(t, err, &failed)
		detail, err := failed.Details()[0].Value()
		require.NoError(t, err)
		require.EqualValues(t, want, detail.(*errdetails.ErrorInfo).GetReason(), "Connect")
	}
}

func TestRESTErrorsOutsideHandlersHaveReason(t *testing.T) {
	base := startWithAuth(t)

	require.EqualValues(t, "NOT_FOUND", restReason(t, http.MethodGet, base+"/api/v1/nothing", tokens["read"]))
	require.EqualValues(t, "UNIMPLEMENTED", restReason(t, http.MethodPut, base+"/api/v1/services", tokens["read"]))
	require.EqualValues(t, "INVALID_ARGUMENT", restReason(t, http.MethodGet, base+"/api/v1/services?colour=red", tokens["read"]))
}

func TestEveryReasonIsDocumented(t *testing.T) {
	source, err := os.ReadFile("../pkg/rpc/reason.go")
	require.NoError(t, err)

	manual, err := os.ReadFile("../docs/reference/api.md")
	require.NoError(t, err)

	reasons := regexp.MustCompile(`Reason = "(\w+)"`).FindAllSubmatch(source, -1)
	require.NotEmpty(t, reasons)

	for _, reason := range reasons {
		require.Contains(t, string(manual), "`"+string(reason[1])+"`")
	}
}
