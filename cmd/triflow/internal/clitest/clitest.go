// Package clitest runs commands in tests.
package clitest

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

// Run runs a command line of the Kong grammar G and returns its exit code and output.
func Run[G any](args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	code = cli.Run(new(G), args, &out, &errOut)
	return code, out.String(), errOut.String()
}

// Serve serves the assembly, diagnosis, remediation and name APIs until the test ends, and returns their URL. A nil
// response from handle is an UNAVAILABLE error.
func Serve(t *testing.T, handle func(request proto.Message) connect.AnyResponse) string {
	t.Helper()

	respond := connect.WithInterceptors(connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc {
		return func(_ context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			request, _ := req.Any().(proto.Message)
			if resp := handle(request); resp != nil {
				return resp, nil
			}
			return nil, connect.NewError(connect.CodeUnavailable, nil)
		}
	}))
	mux := http.NewServeMux()
	mux.Handle(assemblyv1connect.NewAssemblyServiceHandler(assemblyv1connect.UnimplementedAssemblyServiceHandler{}, respond))
	mux.Handle(diagnosisv1connect.NewDiagnosisServiceHandler(diagnosisv1connect.UnimplementedDiagnosisServiceHandler{}, respond))
	mux.Handle(remediationv1connect.NewRemediationServiceHandler(remediationv1connect.UnimplementedRemediationServiceHandler{}, respond))
	mux.Handle(gatewayv1connect.NewNameServiceHandler(gatewayv1connect.UnimplementedNameServiceHandler{}, respond))
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL
}

// SetStdin replaces standard input with a short text until the test ends.
func SetStdin(t *testing.T, text string) {
	t.Helper()

	r, w, err := os.Pipe()
	require.NoError(t, err)
	_, err = w.WriteString(text)
	require.NoError(t, errors.Join(err, w.Close()))

	original := os.Stdin
	os.Stdin = r
	t.Cleanup(func() {
		os.Stdin = original
		require.NoError(t, r.Close())
	})
}
