package notify

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/testing/pagerdutytest"
	"github.com/triflow/triflow/internal/testing/slacktest"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// withPagers runs a test with a Slack channel that has a selector, and with PagerDuty.
func withPagers(t *testing.T, selector string, test func(*testing.T, *fixture, *slacktest.Server, *pagerdutytest.Server)) {
	cfg := Config{
		SlackChannel: []string{slacktest.Channel + selector}, SlackToken: slacktest.Token, SlackAPI: "http://slack" + slacktest.APIPath,
		PagerDuty: []string{pagerdutytest.Email}, PagerDutyToken: pagerdutytest.Token, PagerDutyAPI: "http://pagerduty",
	}

	withNotifier(t, cfg, func(t *testing.T, f *fixture) {
		slack, pagerDuty := slacktest.New(time.Now), pagerdutytest.New(time.Now)

		synctest.Wait()

		f.services = map[string]http.Handler{"slack": slack, "pagerduty": pagerDuty}

		test(t, f, slack, pagerDuty)
	})
}

// newAlert returns an alert that starts now. Its fingerprint is its ID, and its group has the key "group".
func newAlert(id string) *diagnosisv1.Alert {
	return &diagnosisv1.Alert{
		Id: id, Fingerprint: id, Name: "Errors", StartTime: timestamppb.Now(), FocusTime: timestamppb.Now(),
		Groups: []*diagnosisv1.AlertGroup{{Receiver: "triflow", KeyHash: "other"}, {Receiver: "triflow-pagerduty", Key: "group", KeyHash: "hash"}},
	}
}

// analyze stores an alert whose only fact has an error, or is not notable if that is empty. It then lets a round pass.
func (f *fixture) analyze(a *diagnosisv1.Alert, errorText string) {
	fact := &diagnosisv1.Fact{Notable: errorText != "", Row: &diagnosisv1.FactRow{Entity: "cart", Signal: "Failed calls", Now: "9 of 10", Quote: errorText}}

	a = proto.CloneOf(a)
	a.AnalysisTime = timestamppb.Now()
	a.ReportId = "report"
	a.Difference = &diagnosisv1.Difference{Facts: []*diagnosisv1.Fact{fact}}
	a.Report = &diagnosisv1.Incident{Title: "Requests fail", StartTime: a.GetStartTime(), Difference: a.GetDifference()}

	f.mu.Lock()
	f.alerts = slices.DeleteFunc(f.alerts, func(old *diagnosisv1.Alert) bool { return old.GetId() == a.GetId() })
	f.alerts = slices.Insert(f.alerts, 0, a)
	f.mu.Unlock()

	pass(replyInterval)
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func pageFor(fingerprints ...string) slacktest.Message {
	m := slacktest.Message{BotID: slacktest.WebhookBotID}
	for _, fingerprint := range fingerprints {
		m.Text += fmt.Sprintf("<https://triflow.example/alerts?tenant=a&amp;fingerprint=%s|Facts> ", fingerprint)
	}

	return m
}

func TestPageGetsOneReplyThatIsEdited(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		earlier := slack.Add(pageFor("a"))

		pass(time.Minute)

		a, b := newAlert("a"), newAlert("b")
		f.analyze(a, "")

		// The page arrives after the webhook, and after a user has shared its link.
		shared := slack.Add(slacktest.Message{User: "U1", Text: pageFor("a").Text})
		page := slack.Add(pageFor("a", "b"))
		pagerDuty.Trigger("hash", "Errors")
		pass(time.Minute)
		require.Empty(t, slack.Replies(page), "no fact is notable")

		f.analyze(a, "no <!channel> route")
		f.analyze(b, "another alert of the group")
		f.restart()
		pass(time.Minute)

		require.Len(t, slack.Replies(page), 1)
		require.Contains(t, slack.Replies(page)[0].Text, `cart: Failed calls 9 of 10, "no &lt;!channel&gt; route"`)
		require.Contains(t, pagerDuty.Incidents()[0].Notes[0].Content, "no ‹!channel› route")

		f.analyze(a, "settled error")
		f.analyze(b, "another alert of the group")
		pass(2 * time.Hour)

		replies, notes := slack.Replies(page), pagerDuty.Incidents()[0].Notes
		require.Len(t, replies, 1)
		require.Len(t, notes, 1)
		require.Contains(t, replies[0].Text, "settled error")
		require.Contains(t, notes[0].Content, "settled error")
		require.Equal(t, []int{1, 1}, []int{replies[0].Edits, notes[0].Edits})

		require.Len(t, slack.Messages(), 3)
		require.Empty(t, slices.Concat(slack.Replies(earlier), slack.Replies(shared)))
	})
}

func TestSilencedFiringDoesNotReplyToALaterPage(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		first := newAlert("a")
		f.analyze(first, "first error")
		pass(10 * time.Minute)

		second := newAlert("a")
		second.Id = "second"
		first.EndTime = second.GetStartTime()
		first.Expired = true
		f.analyze(first, "first error")

		page := slack.Add(pageFor("a"))
		pagerDuty.Trigger("hash", "Errors")
		pass(5 * time.Minute)
		f.analyze(second, "second error")

		require.Contains(t, slack.Replies(page)[0].Text, "second error")
		require.Contains(t, pagerDuty.Incidents()[0].Notes[0].Content, "second error")
	})
}

func TestRefusedNoteDelaysNoOtherAndIsRepeated(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, _ *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		refused := pagerDuty.Trigger("hash", "Errors")
		pagerDuty.Trigger("second", "Errors")

		pagerDuty.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method == http.MethodPost && strings.Contains(r.URL.Path, refused) {
				w.WriteHeader(http.StatusBadRequest)
			} else {
				next.ServeHTTP(w, r)
			}
		})

		second := newAlert("b")
		second.Groups[1].KeyHash = "second"

		f.analyze(second, "")
		f.analyze(newAlert("a"), "first error")

		f.mu.Lock()
		f.alerts[1] = proto.CloneOf(f.alerts[0])
		f.alerts[1].Id = second.GetId()
		f.alerts[1].Groups = second.GetGroups()
		f.mu.Unlock()

		pass(time.Minute)
		require.Len(t, pagerDuty.Incidents()[1].Notes, 1)
		require.EqualValues(t, 1, f.list(tenant.Default)[1].GetPending())
		require.Equal(t, "HTTP 400 Bad Request", f.list(tenant.Default)[1].GetError())

		pagerDuty.Intercept(nil)
		pass(2 * time.Minute)
		require.Len(t, pagerDuty.Incidents()[0].Notes, 1)
	})
}

func TestPageIsFoundInABusyChannel(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		a := newAlert("a")

		for range 1500 {
			slack.Add(slacktest.Message{User: "U1", Text: "hello"})
		}

		page := slack.Add(pageFor("a"))
		f.analyze(a, "disk is full")
		require.Len(t, slack.Replies(page), 1)
	})
}

func TestGroupWithoutIncidentIsShown(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		f.analyze(newAlert("a"), "")
		require.Empty(t, f.list(tenant.Default)[1].GetUnmatchedGroups(), "the page may wait for group_wait")

		pass(2 * time.Hour)

		groups := f.list(tenant.Default)[1].GetUnmatchedGroups()
		require.Len(t, groups, 1)
		require.Equal(t, "group", groups[0].GetKey())
		require.Empty(t, pagerDuty.Incidents())
		require.Less(t, slack.Calls("conversations.history"), 60)

		pagerDuty.Trigger("hash", "Errors")
		f.analyze(newAlert("b"), "")
		require.Empty(t, f.list(tenant.Default)[1].GetUnmatchedGroups())
	})
}

func TestIncidentIsOneMessageWithAThread(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		// The response to each post is lost.
		slack.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if slacktest.Method(r) != "chat.postMessage" {
				next.ServeHTTP(w, r)
				return
			}

			next.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusBadGateway)
		})

		s := f.newScenario("cart")
		s.open(warning, time.Minute)
		f.restart()
		s.open(critical, time.Minute)
		require.Contains(t, slack.Messages()[0].Text, "CRITICAL")

		s.resolve()
		pass(time.Minute)

		messages := slack.Messages()
		require.Len(t, messages, 1)
		require.Contains(t, messages[0].Text, "RESOLVED")

		replies := slack.Replies(messages[0].Timestamp)
		require.Len(t, replies, 2)
		require.Contains(t, replies[0].Text, "Now critical")
		require.Contains(t, replies[1].Text, "Resolved")
		require.Equal(t, []bool{true, false}, []bool{replies[0].Broadcast, replies[1].Broadcast})

		require.Empty(t, pagerDuty.Incidents())
		require.Zero(t, f.list(tenant.Default)[1].GetPending())
	})
}

func TestUpdateOfADeletedMessageGoesToTheChannel(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		s := f.newScenario("cart")
		s.open(warning, time.Minute)
		slack.Delete(slack.Messages()[0].Timestamp)
		s.open(critical, time.Minute)

		require.Len(t, slack.Messages(), 1)
		require.Contains(t, slack.Messages()[0].Text, "Now critical")
	})
}

func TestWebhooksGetAlertsOnlyIfTheySelectThem(t *testing.T) {
	cfg := Config{
		Webhook: URLs{"http://alerts#events=alerts", "http://incidents", "http://critical#events=alerts&min-severity=critical"},
		Slack:   URLs{"http://both#events=alerts&events=incidents"},
	}

	withNotifier(t, cfg, func(t *testing.T, f *fixture) {
		a := newAlert("a")

		f.respondWith(http.StatusServiceUnavailable)
		f.analyze(a, "disk is full")
		f.expect("alerts", "alert.diagnosed")
		f.expect("both", "All facts")
		require.EqualValues(t, 1, f.list(tenant.Default)[1].GetPending())
		require.Equal(t, "events=alerts&min-severity=warning", f.list(tenant.Default)[1].GetSelector())

		f.respondWith(http.StatusOK)
		pass(3 * time.Minute)
		f.expect("alerts", `"type":"alert.diagnosed".*"fingerprint":"a".*disk is full.*/alerts\?fingerprint=a`)
		f.expect("both", "disk is full")

		f.restart()
		f.analyze(a, "settled error")
		f.observe(tenant.Default, 1)
		pass(time.Minute)

		f.expect("alerts")
		f.expect("critical")
		f.expect("incidents", "incident.opened")
		f.expect("both", "Open incident")
	})
}

func TestLaterAlertOfAGroupGetsFactsInTheThreadOfTheFirst(t *testing.T) {
	for name, notify := range map[string]func(slack *slacktest.Server, page string){
		"update_message": func(slack *slacktest.Server, page string) { slack.Edit(page, pageFor("b", "c").Text) },
		"post_updates_to_thread": func(slack *slacktest.Server, page string) {
			update := pageFor("b", "c")
			update.Thread = page
			slack.Add(update)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
				first := newAlert("a")
				page := slack.Add(pageFor("a"))
				f.analyze(first, "first error")
				pass(5 * time.Hour)

				second, third := newAlert("b"), newAlert("c")
				f.analyze(second, "second error")
				pass(5 * time.Minute) // group_interval

				notify(slack, page)
				pass(time.Minute)
				require.NotContains(t, slack.Replies(page)[len(slack.Replies(page))-1].Text, "Late")

				f.analyze(third, "another alert of the same notification")
				f.restart()
				f.analyze(second, "settled error")

				facts := slices.DeleteFunc(slack.Replies(page), func(m slacktest.Message) bool { return m.BotID != slacktest.BotID })
				require.Len(t, facts, 2)
				require.Contains(t, facts[0].Text, "first error")
				require.Contains(t, facts[1].Text, "settled error")
			})
		})
	}
}
