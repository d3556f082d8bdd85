package system

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/testing/pagerdutytest"
	"github.com/triflow/triflow/internal/testing/slacktest"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/tenant"
)

const (
	// tutorialURL is the address of Triflow in the templates of the tutorial.
	tutorialURL = "https://triflow.example.com"
	// decidingFact describes the fault in sendRequests.
	decidingFact = "api: Failed requests (GET /orders) 0 of"
	// alertSettleTime is the time after the start of an alert at which its analysis settles.
	alertSettleTime = 3 * time.Minute
)

// TestIntegrationRepliesToAlerts runs the Alertmanager configuration of docs/tutorials/alert-facts.md.
// Alertmanager repeats its webhooks to Triflow every second throughout the test.
func TestIntegrationRepliesToAlerts(t *testing.T) {
	t.Parallel()

	d := startPagingDeployment(t)

	// The fault began four minutes ago. Its last minute arrives after the first reply.
	now := time.Now()
	faultStart, lastMinute := now.Add(-4*time.Minute), now.Add(-time.Minute)
	d.sendRequests(faultStart.Add(-4*time.Minute), lastMinute, faultStart)
	d.await("the telemetry", func() bool {
		return strings.Contains(d.client().do(http.MethodGet, "/api/v1/diff", "").text, "Failed requests")
	})

	t.Log("Both services answer the first write with 429, and get the facts on a later attempt.")

	// The following steps run while the analysis of this alert settles.
	const timeToSettle = time.Minute

	slackWrites, pagerDutyWrites := d.rateLimitFirstWrites()
	first := d.fire("Errors", time.Now().Add(timeToSettle-alertSettleTime))
	firstPage := d.awaitPage(first)
	d.awaitFacts(firstPage)
	assert.Greater(t, slackWrites.Load(), int64(1))
	assert.Greater(t, pagerDutyWrites.Load(), int64(1))

	earlyReply, earlyNote := d.reply(firstPage), d.note(firstPage)
	d.sendRequests(lastMinute, now, faultStart)

	t.Log("Alertmanager repeats the webhook.")
	d.awaitWebhooks("alertmanager_notification_requests_total")

	t.Log("A second firing has its own page. Triflow is killed after its writes, before it has the responses.")
	d.resolve(first)
	d.await("the resolution", func() bool {
		return d.incident(firstPage).Status == pagerdutytest.Resolved && d.hasMessage("RESOLVED")
	})
	d.withholdWriteResponses()

	secondPage := d.awaitPage(d.fire("Errors", time.Now()))
	d.awaitFacts(secondPage)
	d.triflow.gateway.kill()
	d.slack.Intercept(nil)
	d.pagerDuty.Intercept(nil)

	t.Log("The page is unchanged while Triflow is down, and the reply follows the restart.")

	duringOutage := d.fire("ErrorsDuringOutage", time.Now())
	outagePage := d.awaitPage(duringOutage)
	d.awaitWebhooks("alertmanager_notification_requests_failed_total")

	asFirst := strings.NewReplacer(duringOutage.name, first.name, duringOutage.link(), first.link())
	assert.Equal(t, firstPage.message.Content(), asFirst.Replace(outagePage.message.Content()))
	assert.Equal(t, d.incident(firstPage).Title, asFirst.Replace(d.incident(outagePage).Title))

	d.startTriflow()
	d.awaitFacts(outagePage)
	d.awaitEdits(secondPage) // Triflow has recognized the writes that it could not record

	t.Log("An alert ends and fires again during a silence. Alertmanager sends no resolution, and no new page.")

	silence := d.silence(duringOutage.name)
	d.resolve(duringOutage)
	d.fire(duringOutage.name, time.Now())
	d.callAlertmanager(http.MethodDelete, "/api/v2/silence/"+silence, nil)
	d.await("the expiry of the silenced firing, and the analysis of the next", func() bool {
		firings := d.firings(duringOutage)
		return len(firings) == 2 && firings[0].ReportID != "" && firings[1].Expired
	})

	t.Log("A silenced alert has no page and no reply. The reply to a later alert shows that Triflow has caught up.")
	d.silence("Silenced")

	silenced := d.fire("Silenced", time.Now())
	lastPage := d.awaitPage(d.fire("Later", time.Now()))
	d.awaitFacts(lastPage)
	assert.Empty(t, d.firings(silenced))

	t.Log("The first reply is edited when its analysis settles.")
	d.awaitEdits(firstPage)
	assert.NotEqual(t, earlyReply.Content(), d.reply(firstPage).Content())
	assert.NotEqual(t, earlyNote.Content, d.note(firstPage).Content)

	t.Log("Nothing was posted twice.")

	pages := []alertPage{firstPage, secondPage, outagePage, lastPage}
	for _, p := range pages {
		assert.Len(t, d.slack.Replies(p.message.Timestamp), 1)
		assert.Len(t, d.incident(p).Notes, 1)
	}

	assert.Len(t, d.pagerDuty.Incidents(), len(pages))
	assert.Len(t, d.slack.Messages(), len(pages)+1, "the pages and one resolution")
	assert.LessOrEqual(t, d.reply(lastPage).Edits, 1, "a repeated webhook causes no edit")
	assert.LessOrEqual(t, d.note(lastPage).Edits, 1, "a repeated webhook causes no edit")

	for _, m := range d.slack.Messages() {
		assert.Equal(t, slacktest.WebhookBotID, m.BotID, "Triflow only replies")

		if strings.Contains(m.Content(), "RESOLVED") {
			assert.Empty(t, d.slack.Replies(m.Timestamp))
		}
	}
}

// pagingDeployment is an Alertmanager that pages fakes of Slack and PagerDuty, and sends its alerts to Triflow.
type pagingDeployment struct {
	t         *testing.T
	slack     *slacktest.Server
	pagerDuty *pagerdutytest.Server

	alertmanager    *process
	alertmanagerURL string

	triflow      *system
	triflowData  string
	triflowFlags []string

	// pageCount is the number of pages that awaitPage has returned.
	pageCount int
}

func startPagingDeployment(t *testing.T) *pagingDeployment {
	program := testenv.Program(t, "prometheus-alertmanager")
	d := &pagingDeployment{t: t, slack: slacktest.New(time.Now), pagerDuty: pagerdutytest.New(time.Now), triflowData: tempPath(t, "data")}

	slack := httptest.NewServer(d.slack)
	t.Cleanup(slack.Close)

	pagerDuty := httptest.NewServer(d.pagerDuty)
	t.Cleanup(pagerDuty.Close)

	ports := freePorts(t, 2)
	gateway, alertmanager := "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1]

	d.triflowFlags = []string{
		"--gateway-listen", gateway, "--auth-file", writeTenantTokens(t), "--notify-external-url", tutorialURL,
		"--notify-slack-api", slack.URL + slacktest.APIPath, "--notify-slack-token", slacktest.Token,
		"--notify-slack-channel", slacktest.Channel + "#events=alerts",
		"--notify-pagerduty-api", pagerDuty.URL, "--notify-pagerduty-token", pagerdutytest.Token,
		"--notify-pagerduty", pagerdutytest.Email,
	}
	d.startTriflow()

	config := strings.NewReplacer(
		"http://triflow.triflow:8080", "http://"+gateway,
		"/etc/alertmanager/secrets/triflow-alertmanager/token", writeStackFile(t, "token", "send-default"),
		"/etc/alertmanager/secrets/slack-webhook/url", writeStackFile(t, "url", slack.URL+slacktest.WebhookPath),
		"/etc/alertmanager/secrets/pagerduty/routing-key", writeStackFile(t, "routing-key", pagerdutytest.RoutingKey),
	).Replace(readPagingConfig(t, pagerDuty.URL+pagerdutytest.EventsPath))

	d.alertmanagerURL = "http://" + alertmanager
	d.alertmanager = startStackProgram(t, program, "--config.file="+writeStackFile(t, "config.yaml", config),
		"--storage.path="+t.TempDir(), "--web.listen-address="+alertmanager, "--cluster.listen-address=")
	d.alertmanager.match("Listening on")

	return d
}

// readPagingConfig merges the YAML blocks of the tutorial as it instructs, and shortens the timers.
func readPagingConfig(t *testing.T, eventsURL string) string {
	type object = map[string]any

	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(readTutorial(t, "alert-facts.md"), -1)
	require.Len(t, blocks, 2)

	var (
		values struct {
			Alertmanager struct{ Config object }
		}
		additions struct{ Routes, Receivers []any }
	)

	require.NoError(t, yaml.Unmarshal([]byte(blocks[0][1]), &values))
	require.NoError(t, yaml.Unmarshal([]byte(blocks[1][1]), &additions))

	config := values.Alertmanager.Config
	config["global"] = object{"pagerduty_url": eventsURL}
	config["receivers"] = slices.Concat(config["receivers"].([]any), additions.Receivers)

	parent := config["route"].(object)
	routes := slices.Concat(additions.Routes, parent["routes"].([]any))
	parent["routes"] = routes

	for _, r := range routes {
		route := r.(object)
		route["group_wait"] = "1s"
		route["group_interval"] = "1s"

		if strings.HasPrefix(route["receiver"].(string), "triflow") {
			route["repeat_interval"] = "1s"
		}
	}

	text, err := yaml.Marshal(config)
	require.NoError(t, err)

	return string(text)
}

func (d *pagingDeployment) startTriflow() {
	d.triflow = startAll(d.t, d.triflowData, d.triflowFlags...)
}

func (d *pagingDeployment) client() *tenantClient {
	c := d.triflow.client(map[string]string{"TENANT": tenant.Default})
	c.header = http.Header{"Authorization": {"Bearer read-default"}}

	return c
}

// await also works while Triflow is down.
func (d *pagingDeployment) await(description string, done func() bool) {
	d.t.Helper()
	d.alertmanager.await(2*time.Minute, description, done)
}

// sendRequests sends two requests per second from start to end. From faultStart, half of them fail.
func (d *pagingDeployment) sendRequests(start, end, faultStart time.Time) {
	var spans []*tracepb.Span

	for at := start; at.Before(end); at = at.Add(time.Second / 2) {
		id := []byte(rand.Text()[:16])
		span := &tracepb.Span{
			TraceId: id, SpanId: id[:8], Name: "GET /orders", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: uint64(at.UnixNano()), EndTimeUnixNano: uint64(at.Add(20 * time.Millisecond).UnixNano()),
		}

		if !at.Before(faultStart) && len(spans)%2 == 0 {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		spans = append(spans, span)
	}

	p := spanPayload(resourceWith("service.name", "api"), spans...)
	d.client().send(d.triflow.otlpHTTP+p.path, p.body)
}

// alertFiring is one firing of an alert about the service of sendRequests.
type alertFiring struct {
	name  string
	start time.Time
}

func (f alertFiring) labels() model.LabelSet {
	return model.LabelSet{"alertname": model.LabelValue(f.name), "service": "api", "severity": "critical"}
}

// path is the path and query of the alert in the UI and, after /api/v1, in the API.
func (f alertFiring) path() string { return "/alerts?fingerprint=" + f.labels().Fingerprint().String() }

func (f alertFiring) link() string { return tutorialURL + f.path() }

func (d *pagingDeployment) fire(name string, start time.Time) alertFiring {
	f := alertFiring{name: name, start: start}
	d.callAlertmanager(http.MethodPost, "/api/v2/alerts", []map[string]any{{"labels": f.labels(), "startsAt": start}})

	return f
}

func (d *pagingDeployment) resolve(f alertFiring) {
	d.callAlertmanager(http.MethodPost, "/api/v2/alerts", []map[string]any{{"labels": f.labels(), "startsAt": f.start, "endsAt": time.Now()}})
}

// silence silences the alerts with a name, and returns the ID of the silence.
func (d *pagingDeployment) silence(name string) string {
	text := d.callAlertmanager(http.MethodPost, "/api/v2/silences", map[string]any{
		"matchers": []map[string]any{{"name": "alertname", "value": name, "isRegex": false}},
		"startsAt": time.Now(), "endsAt": time.Now().Add(time.Hour), "createdBy": "ann", "comment": "maintenance",
	})

	var created struct{ SilenceID string }

	require.NoError(d.t, json.Unmarshal(text, &created))

	return created.SilenceID
}

func (d *pagingDeployment) callAlertmanager(method, path string, payload any) []byte {
	d.t.Helper()

	body, err := json.Marshal(payload)
	require.NoError(d.t, err)

	req, err := http.NewRequestWithContext(d.t.Context(), method, d.alertmanagerURL+path, bytes.NewReader(body))
	require.NoError(d.t, err)
	req.Header.Set("Content-Type", "application/json")

	resp, err := http.DefaultClient.Do(req)
	require.NoError(d.t, err)

	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(d.t, err)
	require.Equal(d.t, http.StatusOK, resp.StatusCode, "%s %s: %s", method, path, text)

	return text
}

// awaitWebhooks waits until a counter of Alertmanager's webhook requests increases.
func (d *pagingDeployment) awaitWebhooks(counter string) {
	d.t.Helper()

	sample := regexp.MustCompile(counter + `\{integration="webhook"\} (\d+)`)
	read := func() int {
		match := sample.FindSubmatch(d.callAlertmanager(http.MethodGet, "/metrics", nil))
		require.NotNil(d.t, match, counter)

		count, err := strconv.Atoi(string(match[1]))
		require.NoError(d.t, err)

		return count
	}

	before := read()
	d.await("an increase of "+counter, func() bool { return read() > before })
}

type storedFiring struct {
	ReportID string
	Expired  bool
}

// firings returns the firings of an alert that Triflow has, latest first.
func (d *pagingDeployment) firings(f alertFiring) []storedFiring {
	var list struct{ Alerts []storedFiring }

	require.NoError(d.t, json.Unmarshal([]byte(d.client().do(http.MethodGet, "/api/v1"+f.path(), "").text), &list))

	return list.Alerts
}

// alertPage is the Slack message and the PagerDuty incident that Alertmanager has created for a firing.
type alertPage struct {
	message       slacktest.Message
	incidentIndex int
}

// awaitPage waits for the next page, and checks that its templates link to the alert.
func (d *pagingDeployment) awaitPage(f alertFiring) alertPage {
	d.t.Helper()

	var messages []slacktest.Message

	d.await("the page of "+f.name, func() bool {
		messages = slices.DeleteFunc(d.slack.Messages(), func(m slacktest.Message) bool { return !strings.Contains(m.Content(), "FIRING") })
		return len(messages) > d.pageCount && len(d.pagerDuty.Incidents()) > d.pageCount
	})

	p := alertPage{message: messages[d.pageCount], incidentIndex: d.pageCount}
	d.pageCount++

	var attachments []struct{ Footer string }

	require.NoError(d.t, json.Unmarshal(p.message.Attachments, &attachments))
	require.Len(d.t, attachments, 1)
	require.Equal(d.t, fmt.Sprintf("<%s|Facts in Triflow>", f.link()), attachments[0].Footer)
	require.Equal(d.t, []pagerdutytest.Link{{Href: f.link(), Text: "Facts in Triflow"}}, d.incident(p).Links)

	return p
}

func (d *pagingDeployment) incident(p alertPage) pagerdutytest.Incident {
	return d.pagerDuty.Incidents()[p.incidentIndex]
}

func (d *pagingDeployment) reply(p alertPage) slacktest.Message {
	return d.slack.Replies(p.message.Timestamp)[0]
}

func (d *pagingDeployment) note(p alertPage) pagerdutytest.Note { return d.incident(p).Notes[0] }

func (d *pagingDeployment) hasMessage(text string) bool {
	return slices.ContainsFunc(d.slack.Messages(), func(m slacktest.Message) bool { return strings.Contains(m.Content(), text) })
}

// awaitFacts waits for the reply and the note of a page, and checks that they have the deciding fact.
func (d *pagingDeployment) awaitFacts(p alertPage) {
	d.t.Helper()
	d.await("a reply in Slack", func() bool { return len(d.slack.Replies(p.message.Timestamp)) > 0 })
	d.await("a note in PagerDuty", func() bool { return len(d.incident(p).Notes) > 0 })
	d.checkFacts(p)
}

// awaitEdits waits until the reply and the note of a page have been edited, and checks them again.
func (d *pagingDeployment) awaitEdits(p alertPage) {
	d.t.Helper()
	d.await("an edit of the reply", func() bool { return d.reply(p).Edits > 0 })
	d.await("an edit of the note", func() bool { return d.note(p).Edits > 0 })
	d.checkFacts(p)
}

func (d *pagingDeployment) checkFacts(p alertPage) {
	d.t.Helper()

	reply, note := d.reply(p), d.note(p)
	assert.Contains(d.t, reply.Content(), decidingFact)
	assert.Contains(d.t, note.Content, decidingFact)
	assert.False(d.t, reply.Broadcast)
}

func isSlackPost(r *http.Request) bool { return slacktest.Method(r) == "chat.postMessage" }

func isNotePost(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/notes")
}

// rateLimitFirstWrites rejects the first reply and the first note, and returns counters of the attempts.
func (d *pagingDeployment) rateLimitFirstWrites() (slackWrites, pagerDutyWrites *atomic.Int64) {
	slackWrites = new(atomic.Int64)
	d.slack.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if isSlackPost(r) && slackWrites.Add(1) == 1 {
			slacktest.RateLimit(w, time.Second)
			return
		}

		next.ServeHTTP(w, r)
	})

	pagerDutyWrites = new(atomic.Int64)
	d.pagerDuty.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if isNotePost(r) && pagerDutyWrites.Add(1) == 1 {
			pagerdutytest.RateLimit(w, time.Second)
			return
		}

		next.ServeHTTP(w, r)
	})

	return slackWrites, pagerDutyWrites
}

// withholdWriteResponses stores replies and notes, but never responds to these requests.
func (d *pagingDeployment) withholdWriteResponses() {
	withhold := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if !isSlackPost(r) && !isNotePost(r) {
			next.ServeHTTP(w, r)
			return
		}

		next.ServeHTTP(httptest.NewRecorder(), r)
		<-r.Context().Done()
	}

	d.slack.Intercept(withhold)
	d.pagerDuty.Intercept(withhold)
}
