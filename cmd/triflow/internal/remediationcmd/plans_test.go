package remediationcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

var triflow = clitest.Run[struct {
	Plans Plans `cmd:""`
	Audit Audit `cmd:""`
}]

func TestRequests(t *testing.T) {
	t.Setenv("USER", "ada")

	for args, want := range map[string]string{
		"plans --incident i1 --state not_recovered": `{"incidentId": "i1", "state": "REMEDIATION_STATE_NOT_RECOVERED", "pageSize": 200}`,
		"plans show p1":                   `{"id": "p1"}`,
		"plans approve p1 --plan-hash ab": `{"id": "p1", "planHash": "ab", "approver": "ada"}`,
		"plans reject p1 --reason risky":  `{"id": "p1", "reason": "risky", "approver": "ada"}`,
		"plans stop --reason freeze":      `{"stopped": true, "reason": "freeze", "author": "ada"}`,
		"plans resume":                    `{"stopped": false, "author": "ada"}`,
		"audit":                           `{"pageSize": 1000}`,

		"plans approve p1 --plan-hash ab --override cooldown,rate_limit --reason outage": `{"id": "p1", "planHash": "ab", "approver": "ada",
			"overrideGuards": ["cooldown", "rate_limit"], "overrideReason": "outage"}`,
	} {
		requests := make(chan string, 2)
		url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
			requests <- protojson.Format(request)
			return connect.NewResponse(new(emptypb.Empty))
		})
		code, stdout, stderr := triflow(append(strings.Fields(args), "--server", url, "--output", "json")...)
		require.Zero(t, code, stderr)
		require.JSONEq(t, want, <-requests, args)
		require.True(t, json.Valid([]byte(stdout)), stdout)
	}
}

func TestListIncludesAllPagesAndWarnsWhenStopped(t *testing.T) {
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		r, ok := request.(*remediationv1.ListRemediationsRequest)
		if !ok {
			return connect.NewResponse(&remediationv1.GetStopSwitchResponse{StopSwitch: &remediationv1.StopSwitch{Stopped: true, Reason: "freeze"}})
		}
		if r.GetPageToken() == "" {
			return connect.NewResponse(&remediationv1.ListRemediationsResponse{Remediations: []*remediationv1.Remediation{{Id: "p2"}}, NextPageToken: "next"})
		}
		return connect.NewResponse(&remediationv1.ListRemediationsResponse{Remediations: []*remediationv1.Remediation{{Id: "p1"}}})
	})
	_, stdout, stderr := triflow("plans", "--server", url)
	require.Regexp(t, `\np2 .*\np1 `, stdout)
	require.Equal(t, "triflow: warning: remediation is stopped: freeze\n", stderr)
}

func TestApprovalRequiresConfirmationOfDisplayedHash(t *testing.T) {
	approved := make(chan string, 1)
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		if r, ok := request.(*remediationv1.ApproveRemediationRequest); ok {
			approved <- r.GetPlanHash()
		}
		return connect.NewResponse(&remediationv1.GetRemediationResponse{
			Remediation: &remediationv1.Remediation{State: remediationv1.RemediationState_REMEDIATION_STATE_PLANNED, PlanHash: "ab12"},
		})
	})
	for input, want := range map[string]int{"y\n": 0, " YES": 0, "": cli.ExitFailed, "\ny\n": cli.ExitFailed, "no\n": cli.ExitFailed} {
		clitest.SetStdin(t, input)

		code, _, stderr := triflow("plans", "approve", "p1", "--server", url)
		require.Equal(t, want, code, "%q", input)
		require.Contains(t, stderr, "ab12")
		if want == 0 {
			require.Equal(t, "ab12", <-approved)
		}
		require.Empty(t, approved)
	}
}

func TestPlanIDPrefix(t *testing.T) {
	const id = "20260102T100000.000-0a1b2c3d"
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		if r, ok := request.(*remediationv1.RejectRemediationRequest); ok && r.GetId() != id {
			return nil
		}
		return connect.NewResponse(&remediationv1.ListRemediationsResponse{Remediations: []*remediationv1.Remediation{{Id: id}}})
	})
	code, _, stderr := triflow("plans", "reject", "20260102T10", "--server", url)
	require.Zero(t, code, stderr)
}
