package incidentcmd

import (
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
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

var triflow = clitest.Run[struct {
	Incidents    Incidents    `cmd:""`
	Changes      Changes      `cmd:""`
	Availability Availability `cmd:""`
}]

// runAgainst runs a command against an API that responds with handle, and returns its output.
func runAgainst(t *testing.T, args string, handle func(request proto.Message) connect.AnyResponse) string {
	t.Helper()
	code, stdout, stderr := triflow(append(strings.Fields(args), "--server", clitest.Serve(t, handle))...)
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

func TestAcknowledgeAndResolve(t *testing.T) {
	handle := func(request proto.Message) connect.AnyResponse {
		i := new(diagnosisv1.Incident)
		switch r := request.(type) {
		case *diagnosisv1.AcknowledgeIncidentRequest:
			i.Acknowledgement = &diagnosisv1.UserAction{Actor: "ada", Comment: r.GetId() + " " + r.GetComment()}
		case *diagnosisv1.ResolveIncidentRequest:
			i.ManualResolution = &diagnosisv1.UserAction{Actor: "ada", Comment: r.GetId() + " " + r.GetComment()}
		}
		return connect.NewResponse(&diagnosisv1.GetIncidentResponse{Incident: i})
	}
	require.Regexp(t, "^Acknowledged by ada at .*: i1 mine", runAgainst(t, "incidents ack i1 --comment mine", handle))
	require.Regexp(t, "^Resolved by ada at .*: i1 done", runAgainst(t, "incidents resolve i1 --comment done", handle))
}

func TestShowIncludesPlansIfAvailable(t *testing.T) {
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		switch r, ok := request.(*remediationv1.ListRemediationsRequest); {
		case !ok:
			return connect.NewResponse(&diagnosisv1.GetIncidentResponse{Incident: &diagnosisv1.Incident{Title: "cart is slow"}})
		case r.GetIncidentId() == "i1":
			return connect.NewResponse(&remediationv1.ListRemediationsResponse{NoPlanReason: "no playbook matches"})
		}
		return nil
	})
	for id, want := range map[string]string{"i1": "No plans: no playbook matches", "i2": "warning: list plans: unavailable"} {
		code, stdout, stderr := triflow("incidents", "show", id, "--server", url)
		require.Zero(t, code)
		require.Contains(t, stdout, "cart is slow")
		require.Contains(t, stdout+stderr, want)
	}
}
