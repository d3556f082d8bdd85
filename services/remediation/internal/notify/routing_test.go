package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestNewTeamNeitherRepeatsNorEndsAPage(t *testing.T) {
	cfg := Config{Slack: URLs{"*=http://a#team=a", "*=http://b#team=b", "*=http://c#team=c", "*=http://all"}}

	withNotifier(t, cfg, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.incident.Team = "a"
		s.open(critical, planWait)

		f.restart()

		s.incident.Team = "b"
		s.open(critical, planWait)
		f.expect("a", "CRITICAL.*team a")
		f.expect("all", "CRITICAL.*team a")
		f.expect("b", "CRITICAL.*team b")

		s.resolve()
		f.expect("c")

		for _, host := range []string{"a", "b", "all"} {
			f.expect(host, "Resolved")
		}
	})
}

func TestTeamOfAnotherFaultIsPaged(t *testing.T) {
	cfg := Config{Slack: URLs{"*=http://a#team=a", "*=http://b#team=b", "*=http://c#team=c", "*=http://all"}}

	withNotifier(t, cfg, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.incident.Team = "a"
		s.incident.OtherTeams = []string{"b"}
		s.open(critical, planWait)

		// The alert of a third fault fires after the page.
		s.incident.OtherTeams = []string{"b", "c"}
		s.open(critical, planWait)

		for _, host := range []string{"a", "b", "all"} {
			f.expect(host, "CRITICAL.*team a, team b")
		}

		f.expect("c", "CRITICAL.*team c")
	})
}

func TestImportantHarmPagesAfterARuleHasLoweredTheIncident(t *testing.T) {
	for importance, lowered := range map[string]diagnosisv1.Severity{"low": info, "medium": warning} {
		withNotifier(t, Config{Slack: URLs{"*=http://all"}}, func(_ *testing.T, f *fixture) {
			s := f.newScenario("cart")
			s.open(critical, planWait)

			s.incident.Importance = importance
			s.open(lowered, planWait)
			f.expect("all", "CRITICAL")
			f.restart()

			s.incident.Importance = ""
			s.open(critical, planWait)
			s.open(critical, planWait)
			f.expect("all", "CRITICAL")
		})
	}
}

func TestWebhookIsToldOnceThatARuleHasLoweredTheIncident(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook", "*=http://other#team=other"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(critical, planWait)

		s.incident.Importance = "medium"
		s.open(warning, planWait)
		f.restart()
		s.open(warning, planWait)

		f.expect("hook", "incident.opened", `"incident.lowered".*"severity":"warning".*"summary":"Now warning`)
		f.expect("other")
	})
}

func TestOnlyTheAlertsOfLaterTeamsAreReassigned(t *testing.T) {
	withNotifier(t, Config{Alertmanager: URLs{"*=http://all"}}, func(t *testing.T, f *fixture) {
		reassigned := func() map[string]bool {
			byTeam := map[string]bool{}

			state, _ := f.allOutboxes()[tenant.Default].state()
			for _, a := range state.Alerts {
				if a.EndTime.IsZero() {
					byTeam[a.Labels.Team] = a.Labels.Reassigned
				}
			}
			return byTeam
		}

		s := f.newScenario("cart")
		for _, team := range []string{"b", "a", "b"} {
			s.incident.Team = team
			s.open(warning, time.Second)
		}

		s.open(critical, time.Second)
		require.Equal(t, map[string]bool{"a": true, "b": false}, reassigned())

		s.resolve()
		s.incident.Team = "a"
		s.open(critical, time.Second)
		require.Equal(t, map[string]bool{"a": false}, reassigned(), "a reopened incident pages anew")
	})
}

func TestOnlyLowImportanceEndsAnAlert(t *testing.T) {
	withNotifier(t, Config{Alertmanager: URLs{"*=http://a#team=a&importance=high", "*=http://b#team=b"}}, func(t *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.incident.Team = "a"
		s.incident.Importance = "high"
		s.open(critical, time.Second)

		s.incident.Team = "b"
		s.open(critical, time.Second)

		const labels = `"importance":"high".*"severity":"critical","team":`
		for _, body := range append(f.expect("a", labels+`"a"`, labels+`"a"`), f.expect("b", `"reassigned":"true".*"severity":"critical","team":"b"`)...) {
			require.Equal(t, 1, strings.Count(body, "alertname"))
		}

		state, _ := f.allOutboxes()[tenant.Default].state()
		require.Len(t, state.Alerts, 2)

		for _, a := range state.Alerts {
			require.Zero(t, a.EndTime)
		}

		s.incident.Importance = "low"
		s.open(info, time.Second)
		f.expect("a", labels)
		f.expect("b", `"severity":"critical","team":"b"`)

		state, _ = f.allOutboxes()[tenant.Default].state()
		for _, a := range state.Alerts {
			require.Equal(t, a.Labels.Severity == "info", a.EndTime.IsZero())
		}
	})
}

func TestPageIsUnroutedUntilItHarmsASelectedRoute(t *testing.T) {
	withNotifier(t, Config{Slack: URLs{"*=http://a#route=/checkout*&service=web&environment=prod&team="}}, func(t *testing.T, f *fixture) {
		unrouted := func() []string {
			resp, err := f.ListReceivers(t.Context(), nil)
			require.NoError(t, err)
			return resp.GetUnroutedIncidentIds()
		}

		s := f.newScenario("cart")
		s.open(info, planWait)
		require.Empty(t, unrouted())

		s.incident.HarmedOperations = []*diagnosisv1.HarmedOperation{
			{ServiceId: "web,environment=prod", Operation: "GET /cart", Severity: warning},
			{ServiceId: "web,environment=prod", Operation: "POST /checkout", Severity: info},
		}
		s.open(warning, planWait)
		f.expect("a")
		require.Equal(t, []string{"cart"}, unrouted())

		s.incident.HarmedOperations[1].Severity = warning
		s.open(warning, planWait)
		f.expect("a", "WARNING")
		require.Empty(t, unrouted())
	})
}
