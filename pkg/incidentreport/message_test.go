package incidentreport

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheFirstUrgentMessageOfEachOpeningIsAPage(t *testing.T) {
	escalating := parse(t, `start_time {seconds: 100}
		messages {time {seconds: 110} kind: INCIDENT_MESSAGE_KIND_OPENED severity: SEVERITY_INFO}
		messages {time {seconds: 120} kind: INCIDENT_MESSAGE_KIND_ESCALATED severity: SEVERITY_WARNING}
		messages {time {seconds: 130} kind: INCIDENT_MESSAGE_KIND_ESCALATED severity: SEVERITY_CRITICAL}
		messages {time {seconds: 140} kind: INCIDENT_MESSAGE_KIND_CAUSE_CHANGED severity: SEVERITY_CRITICAL}
		messages {time {seconds: 150} kind: INCIDENT_MESSAGE_KIND_RESOLVED severity: SEVERITY_CRITICAL}
		messages {time {seconds: 160} kind: INCIDENT_MESSAGE_KIND_OPENED severity: SEVERITY_CRITICAL}`)
	brief := parse(t, `start_time {seconds: 120}
		messages {time {seconds: 125} kind: INCIDENT_MESSAGE_KIND_OPENED severity: SEVERITY_INFO}
		messages {time {seconds: 145} kind: INCIDENT_MESSAGE_KIND_RESOLVED severity: SEVERITY_WARNING}`)

	var got []string
	for _, m := range Messages(escalating, brief) {
		got = append(got, fmt.Sprint(m.Delay, " ", m.Label()))
	}

	require.Equal(t, []string{
		"10s opened", "20s escalated (page)", "5s opened", "30s escalated", "40s cause changed", "25s resolved", "50s resolved",
		"1m0s opened (page)",
	}, got)
}

func TestReportListsMessages(t *testing.T) {
	report := Markdown(parse(t, `start_time {seconds: 60}
		messages {time {seconds: 75} kind: INCIDENT_MESSAGE_KIND_OPENED severity: SEVERITY_CRITICAL}
		messages {time {seconds: 180} kind: INCIDENT_MESSAGE_KIND_RESOLVED severity: SEVERITY_CRITICAL}`))
	require.Contains(t, report, `

## Messages

- 1970-01-01T00:01:15Z: opened (page), critical
- 1970-01-01T00:03:00Z: resolved, critical
`)
}
