package incidentreport

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func parse(t *testing.T, text string) *diagnosisv1.Incident {
	i := new(diagnosisv1.Incident)
	require.NoError(t, prototext.Unmarshal([]byte(text), i))
	return i
}

func TestReport(t *testing.T) {
	i := parse(t, `
		id: "i1" title: "Version 2 of cart fails" start_time {seconds: 60} end_time {seconds: 150}
		severity: SEVERITY_CRITICAL verdict: VERDICT_LIKELY services: ["cart", "front"] impact {summary: "Half of the requests failed."}
		causes {
			title: "Version 2 of cart fails" confidence: 0.8 error_text: "no_such_column" explanation: "It is new. Errors rose to 50%."
			propagation_path: ["cart,namespace=shop", "front"] next_steps: "Roll back." frame: "rate (tax.js:88)"
			witnesses {statement: "All 412 calls from billing to db at the same time were normal."}
			evidence {statement: "Errors rose to 50%." error_text: "no_such_column" trace {trace_id: "ab"}}
		}
		causes {title: "front fails" confidence: 0.1}
		causes {title: "db fails" confidence: 0.001}
		changes {
			time {seconds: 55} kind: CHANGE_KIND_DEPLOY service: "cart" version: "2" assessment: "Only version 2 fails."
			url: "https://git.example/cart/commit/0a1b2c3"
		}
		timeline {time {seconds: 60} description: "The incident began"}`)
	require.Equal(t, strings.ReplaceAll(`# Version 2 of cart fails

- **Incident:** i1
- **Start:** 1970-01-01T00:01:00Z
- **End:** 1970-01-01T00:02:30Z, after 1m30s
- **Severity:** critical
- **Impact:** Half of the requests failed.
- **Services:** cart, front

## Diagnosis

- **Verdict:** likely
  - All 412 calls from billing to db at the same time were normal.
- **Explanation:** It is new.
- **Propagation:** cart → front
- **Error:** no_such_column
- **Code:** rate (tax.js:88)

## Changes

- 1970-01-01T00:00:55Z, deploy of cart: 2 ([commit](https://git.example/cart/commit/0a1b2c3)). Only version 2 fails.

## Timeline

- 1970-01-01T00:01:00Z: The incident began

## Evidence

- Errors rose to 50%.
  - Trace: 'ab'

## Other possible causes

- front fails

## Next steps

- Roll back.
`, "'", "`"), Markdown(i))
}

func TestEveryFieldIsOptional(t *testing.T) {
	for _, i := range []*diagnosisv1.Incident{
		nil, parse(t, `changes {assessment: "a"} warnings: "b" mute {reason: "c"} namespace: "d" cluster: "e"`),
		parse(t, `feedback {comment: "a"} causes {title: "b" tied: true version: "c" instances: "d" node: "e" evidence {error_text: "f"}}`),
	} {
		require.NotRegexp(t, "incomplete|no value|nil|\n\n\n", Markdown(i))
	}
}

func TestTelemetryIsLiteralText(t *testing.T) {
	report := Markdown(parse(t, `causes {error_text: "a\n## b\u200b<i>[c](d) *e* _f_"}`))
	require.Contains(t, report, `- **Error:** a ## b \<i>\[c\](d) \*e\* \_f\_`+"\n")
}

func TestNextStepsDoNotAskForTheFixAgainAfterAVerifiedRecovery(t *testing.T) {
	title := func(state diagnosisv1.IncidentState, outcome string) string {
		event := &diagnosisv1.TimelineEvent{Kind: diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_REMEDIATION, Description: outcome}
		return NextStepsTitle(&diagnosisv1.Incident{State: state, Timeline: []*diagnosisv1.TimelineEvent{event}})
	}

	require.Equal(t, "If it returns", title(diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, "Recovery verified: Roll back"))
	require.Equal(t, "Next steps", title(diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, "Recovery verified: Roll back"))
	require.Equal(t, "Next steps", title(diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, "Remediation did not help: Roll back"))
}
