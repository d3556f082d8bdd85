// Package receiver formats notifications and posts them to Alertmanager, Slack, PagerDuty
// and generic webhooks. Receiver URLs are credentials, so errors contain no part of a URL or of a
// response body.
package receiver

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// Kind is the protocol of a receiver.
type Kind string

// Receiver kinds.
const (
	Alertmanager Kind = "alertmanager"
	Slack        Kind = "slack"
	Webhook      Kind = "webhook"
	// SlackChannel uses a bot token, with which it can edit messages and reply to them.
	SlackChannel Kind = "slack-channel"
	// PagerDuty only adds notes to incidents that exist.
	PagerDuty Kind = "pagerduty"
)

// IsChat reports whether people read the messages of a kind in a channel.
func (k Kind) IsChat() bool { return k == Slack || k == SlackChannel }

// Replies reports whether a kind adds the facts of an alert to the page of that alert.
func (k Kind) Replies() bool { return k == SlackChannel || k == PagerDuty }

// requestTimeout is the longest that Standard Webhooks recommends. A slower receiver gets the event again.
const requestTimeout = 30 * time.Second

const maxResponseBytes = 16 << 20

// Receiver is a destination of notifications.
type Receiver struct {
	Name string
	Kind Kind
	// Tenant is the tenant whose notifications the receiver gets, or tenant.All.
	Tenant   string
	Selector Selector
	// URL is the base of the API for a SlackChannel and for PagerDuty.
	URL *url.URL
	// Key signs the requests to a Webhook.
	Key signature.Key
	// Token authenticates to that API. Address is the ID of the channel, or the e-mail address of the author of notes.
	Token, Address string
}

// Accepts reports whether r receives the notifications of a tenant.
func (r Receiver) Accepts(tenantID string) bool {
	return r.Tenant == tenant.All || r.Tenant == tenantID
}

// StatusError is a response with a status other than 2xx.
type StatusError struct {
	Code int
	// Reason is the error code of Slack's API, which has its own Code. It may be empty.
	Reason string
	// RetryAfter is the delay that the receiver requested, or 0.
	RetryAfter time.Duration
}

// Error implements error.
func (e StatusError) Error() string {
	if e.Reason == "not_in_channel" {
		return "Slack answered not_in_channel; invite the app to the channel"
	}
	if e.Reason != "" {
		return "Slack answered " + e.Reason
	}

	return fmt.Sprintf("HTTP %d %s", e.Code, http.StatusText(e.Code))
}

// IsRejected reports whether err rejects the content of a request, so that a retry cannot succeed.
// Other client errors, such as 401, can be fixed by configuration.
func IsRejected(err error) bool {
	var s StatusError
	return errors.As(err, &s) &&
		slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}, s.Code)
}

// IsRefused reports whether err is a client error that need not apply to other requests.
func IsRefused(err error) bool {
	s, _ := errors.AsType[StatusError](err)
	return s.Code/100 == 4 && s.Code != http.StatusUnauthorized && s.Code != http.StatusTooManyRequests
}

// MayConcernOneEvent reports whether a receiver that has returned err may accept other events. The
// status 500 is the usual response of a handler that fails on an event that it does not expect.
func MayConcernOneEvent(err error) bool {
	s, _ := errors.AsType[StatusError](err)
	return s.RetryAfter == 0 && (IsRefused(err) || s.Code == http.StatusInternalServerError)
}

// Client makes single delivery attempts of at most 30 s for the tenant in the context. It is safe
// for concurrent use.
type Client struct {
	// Transport defaults to http.DefaultTransport.
	Transport http.RoundTripper
	Now       func() time.Time
	// Log gets the failures that do not prevent a delivery.
	Log *slog.Logger
	// ExternalURL returns the base URL of links to the web UI.
	ExternalURL func() string
	// Location has the default labels of alerts.
	Location event.Location
}

// Send posts an event. Only tests and events with a condition may be sent to an Alertmanager, and only tests to PagerDuty.
func (c Client) Send(ctx context.Context, r Receiver, e event.Event) error {
	switch r.Kind {
	case Alertmanager:
		if e.Type == event.Test {
			return c.sendTestAlert(ctx, r, e)
		}
		return c.SendAlerts(ctx, r, []relay.Alert{relay.ConditionAlert(e)})
	case Slack:
		return c.sendToSlackWebhook(ctx, r, e)
	case SlackChannel:
		if e.Type == event.Test {
			return c.slackChannel(r).test(ctx, e)
		}

		_, err := c.SendInThread(ctx, r, e, Attempt{IsRetry: true})
		return err
	case PagerDuty:
		return c.pagerDuty(r).check(ctx)
	default:
		return c.post(ctx, r, e.ID, c.newMessage(ctx, e).webhook())
	}
}

// sendToSlackWebhook posts an event. If the receiver rejects the blocks, it posts only the text.
func (c Client) sendToSlackWebhook(ctx context.Context, r Receiver, e event.Event) error {
	m := c.newMessage(ctx, e).slack()

	err := c.post(ctx, r, e.ID, m)
	if IsRejected(err) && len(m.Blocks) > 0 {
		return c.post(ctx, r, e.ID, slackMessage{Text: m.Text})
	}

	return err
}

func (c Client) post(ctx context.Context, r Receiver, id string, payload any) error {
	body, err := json.Marshal(payload)
	if err != nil {
		return fmt.Errorf("encode notification: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL.String(), bytes.NewReader(body))
	if err != nil {
		return redact(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if r.Kind == Webhook {
		signature.Sign(req.Header, r.Key, id, c.Now(), body)
	}

	return c.do(req, nil)
}

// httpClient follows no redirect. That could turn a request into a GET, whose success would hide the lost notification.
func (c Client) httpClient() *http.Client {
	return &http.Client{Transport: c.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// do sends a request, and decodes the response into result unless that is nil.
func (c Client) do(req *http.Request, result any) error {
	resp, err := c.httpClient().Do(req)
	if err != nil {
		return redact(err)
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 != 2 {
		delay := resp.Header.Get("Retry-After")
		if delay == "" && resp.StatusCode == http.StatusTooManyRequests { // as from PagerDuty
			delay = resp.Header.Get("Ratelimit-Reset")
		}

		return StatusError{Code: resp.StatusCode, RetryAfter: export.ParseRetryAfter(delay, c.Now())}
	}
	if result != nil && json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(result) != nil {
		return errors.New("the response is not the expected JSON")
	}

	return nil
}

// redact replaces a transport error, which may quote the URL or the host, with its category.
func redact(err error) error {
	var errno syscall.Errno
	switch {
	case errors.As(err, new(*net.DNSError)):
		return errors.New("DNS lookup failed")
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response within %v", requestTimeout)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errors.New("TLS certificate verification failed")
	case errors.Is(err, http.ErrSchemeMismatch):
		return http.ErrSchemeMismatch
	case errors.As(err, &errno):
		return errno
	default:
		return errors.New("connection closed without a valid HTTP response")
	}
}
