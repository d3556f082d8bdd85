package notify

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/testing/pagerdutytest"
	"github.com/triflow/triflow/internal/testing/slacktest"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// slackRefusal answers with an error code of Slack's API.
func slackRefusal(code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"ok": false, "error": "`+code+`"}`)
	}
}

// failIf passes the requests that match to a handler.
func failIf(slack *slacktest.Server, matches func(*http.Request) bool, fail http.HandlerFunc) {
	slack.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if matches(r) {
			fail(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

func TestOnlyAFailureToPostHoldsASlackPage(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"missing scope": slackRefusal("missing_scope"),
		"rate limit":    func(w http.ResponseWriter, _ *http.Request) { slacktest.RateLimit(w, time.Minute) },
		"no response":   func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"not JSON":      func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") },
	} {
		t.Run(name, func(t *testing.T) {
			withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
				failIf(slack, func(r *http.Request) bool { return slacktest.Method(r) != "chat.postMessage" }, fail)

				// After the restart, the channel may already have the page, so it is read.
				s := f.newScenario("cart")
				s.open(warning, 0)
				f.restart()
				pass(planWait + 2*time.Second)
				require.Len(t, slack.Messages(), 1)

				s.open(critical, 0)
				require.Len(t, slack.Replies(slack.Messages()[0].Timestamp), 1)

				require.NoError(t, f.Observe(t.Context(), []*diagnosisv1.Incident{opened("db"), s.incident}, nil))
				pass(planWait)
				require.Len(t, slack.Messages(), 2)

				tested, err := f.TestReceivers(t.Context(), nil)
				require.NoError(t, err)
				require.Contains(t, tested.GetReceivers()[0].GetError(), "the test was posted, but the channel cannot be read")
			})
		})
	}
}

func TestUnusualMessagesOfOtherAppsPreventNeitherPagesNorReplies(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		a := newAlert("a")

		slack.Add(slacktest.Message{BotID: "B1", Attachments: json.RawMessage(`[{"id": "text", "color": 16711680}]`)})
		slack.Add(slacktest.Message{BotID: "B1", Blocks: json.RawMessage(`[{"type": "actions", "block_id": 7, "elements": [{"type": "new"}]}]`)})

		page := slack.Add(slacktest.Message{BotID: "B1", Attachments: json.RawMessage(`[{"id": "text", "title_link": "https:\/\/t.example\/alerts?fingerprint=a"}]`)})

		f.newScenario("cart").open(warning, planWait)
		require.Len(t, slack.Messages(), 4)
		require.Contains(t, slack.Messages()[3].Text, "WARNING")

		f.analyze(a, "disk is full")
		require.Len(t, slack.Replies(page), 1)
	})
}

func TestUpdateOfALockedThreadGoesToTheChannel(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		failIf(slack, func(r *http.Request) bool { return r.FormValue("thread_ts") != "" }, slackRefusal("restricted_action_thread_locked"))

		s := f.newScenario("cart")
		s.open(warning, planWait)
		s.open(critical, 0)

		require.Len(t, slack.Messages(), 2)
		require.Contains(t, slack.Messages()[1].Text, "Now critical")
	})
}

func TestPageWithRejectedBlocksIsPostedAsText(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		failIf(slack, func(r *http.Request) bool { return r.FormValue("blocks") != "" }, slackRefusal("invalid_blocks"))

		f.newScenario("cart").open(warning, planWait)
		require.Len(t, slack.Messages(), 1)
		require.Contains(t, slack.Messages()[0].Text, "WARNING")
	})

	withNotifier(t, Config{Slack: URLs{"http://slack"}}, func(t *testing.T, f *fixture) {
		hook := f.serve("slack", `"blocks"`, http.StatusBadRequest)

		f.newScenario("cart").open(warning, planWait)
		require.Len(t, hook.take(), 1)
	})
}

// selectiveHook answers with a status if a body has a text, and accepts other requests.
type selectiveHook struct {
	mu       sync.Mutex // guards the fields below
	refused  string
	code     int
	accepted []string
}

func (f *fixture) serve(host, refused string, code int) *selectiveHook {
	hook := &selectiveHook{refused: refused, code: code}

	synctest.Wait()

	f.services = map[string]http.Handler{host: hook}

	return hook
}

func (h *selectiveHook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)

	h.mu.Lock()
	defer h.mu.Unlock()

	if h.code != http.StatusOK && strings.Contains(string(body), h.refused) {
		w.WriteHeader(h.code)
	} else {
		h.accepted = append(h.accepted, string(body))
	}
}

func (h *selectiveHook) repair() {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.code = http.StatusOK
}

// take returns the bodies that were accepted since the last call.
func (h *selectiveHook) take() (bodies []string) {
	synctest.Wait()

	h.mu.Lock()
	defer h.mu.Unlock()

	bodies, h.accepted = h.accepted, nil

	return bodies
}

func TestEventThatAWebhookFailsOnHoldsOnlyItsIncident(t *testing.T) {
	for _, code := range []int{http.StatusInternalServerError, http.StatusNotFound} {
		withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
			hook := f.serve("hook", "incident.escalated", code)

			s := f.newScenario("cart")
			s.open(warning, 0)
			s.open(critical, 10*time.Minute)
			s.resolve()
			require.Len(t, hook.take(), 1)

			f.observe(tenant.Default, 1)
			f.observe("acme", 1)
			require.Regexp(t, `^[^\n]*opened.*"i1".*\n.*opened.*"i1".*acme[^\n]*$`, strings.Join(hook.take(), "\n"))

			state := f.list(tenant.Default)[0]
			require.EqualValues(t, 2, state.GetPending())
			require.Equal(t, []string{"cart"}, state.GetUndeliveredIncidentIds())

			hook.repair()
			pass(2 * maxBackoff)
			require.Regexp(t, `^[^\n]*incident.escalated.*\n.*incident.resolved[^\n]*$`, strings.Join(hook.take(), "\n"))
			require.Zero(t, f.list(tenant.Default)[0].GetPending())
		})
	}
}

func TestPageDoesNotExpireWhileItsIncidentIsOpen(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusUnauthorized)
		f.observe(tenant.Default, 1)
		f.expect("hook", "opened")

		f.stop()
		pass(2 * relay.MaxAge)
		f.respondWith(http.StatusOK)
		f.restart()
		f.expect("hook", `opened.*Late: Delivery took 48h0m0s\.`)
	})
}

func TestUnreadableIncidentDoesNotHoldOtherPages(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook"}}, func(t *testing.T, f *fixture) {
		f.observe(tenant.Default, 1)
		f.getErr = status.Error(codes.DataLoss, "")

		require.ErrorIs(t, f.Observe(t.Context(), []*diagnosisv1.Incident{opened("i2")}, nil), f.getErr)
		f.expect("hook", "opened.*i1", "opened.*i2")
	})
}

func TestReceiverThatLacksTheOpeningIsPagedWhenTheIncidentSpreads(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusBadRequest)

		s := f.newScenario("cart")
		s.open(warning, 0)
		f.expect("hook", "opened")
		f.respondWith(http.StatusOK)

		s.incident.Messages = append(s.incident.Messages, &diagnosisv1.IncidentMessage{Sequence: 2, Kind: dispatch.Spread, Severity: warning})
		require.NoError(t, f.Observe(t.Context(), []*diagnosisv1.Incident{s.incident}, nil))
		f.expect("hook", "opened")
	})
}

func TestFailureToStoreAPageIsReported(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook"}}, func(t *testing.T, f *fixture) {
		// JSON cannot represent the year of this start.
		unstorable := opened("i1")
		unstorable.StartTime = &timestamppb.Timestamp{Seconds: 1e12}

		require.Error(t, f.Observe(t.Context(), []*diagnosisv1.Incident{unstorable}, nil))
		require.NoError(t, f.ObservePlans(t.Context(), nil))
		pass(maxBlockedTime)
		require.Equal(t, []string{tenant.Default}, f.Tenants())
		f.expect("hook", "triflow.failing.*TriflowNotificationsBlocked")

		f.observe(tenant.Default, 1)
		pass(checkInterval)
		f.expect("hook", "incident.opened", "triflow.recovered")
	})
}

func TestPageSaysHowLongRemediationWasDown(t *testing.T) {
	cfg := Config{Webhook: URLs{"http://hook"}, Slack: URLs{"http://slack"}, Alertmanager: URLs{"http://am"}}

	withNotifier(t, cfg, func(t *testing.T, f *fixture) {
		// Diagnosis stores a page that is 2 minutes late, and 9 minutes later an update.
		s := f.newScenario("cart")
		s.incident.Severity = warning
		dispatch.Send(s.incident, time.Now(), false)
		s.incident.Messages[0].CreateTime = timestamppb.Now()
		s.incident.Messages[0].Delay = durationpb.New(2 * time.Minute)

		pass(9 * time.Minute)
		s.setCause("db")
		dispatch.Send(s.incident, time.Now(), true)
		dispatch.Last(s.incident).CreateTime = timestamppb.Now()
		require.Len(t, s.incident.GetMessages(), 2)

		pass(time.Minute)
		s.observe(planWait)

		const late = `Late: Triflow was 2m0s behind its telemetry\. Delivery took 10m`

		body := f.expect("hook", `"delaySeconds":720,"deliveryDelaySeconds":600.*`+late+"0s")[0]
		require.NotContains(t, body, "createTime")
		f.expect("slack", late+"3s")
		f.expect("am", `"description":"[^"]*`+late+`0s.*"summary":"[^"]*`+late+"0s")

		// A repetition of the alert states the same delay, also after a restart.
		pass(30 * time.Second)
		f.restart()
		s.observe(0)
		f.expect("am", late+"0s")
	})
}

func TestMessagesSayHowLongTheirReceiverWasUnreachable(t *testing.T) {
	cfg := Config{Webhook: URLs{"http://hook"}, Slack: URLs{"http://slack"}, Alertmanager: URLs{"http://am"}}

	withNotifier(t, cfg, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusServiceUnavailable) // with a Retry-After of 2 minutes

		s := f.newScenario("cart")
		s.open(warning, planWait)

		for _, host := range []string{"hook", "slack", "am"} {
			require.NotContains(t, f.expect(host, "cart")[0], "Late")
		}

		f.respondWith(http.StatusOK)
		pass(2 * time.Minute)
		f.expect("hook", `"delaySeconds":120.*Late: Delivery took 2m0s\.`)
		f.expect("slack", `Late: Delivery took 2m3s\.`)
		f.expect("am", `"late":"Delivery took 2m0s\."`)

		s.open(critical, 0)
		require.NotContains(t, f.expect("slack", "Now critical")[0], "Late")
	})
}

func TestPunctualAlertIsNotLateWhenItIsRepeated(t *testing.T) {
	withNotifier(t, Config{Alertmanager: URLs{"http://am"}}, func(t *testing.T, f *fixture) {
		f.observe(tenant.Default, 1)
		pass(2 * resendInterval)
		f.restart()
		f.observe(tenant.Default, 1)

		require.NotContains(t, strings.Join(f.expect("am", "i1", "i1", "i1", "i1"), ""), "Late")
	})
}

func TestEditKeepsTheDelayOfASlackPage(t *testing.T) {
	withPagers(t, "", func(t *testing.T, f *fixture, slack *slacktest.Server, _ *pagerdutytest.Server) {
		s := f.newScenario("cart")
		s.open(warning, 0)

		f.stop()
		pass(5 * time.Minute)
		f.restart()
		pass(planWait)
		s.open(critical, 0)

		require.Equal(t, 1, slack.Messages()[0].Edits)
		require.Contains(t, slack.Messages()[0].Text, "Late: Delivery took 5m0s.")
	})
}

func TestLateFactsOfAnAlertSaySo(t *testing.T) {
	withPagers(t, "#events=alerts", func(t *testing.T, f *fixture, slack *slacktest.Server, pagerDuty *pagerdutytest.Server) {
		a := newAlert("a")
		page := slack.Add(pageFor("a"))
		pagerDuty.Trigger("hash", "Errors")

		f.stop()
		f.analyze(a, "disk is full")
		pass(5 * time.Minute)
		f.restart()
		pass(replyInterval)

		require.Contains(t, slack.Replies(page)[0].Text, "Late: Delivery took 5m")
		require.Contains(t, pagerDuty.Incidents()[0].Notes[0].Content, "Late: Delivery took 5m")
	})
}

func TestLateConditionSaysSo(t *testing.T) {
	full := event.Condition{Name: "TriflowFull", Severity: "critical", Summary: "The disk is full"}

	withNotifier(t, Config{Alertmanager: URLs{"http://am"}}, func(t *testing.T, f *fixture) {
		hook := f.serve("am", "", http.StatusBadGateway)

		f.setConditions(5*time.Minute, full)
		hook.repair()
		pass(checkInterval + resendInterval)

		bodies := hook.take()
		require.Len(t, bodies, 2)

		for _, body := range bodies {
			require.Contains(t, body, "The disk is full · Late: Delivery took 5m0s.")
		}
	})
}
