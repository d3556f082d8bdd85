package incidentcmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func tiedIncident(t *testing.T) *diagnosisv1.Incident {
	t.Helper()
	var i diagnosisv1.Incident
	require.NoError(t, protojson.Unmarshal([]byte(`{
		"id": "i1", "title": "cart is failing", "startTime": "2026-01-02T10:00:00Z",
		"state": "INCIDENT_STATE_OPEN", "severity": "SEVERITY_WARNING", "verdict": "VERDICT_INCONCLUSIVE",
		"feedback": {"serviceId": "db", "faultType": "disk", "actor": "ann", "steps": [{"text": "Read the logs."}, {"text": "Free space."}]},
		"causes": [
			{"serviceId": "cart", "faultType": "errors", "confidence": 0.45, "tied": true,
			 "cohort": {"statement": "9 of 9 requests with zone=b failed."},
			 "errorText": "timeout\n\tat db.js\u001b[2J", "nextSteps": ["Read the logs.", "Roll back."],
			 "whyChain": [{"question": "Why?", "answer": "Calls fail.", "evidence": {"statement": "Calls fail."}}],
			 "evidence": [{"statement": "Errors rose.", "trace": {"traceId": "0af7"}}]},
			{"serviceId": "db", "faultType": "unknown", "confidence": 0.44, "tied": true}]}`), &i))
	return &i
}

func TestListShowsTiesAndCorrections(t *testing.T) {
	require.Equal(t, `ID  START                 DURATION  STATE              SEVERITY  VERDICT              TITLE
i1  2026-01-02T10:00:00Z  ongoing   open (historical)  warning   inconclusive (tied)  cart is failing
`, FormatIncidents([]*diagnosisv1.Incident{tiedIncident(t)}))
}

func TestListShowsEnvironment(t *testing.T) {
	list := FormatIncidents([]*diagnosisv1.Incident{{Title: "cart is failing", Environment: "staging"}})
	require.Contains(t, list, "[staging] cart is failing")
}

func TestDetailsOmitEmptySectionsAndControlCharacters(t *testing.T) {
	require.Equal(t, `cart is failing
  ID:          i1
  Start:       2026-01-02T10:00:00Z
  Duration:    ongoing
  Severity:    warning
  Cause:       cart (errors)
  Cohort:      9 of 9 requests with zone=b failed.
  Verdict:     inconclusive (tied)
  Feedback:    corrected to db (disk) by ann
  Error:       timeout at db.js\x1b[2J
  Next steps:  Read the logs.
               Free space.

Why-chain
  1.  Why?
      Calls fail.

Evidence
  -  Errors rose.
  -  Example trace: 0af7

Ranked causes
  1.  cart (errors) (tied)
  2.  db (tied)
`, FormatIncident(tiedIncident(t)))
}

func TestChangesShowActor(t *testing.T) {
	require.Contains(t, formatChanges([]*diagnosisv1.Change{{Service: "cart", Version: "2", Actor: "ci"}}), "2; reported by ci\n")
}

func TestMessagesOfAllIncidentsAreInTimeOrder(t *testing.T) {
	var list diagnosisv1.ListIncidentsResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"incidents": [
		{"id": "b", "startTime": "2026-01-02T10:01:00Z", "messages": [
			{"time": "2026-01-02T10:01:30Z", "kind": "INCIDENT_MESSAGE_KIND_OPENED", "severity": "SEVERITY_INFO", "title": "db is slow"}]},
		{"id": "a", "startTime": "2026-01-02T10:00:00Z", "messages": [
			{"time": "2026-01-02T10:00:15Z", "kind": "INCIDENT_MESSAGE_KIND_OPENED", "severity": "SEVERITY_CRITICAL", "title": "cart fails"},
			{"time": "2026-01-02T10:03:00Z", "kind": "INCIDENT_MESSAGE_KIND_RESOLVED", "severity": "SEVERITY_CRITICAL", "title": "cart fails"}]}]}`), &list))

	require.Equal(t, `Messages that would have been sent
  TIME                  INCIDENT  AFTER  KIND           SEVERITY  TITLE
  2026-01-02T10:00:15Z  a         15s    opened (page)  critical  cart fails
  2026-01-02T10:01:30Z  b         30s    opened         info      db is slow
  2026-01-02T10:03:00Z  a         3m0s   resolved       critical  cart fails
`, FormatMessages(list.GetIncidents()))
	require.Contains(t, FormatIncident(list.GetIncidents()[1]), `Messages
  2026-01-02T10:00:15Z  after 15s   opened (page), critical: cart fails
  2026-01-02T10:03:00Z  after 3m0s  resolved, critical
`)
	require.Empty(t, FormatMessages([]*diagnosisv1.Incident{tiedIncident(t)}))
}
