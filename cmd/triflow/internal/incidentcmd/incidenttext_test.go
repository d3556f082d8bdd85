package incidentcmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// passwordIncident has paged 30 s after its start.
func passwordIncident(t *testing.T) *diagnosisv1.Incident {
	t.Helper()

	i := new(diagnosisv1.Incident)
	require.NoError(t, prototext.Unmarshal([]byte(`
		id: "i1" state: INCIDENT_STATE_RESOLVED severity: SEVERITY_CRITICAL start_time {seconds: 3610} end_time {seconds: 3685}
		messages {time {seconds: 3630} kind: INCIDENT_MESSAGE_KIND_OPENED severity: SEVERITY_CRITICAL text: "CRITICAL\nError: \x1b[2J"}
		view {
			impact {title: "81% of requests failed"}
			certainty: CERTAINTY_LIKELY certainty_label: "Likely cause" candidates {title: "db denies access" error: "FATAL\n\x1b[2J"}
			step {title: "Check the password"} period {start_time {seconds: 3600} end_time {seconds: 3685}} baseline_label: "the last 10 minutes"
			path {entity: "Clients"} path {entity: "web" entity_id: "web"} path {entity: "db" entity_id: "db"}
			groups {
				label: "Origin" shown: 2
				facts {onset_time {seconds: 3600} row {entity: "db" signal: "New log line" quote: "bye\x1b[2J" before: "0" now: "12"}}
				facts {row {entity: "web\a" signal: "Failed calls" detail: "same error" before: "0 of 1,934" now: "122 of 163"}}
				facts {row {entity: "db" signal: "Connections" before: "12" now: "0"}}
			}
			groups {label: "Effects" summary: "web is slow." facts {row {entity: "web" signal: "Time" before: "29 ms" now: "9.0 s"}}}
		}`), i))

	return i
}

func TestListShowsImpactAndCause(t *testing.T) {
	i := passwordIncident(t)
	i.Environment = "staging"

	require.Equal(t, `ID  START                 DURATION  STATE                  SEVERITY  IMPACT                            CAUSE
i1  1970-01-01T01:00:00Z  1m25s     resolved (historical)  critical  [staging] 81% of requests failed  Likely cause: db denies access
`, FormatIncidents([]*diagnosisv1.Incident{i}))
}

func TestAlertListWordsTheCauseAsTheIncidentListDoes(t *testing.T) {
	text := formatAlerts([]*diagnosisv1.Alert{
		{Name: "Errors", ServiceId: "web", Diagnosis: passwordIncident(t)},
		{Name: "Disk", Reason: "The labels name no entity."},
	})

	require.Regexp(t, `Errors +firing +web +i1 +Likely cause: db denies access\n`, text)
	require.Regexp(t, `Disk +firing .* The labels name no entity.\n`, text)
}

func TestViewFoldsFactsAndEscapesControlCharacters(t *testing.T) {
	require.Equal(t, `CRITICAL  81% of requests failed

Likely cause  db denies access
              FATAL \x1b[2J
Path          web -> db
Next step     Check the password.

Now is 01:00:00 to 01:01:25 UTC. Before is the last 10 minutes.
                                                   BEFORE    NOW         SINCE
Origin        db     New log line                       0 -> 12          01:00:00
                     "bye\x1b[2J"
              web\a  Failed calls, same error  0 of 1,934 -> 122 of 163
              and 1 more: --all
Effects       web is slow. (1 folded: --all)
`, ViewFlags{}.FormatView(passwordIncident(t)))
}

func TestAllShowsFoldedFactsAndMessages(t *testing.T) {
	out := ViewFlags{All: true}.FormatIncident(passwordIncident(t))

	require.Regexp(t, `(?s)Connections +12 -> 0.*Effects +web +Time.*opened \(page\), critical\n +CRITICAL\n +Error: `, out)
	require.NotRegexp(t, "--all|\x1b", out)
}

func TestReplayListsPagesFirst(t *testing.T) {
	quiet := passwordIncident(t)
	quiet.Messages = nil
	quiet.View.Period.StartTime.Seconds -= 35
	quiet.View.Certainty = diagnosisv1.Certainty_CERTAINTY_TWO_CANDIDATES
	quiet.View.Candidates = []*diagnosisv1.Candidate{{Entity: "db"}, {Entity: "web"}}

	require.Equal(t, `1 incident would have paged you:
#  START  LASTED  PAGED  IMPACT                  CAUSE
1  01:00   1m25s   +30s  81% of requests failed  db denies access: FATAL \x1b[2J

1 incident would not have paged:
2  00:59      2m         81% of requests failed  suspects: db, web
`, NewReplay([]*diagnosisv1.Incident{quiet, passwordIncident(t)}).Format())
}

func TestChangesShowActor(t *testing.T) {
	require.Contains(t, formatChanges([]*diagnosisv1.Change{{Service: "cart", Version: "2", Actor: "ci"}}), "2; reported by ci\n")
}
