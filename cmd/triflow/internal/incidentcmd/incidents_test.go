package incidentcmd

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

var triflow = clitest.Run[struct {
	Incidents    Incidents    `cmd:""`
	Changes      Changes      `cmd:""`
	Availability Availability `cmd:""`
}]

// runAgainst runs a command against a diagnosis API that responds with handle, and returns its output.
func runAgainst(t *testing.T, args string, handle func(request proto.Message) connect.AnyResponse) string {
	t.Helper()
	respond := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc {
		return func(_ context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			request, _ := req.Any().(proto.Message)
			return handle(request), nil
		}
	})
	_, handler := diagnosisv1connect.NewDiagnosisServiceHandler(diagnosisv1connect.UnimplementedDiagnosisServiceHandler{}, connect.WithInterceptors(respond))
	srv := httptest.NewServer(handler)
	defer srv.Close()
	code, stdout, stderr := triflow(append(strings.Fields(args), "--server", srv.URL)...)
	require.Zero(t, code, stderr)
	return stdout
}

func TestIncidentAndChangeRequests(t *testing.T) {
	for args, want := range map[string]string{
		"incidents":                                       `{}`,
		"incidents --state open --service cart":           `{"state": "INCIDENT_STATE_OPEN", "service": "cart"}`,
		"incidents confirm i1 --comment yes":              `{"id": "i1", "comment": "yes"}`,
		"incidents correct i1 --service db --type cpu":    `{"id": "i1", "service": "db", "faultType": "cpu"}`,
		"incidents diagnose --start 2026-01-02T10:00:00Z": `{"startTime": "2026-01-02T10:00:00Z"}`,
		"changes --service cart":                          `{"service": "cart"}`,
		"changes report deploy cart --version 2":          `{"kind": "CHANGE_KIND_DEPLOY", "service": "cart", "version": "2"}`,
	} {
		requests := make(chan string, 1)
		runAgainst(t, args, func(request proto.Message) connect.AnyResponse {
			requests <- protojson.Format(request)
			return connect.NewResponse(new(emptypb.Empty))
		})
		require.JSONEq(t, want, <-requests, args)
	}
}

func TestIncidentsJSONIncludesAllPages(t *testing.T) {
	out := runAgainst(t, "incidents --output json", func(request proto.Message) connect.AnyResponse {
		page := &diagnosisv1.ListIncidentsResponse{Incidents: []*diagnosisv1.Incident{{}}}
		if r, _ := request.(*diagnosisv1.ListIncidentsRequest); r.GetPageToken() == "" {
			page.NextPageToken = "next"
		}
		return connect.NewResponse(page)
	})
	var all diagnosisv1.ListIncidentsResponse
	require.NoError(t, protojson.Unmarshal([]byte(out), &all))
	require.Len(t, all.GetIncidents(), 2)
}

func TestCorrectionRequiresServiceOrType(t *testing.T) {
	code, _, stderr := triflow("incidents", "correct", "i1")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "--service or --type is required")
}
