package event

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// openedWith returns the opening of a critical incident that has a view in the text format.
func openedWith(t *testing.T, view string) Message {
	in := &diagnosisv1.Incident{Severity: diagnosisv1.Severity_SEVERITY_CRITICAL, View: new(diagnosisv1.IncidentView)}
	require.NoError(t, prototext.Unmarshal([]byte(view), in.GetView()))

	return Message{Event: Event{Type: Opened, Incident: Summarize(in)}}
}

const failingView = `impact {title: "All requests fail" figures {before: "0 of 90" now: "29 of 29"} total: "101 of 124 requests failed"}
	period {start_time {seconds: 3600}} `

func TestPageRendersTheView(t *testing.T) {
	const impact = "CRITICAL · All requests fail\n29 of 29 since 01:00:00 UTC · before: 0 of 90\n"

	for _, test := range []struct{ name, view, want string }{
		{
			name: "an error replaces the fact",
			view: `certainty_label: "Likely cause" cohort: "Only customer.id=7." step {title: "Check the password"}
				candidates {title: "db denies access" error: "FATAL:\nNext step: forged" frame: "login (db.js:8)" fact {text: "unused"}}`,
			want: "Likely cause: db denies access\nError: FATAL: Next step: forged\nCode: login (db.js:8)\nAffected: Only customer.id=7.\n" +
				"Next step: Check the password",
		},
		{
			name: "suspects",
			view: `certainty_label: "Suspects" origin: "Calls from cart to db are slow"
				candidates {title: "db is slow" fact {row {entity: "db" signal: "Time of calls" before: "1 ms" now: "2 s"}}}
				candidates {title: "Version 2 of cart" fault_type: "bad_deploy" change_time {seconds: 3590} error: "timeout"}`,
			want: "Origin: Calls from cart to db are slow\nSuspect A: db is slow\nFact: db: Time of calls 1 ms → 2 s\n" +
				"Suspect B: Version 2 of cart (deployed at 00:59:50)\nError: timeout",
		},
		{name: "no cause", view: `certainty_label: "Cause unknown"`, want: "Cause unknown"},
	} {
		require.Equal(t, impact+test.want, openedWith(t, failingView+test.view).String(), test.name)
	}
}

func TestPageWithoutAPlanHasTheReasonAndTheCommand(t *testing.T) {
	const command = "kubectl -n shop delete limitrange small"

	m := openedWith(t, failingView+`step {title: "Delete LimitRange small" command: "`+command+`"}`)
	m.Incident.Refusal = "no right to delete limitranges"

	require.Contains(t, m.String(), "\nNext step: Delete LimitRange small\nNo plan: no right to delete limitranges")
	require.Equal(t, command, m.Page().Command)
	require.NotContains(t, m.ClosedPage().String(), "No plan")
	require.Empty(t, m.ClosedPage().Command)

	m.Incident.Fix = Plan{ID: "p1", Title: "Delete LimitRange small", State: "planned"}
	require.Empty(t, m.Page().Command)

	long := openedWith(t, failingView+`step {title: "Restore it" command: "`+strings.Repeat("x", maxCommandBytes+1)+`"}`)
	require.Empty(t, long.Page().Command)
}

func TestHeadlineHasTheNamespaceOfTheRequests(t *testing.T) {
	m := Message{Event: Event{Type: Opened, Incident: Summarize(&diagnosisv1.Incident{Impact: &diagnosisv1.Impact{Namespace: "shop"}})}}
	m.Incident.Namespace = "kube-system"

	require.Contains(t, m.Page().Headline(), "namespace shop")
}

func TestSlowdownIsCountedWithoutRepeatingItsTitle(t *testing.T) {
	m := openedWith(t, `period {start_time {seconds: 3600}} impact {
		title: "Requests take 2 s instead of 9 ms" tone: TONE_SLOW figures {before: "9 ms" now: "2 s"} figures {before: "0 of 90" now: "8 of 9"}
	}`)

	require.Equal(t, "8 of 9 slow since 01:00:00 UTC · before: 0 of 90", m.Page().Figures())
}

func TestLongErrorIsCutAtItsEndBeforeOtherText(t *testing.T) {
	m := openedWith(t, failingView+`certainty_label: "Likely cause" step {title: "Check whether the password changed"}
		candidates {title: "db denies access" frame: "login (db.js:8)" error: "FATAL: `+strings.Repeat("word ", 80)+`"}`)

	require.Regexp(t, `db denies access\nError: FATAL:( word)+…\nNext step: Check whether the password changed$`, m.String())
}

func TestPageHasAtMost70Words(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))

	text := func() string {
		var b strings.Builder
		for range random.IntN(1 << random.IntN(8)) {
			b.WriteString([]string{"a ", "b\n", "kubectl\t", "é\u00a0", "--flag=1  ", "· "}[random.IntN(6)])
		}

		return b.String()
	}

	for range 500 {
		view := View{Title: text(), Now: text(), Before: text(), Onset: time.Unix(1, 0), Origin: text(), Certainty: "Cause unknown", Cohort: text(), Step: text()}
		for range random.IntN(4) {
			view.Candidates = append(view.Candidates, Candidate{Label: "Suspect A", Title: text(), Error: text(), Frame: text(), Fact: text()})
		}

		m := Message{Tenant: text(), Cluster: text(), Event: Event{Type: Opened, Delay: Delay{DelaySeconds: random.Int64N(3), DeliveryDelaySeconds: random.Int64N(2)}, Incident: Incident{
			Severity: "critical", Environment: text(), Team: text(), ReopenReason: text(), UndoneRevert: text(), View: view,
			Fix: Plan{ID: text(), Title: text(), State: []string{"", "planned"}[random.IntN(2)]},
		}}}

		require.LessOrEqual(t, len(strings.Fields(m.String()))+linkWords, 70, m.String())

		for _, line := range m.Page().Lines {
			if line.Kind == Error {
				isQuoted := func(c Candidate) bool {
					return strings.HasPrefix(singleLine(c.Error), strings.TrimSuffix(line.Text, cutMark))
				}
				require.True(t, slices.ContainsFunc(view.Candidates, isQuoted))
			}
		}
	}
}

func TestResolutionHasTheDurationAndTheTotal(t *testing.T) {
	m := openedWith(t, failingView+`certainty_label: "Likely cause" candidates {title: "db denies access"}`)
	m.Type = Resolved
	m.Incident.EndTime = time.Unix(3685, 0)

	require.Equal(t, "Resolved: All requests fail · It lasted 1m25s, and 101 of 124 requests failed · Likely cause: db denies access", m.String())
	require.Equal(t, "Resolved: All requests fail · Likely cause: db denies access", m.Summary())

	m.Incident.View.Ending = "the rollback of db to 17"
	require.Contains(t, m.String(), " · Ended after: the rollback of db to 17")
}

func TestViewIsMasked(t *testing.T) {
	m := openedWith(t, `candidates {title: "db" error: "login failed with password=opensesame"}`)

	require.NotContains(t, Message{Event: m.Masked()}.String(), "opensesame")
	require.Contains(t, m.String(), "opensesame", "the original is unchanged")
}
