package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestReportIncludesPlans(t *testing.T) {
	const waiting = `{"remediations": [{"title": "Roll back *cart*", "state": "REMEDIATION_STATE_PLANNED", "mode": "MODE_APPROVAL", "createTime": "2026-01-02T10:00:00Z"}]}`

	for plans, want := range map[string]string{
		waiting: "\n## Remediation plans\n\n- 2026-01-02T10:00:00Z: Roll back \\*cart\\* (awaiting approval)\n",
		"":      "\n## Remediation plans\n\n- No current plan: the plans could not be read: connection refused\n",
		"{}":    "",
	} {
		conn := reportConn{fixedConn{response: `{"markdown": "# Title\n"}`}, remediationv1.NewRemediationServiceClient(fixedConn{response: plans})}

		out, err := diagnosisv1.NewDiagnosisServiceClient(conn).GetIncidentReport(t.Context(), &diagnosisv1.GetIncidentReportRequest{Id: "i1"})
		require.NoError(t, err)
		require.Equal(t, "# Title\n"+want, out.GetMarkdown())
	}
}
