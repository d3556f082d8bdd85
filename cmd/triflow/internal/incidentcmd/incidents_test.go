package incidentcmd

import (
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

var triflow = clitest.Run[struct {
	Incidents    Incidents    `cmd:""`
	Changes      Changes      `cmd:""`
	Availability Availability `cmd:""`
	Mutes        Mutes        `cmd:""`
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
		"incidents":                                    `{}`,
		"incidents --state open --service cart":        `{"state": "INCIDENT_STATE_OPEN", "service": "cart"}`,
		"incidents confirm i1 --comment yes":           `{"id": "i1", "comment": "yes"}`,
		"incidents correct i1 --service db --type cpu": `{"id": "i1", "service": "db", "faultType": "cpu"}`,
		"changes --service cart":                       `{"service": "cart"}`,
		"changes report deploy cart --version 2":       `{"kind": "CHANGE_KIND_DEPLOY", "service": "cart", "version": "2"}`,
	} {
		requests := make(chan string, 4)
		runAgainst(t, args, func(request proto.Message) connect.AnyResponse {
			requests <- protojson.Format(request)
			return connect.NewResponse(new(emptypb.Empty))
		})
		require.JSONEq(t, want, <-requests, args)
	}
}

func TestMuteSelectsEnvironment(t *testing.T) {
	out := runAgainst(t, "mutes create --environment staging --for 1h --reason load", func(request proto.Message) connect.AnyResponse {
		in, ok := request.(*diagnosisv1.CreateMuteRequest)
		if !ok {
			return nil
		}
		return connect.NewResponse(&diagnosisv1.CreateMuteResponse{Mute: &diagnosisv1.Mute{Id: "m1", Environment: in.GetEnvironment()}})
	})
	require.Regexp(t, `m1 +\* +\* +staging`, out)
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
	require.Contains(t, stderr, "--service, --second-opinion, --type or --remove is required")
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

func TestIncidentIDPrefix(t *testing.T) {
	const first, second = "20260102T100000.000-0a1b2c3d", "20260102T110000.000-4e5f6a7b"
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		if r, ok := request.(*diagnosisv1.GetIncidentRequest); ok {
			return connect.NewResponse(&diagnosisv1.GetIncidentResponse{Incident: &diagnosisv1.Incident{Id: r.GetId()}})
		}
		return connect.NewResponse(&diagnosisv1.ListIncidentsResponse{Incidents: []*diagnosisv1.Incident{{Id: first}, {Id: second}}})
	})
	for id, want := range map[string]struct {
		code int
		text string
	}{
		"20260102T11":                  {0, second},
		first[:len(first)-1]:           {0, first},
		"20250102T100000.000-00000000": {0, "20250102T100000.000-00000000"},
		"20260102":                     {cli.ExitFailed, `2 IDs start with "20260102"`},
		"2025":                         {cli.ExitFailed, `no ID starts with "2025"`},
	} {
		code, stdout, stderr := triflow("incidents", "show", id, "-o", "json", "--server", url)
		require.Equal(t, want.code, code, id)
		require.Contains(t, stdout+stderr, want.text)
	}
}

func TestWarnsAboutUnknownService(t *testing.T) {
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		if r, _ := request.(*gatewayv1.ResolveNameRequest); r.GetText() == "checkout" {
			return connect.NewResponse(&gatewayv1.ResolveNameResponse{Resolved: "checkout"})
		}
		return connect.NewResponse(new(emptypb.Empty))
	})
	for _, command := range []string{"incidents", "changes"} {
		_, _, stderr := triflow(command, "--service", "chekout", "--server", url)
		require.Contains(t, stderr, `service "chekout" is unknown`)

		for _, service := range []string{"checkout", ""} {
			_, _, stderr = triflow(command, "--service="+service, "--server", url)
			require.Empty(t, stderr)
		}
	}
}

func TestChangesIncludeThoseThatWereNotReported(t *testing.T) {
	at := func(minute int64) *timestamppb.Timestamp { return timestamppb.New(time.Unix(60*minute, 0)) }
	version := func(service, name string, first, last int64) *assemblyv1.Entity {
		return &assemblyv1.Entity{ServiceIds: []string{service}, Name: name, FirstSeenTime: at(first), LastSeenTime: at(last)}
	}
	out := runAgainst(t, "changes", func(request proto.Message) connect.AnyResponse {
		if _, ok := request.(*diagnosisv1.ListChangesRequest); ok {
			return connect.NewResponse(&diagnosisv1.ListChangesResponse{Changes: []*diagnosisv1.Change{
				{Time: at(14), ServiceId: "api", Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, Version: "2"},
			}})
		}
		if _, ok := request.(*diagnosisv1.ListIncidentsRequest); ok {
			flag := &diagnosisv1.Change{Time: at(50), ServiceId: "api", Kind: diagnosisv1.ChangeKind_CHANGE_KIND_FLAG, Description: "dark=on"}
			incident := &diagnosisv1.Incident{Changes: []*diagnosisv1.Change{flag}}
			return connect.NewResponse(&diagnosisv1.ListIncidentsResponse{Incidents: []*diagnosisv1.Incident{incident, incident}})
		}
		return connect.NewResponse(&assemblyv1.ListEntitiesResponse{Entities: []*assemblyv1.Entity{
			version("api,namespace=shop", "1", 0, 15), version("api,namespace=shop", "2", 15, 59),
			version("cart,namespace=shop", "1", 0, 40), version("cart,namespace=shop", "2", 10, 20),
			version("cart,namespace=shop", "3", 20, 30), version("cart,namespace=shop", "4", 40, 59),
			version("mixed", "1", 0, 59), version("mixed", "2", 0, 59),
		}})
	})
	require.Equal(t, strings.Fields(`TIME SERVICE KIND DETAILS
		1970-01-01T00:50:00Z api flag dark=on
		1970-01-01T00:40:00Z cart [shop] deploy first seen in telemetry; 1 -> 4
		1970-01-01T00:30:00Z cart [shop] deploy rollback seen in telemetry; 3 -> 1
		1970-01-01T00:20:00Z cart [shop] deploy first seen in telemetry; 2 -> 3
		1970-01-01T00:14:00Z api deploy 2
		1970-01-01T00:10:00Z cart [shop] deploy first seen in telemetry; 1 -> 2`), strings.Fields(out))
}

func TestEmptyListSaysThatThereWasNoTelemetry(t *testing.T) {
	out := runAgainst(t, "incidents", func(proto.Message) connect.AnyResponse { return connect.NewResponse(new(emptypb.Empty)) })
	require.Contains(t, out, "no matching service sent telemetry in the last 15 minutes")
}
