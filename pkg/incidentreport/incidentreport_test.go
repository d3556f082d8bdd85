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

const deployIncident = `
	id: "i1" start_time {seconds: 65} end_time {seconds: 150} severity: SEVERITY_CRITICAL services: ["cart", "front"]
	causes {service: "cart" service_id: "cart" confidence: 0.8}
	causes {service: "front" service_id: "front" fault_type: "slow_code" confidence: 0.1}
	causes {service: "db" service_id: "db" confidence: 0.001}
	changes {time {seconds: 55} kind: CHANGE_KIND_DEPLOY service: "cart" version: "2" url: "https://git.example/cart/commit/0a1b2c3"}
	timeline {time {seconds: 60} description: "The incident began"}
	difference {
		facts {text: "5 of 10 calls fail." notable: true} facts {text: "front logs 5 errors." notable: true} facts {text: "noise"} omitted_facts: 2
	}
	view {
		impact {title: "50% of requests failed" figures {signal: "Failed requests" before: "0 of 90" now: "5 of 10"}}
		period {start_time {seconds: 60}}
		certainty_label: "Likely cause" candidates {entity_id: "cart" title: "Version 2 of cart" error: "no_such_column" frame: "rate (tax.js:88)"}
		reasons {text: "Errors begin in cart" met: true} reasons {text: "No logs of cart"}
		cohort: "Only zone=b." step {title: "Compare the versions"}
		path {entity: "Clients"} path {entity: "front" entity_id: "front"} path {entity: "cart" entity_id: "cart"}
		groups {label: "Origin" facts {
			text: "5 of 10 calls fail." notable: true onset_time {seconds: 60} source {trace_ids: "ab"}
			row {entity: "cart" signal: "Failed calls" detail: "GET /" quote: "a | b" before: "0 of 90" now: "5 of 10"}
		}}
	}`

func TestReport(t *testing.T) {
	require.Equal(t, strings.ReplaceAll(`# 50% of requests failed

- **Incident:** i1
- **Start:** 1970-01-01T00:01:00Z
- **End:** 1970-01-01T00:02:30Z, after 1m30s
- **Severity:** critical
- **Failed requests:** 0 of 90 → 5 of 10
- **Services:** cart, front

## Cause

- **Likely cause:** Version 2 of cart
  - Error: 'no_such_column'
  - Code: 'rate (tax.js:88)'
- **Affected requests:** Only zone=b.
- **Support:** Errors begin in cart
- **Missing:** No logs of cart
- **Path:** front → cart
- **Less likely:** front (slow code)
- **Next step:** Compare the versions.

## Facts

| Group | Entity | Signal | Before | Now | Since |
|---|---|---|--:|--:|---|
| Origin | cart | Failed calls, GET /: "a \| b" | 0 of 90 | 5 of 10 | 00:01:00 |

## Changes

- 1970-01-01T00:00:55Z, deploy of cart: 2 ([commit](https://git.example/cart/commit/0a1b2c3)).

## Timeline

- 1970-01-01T00:01:00Z: The incident began
`, "'", "`"), Markdown(parse(t, deployIncident)))
}

func TestAgentGetsEveryNotableFactAndTheNumberOfOthers(t *testing.T) {
	require.Contains(t, AgentMarkdown(parse(t, deployIncident)), strings.ReplaceAll(`
### Origin

- \* 5 of 10 calls fail. Trace: 'ab'

### Further notable facts

- \* front logs 5 errors.

Facts that are left out: 3.`, "'", "`"))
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
	report := Markdown(parse(t, `severity: SEVERITY_INFO view {cohort: "a\n## b\u200b<i>[c](d) *e* _f_"}`))
	require.Contains(t, report, `- **Affected requests:** a ## b \<i>\[c\](d) \*e\* \_f\_`+"\n")
}

func TestNextStepDoesNotAskForTheFixAgainAfterAVerifiedRecovery(t *testing.T) {
	title := func(state diagnosisv1.IncidentState, outcome string) string {
		event := &diagnosisv1.TimelineEvent{Kind: diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_REMEDIATION, Description: outcome}
		return StepLabel(&diagnosisv1.Incident{State: state, Timeline: []*diagnosisv1.TimelineEvent{event}})
	}

	require.Equal(t, "If it returns", title(diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, "Recovery verified: Roll back"))
	require.Equal(t, "Next step", title(diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, "Recovery verified: Roll back"))
	require.Equal(t, "Next step", title(diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, "Remediation did not help: Roll back"))
}

func TestCommandKeepsItsBackticks(t *testing.T) {
	require.Equal(t, "`kubectl get pods`", verbatimSpan("kubectl get pods"))
	require.Equal(t, "``` echo '``a`' ```", verbatimSpan("echo '``a`'"))
}
