package receiver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

var client = Client{Now: time.Now, ExternalURL: func() string { return "https://triflow.example/" }}

func newReceiver(t *testing.T, kind Kind, address string) Receiver {
	u, err := url.Parse(address)
	require.NoError(t, err)
	return Receiver{Kind: kind, URL: u, Key: signature.Key("key")}
}

func opened() event.Event {
	at := time.Date(2025, 1, 2, 3, 4, 5, 0, time.UTC)
	return event.Event{ID: "e1", Type: event.Opened, Time: at, Incident: event.Incident{
		ID: "i1", Title: "cart is down", Severity: "warning", Verdict: "likely", Impact: "9 requests failed", StartTime: at,
		Cause: event.Cause{Fault: event.Fault{Service: "cart", ServiceID: "cart", FaultType: "down"}, Confidence: 0.8, Explanation: "No spans."},
	}}
}

func TestWebhookIsSigned(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		assert.NoError(t, signature.Verify(r.Header, signature.Key("key"), time.Now(), body))
		assert.Equal(t, "e1", r.Header.Get(signature.HeaderID))
		assert.JSONEq(t, `{"id": "e1", "type": "incident.opened", "timestamp": "2025-01-02T03:04:05Z", "tenant": "acme",
			"summary": "Incident: 9 requests fail", "text": "WARNING · tenant acme · 9 requests fail",
			"url": "https://triflow.example/incidents/i1?tenant=acme",
			"incident": {"id": "i1", "title": "cart is down", "severity": "warning", "verdict": "likely",
				"impact": "9 requests failed", "startTime": "2025-01-02T03:04:05Z",
				"cause": {"service": "cart", "serviceId": "cart", "faultType": "down", "confidence": 0.8, "explanation": "No spans."}}}`, string(body))
	}))
	defer server.Close()

	e := opened()
	e.Incident.View.Title = "9 requests fail"
	require.NoError(t, client.Send(tenant.NewContext(t.Context(), "acme"), newReceiver(t, Webhook, server.URL), e))
}

// slowTransport responds after a delay.
type slowTransport time.Duration

func (d slowTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-time.After(time.Duration(d)):
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// Standard Webhooks recommends a timeout of 15 to 30 s.
func TestSlowReceiverIsNotAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, r := client, newReceiver(t, Webhook, "http://hook")

		slow.Transport = slowTransport(25 * time.Second)
		require.NoError(t, slow.Send(t.Context(), r, opened()))

		slow.Transport = slowTransport(time.Minute)
		require.EqualError(t, slow.Send(t.Context(), r, opened()), "no response within 30s")
	})
}

func TestAlertIncludesWarningsOfPlan(t *testing.T) {
	e := opened()
	e.Type = event.ApprovalRequired
	e.Plan = event.Plan{ID: "p1", Warnings: []string{"Prefer helm rollback."}}
	require.Contains(t, client.newMessage(t.Context(), e).annotations()["description"], "Warning: Prefer helm rollback.")
}

func TestErrorsOmitURL(t *testing.T) {
	redirect := httptest.NewServer(http.RedirectHandler("/token", http.StatusFound))
	defer redirect.Close()

	untrusted := httptest.NewTLSServer(nil)
	defer untrusted.Close()

	for address, want := range map[string]string{
		redirect.URL:         "HTTP 302 Found",
		untrusted.URL:        "TLS certificate verification failed",
		"http://127.0.0.1:1": "connection refused",
	} {
		require.EqualError(t, client.Send(t.Context(), newReceiver(t, Slack, address+"/token"), opened()), want)
	}
}

func TestQueuedEventIsMasked(t *testing.T) {
	const text = "dial http://app:hunter2@db"

	bodies := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	defer server.Close()

	e := opened()
	e.Incident.Title = text
	e.Incident.Cause.ErrorText = text
	e.Incident.Cause.Change = text
	e.Plan = event.Plan{ID: "p1", Title: text, Reason: text, Warnings: []string{text}}
	e.Incident.Fix = e.Plan

	for _, kind := range []Kind{Webhook, Slack, Alertmanager} {
		if r := newReceiver(t, kind, server.URL); kind == Alertmanager {
			require.NoError(t, client.SendAlerts(t.Context(), r, []relay.Alert{{Event: e}}))
		} else {
			require.NoError(t, client.Send(t.Context(), r, e))
		}

		body := <-bodies
		assert.Contains(t, body, "app:xxxxx@", kind)
		assert.NotContains(t, body, "hunter2", kind)
	}
	require.Equal(t, []string{text}, e.Plan.Warnings, "receivers share the event")
}
