package remediation

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/ctxtime"
)

const (
	// callTimeout limits one attempt.
	callTimeout = 5 * time.Second
	// Limits on attempts per step and redirects per attempt.
	maxAttempts  = 5
	maxRedirects = 3
	// maxResponse limits the response bytes read.
	maxResponse = 64 << 10
	// maxRetryAfter caps the Retry-After header.
	maxRetryAfter = 20 * time.Second

	headerKey       = "Idempotency-Key"
	headerSignature = "Triflow-Signature"
)

// webhook posts the diagnosis as JSON. The signature header is "t=<unix seconds>,v1=<hex>", where
// v1 is the HMAC-SHA256 of "<seconds>.<body>", so receivers can reject stale or modified requests.
type webhook struct {
	secret Secret
	allow  allowList
	client *http.Client
	now    func() time.Time
	random func() uint32
	base   time.Duration // initial backoff
}

func newWebhook(cfg Config, deps Deps) *webhook {
	w := &webhook{
		secret: cfg.WebhookSecret,
		allow:  newAllowList(cfg.WebhookAllow, cfg.WebhookURL),
		now:    deps.Now,
		random: deps.Rand,
		base:   500 * time.Millisecond,
	}
	transport := deps.HTTP
	if transport == nil {
		transport = newTransport(w.allow)
	}
	w.client = &http.Client{Transport: transport, CheckRedirect: w.checkRedirect}
	return w
}

// DryRun validates the URL without sending a request.
func (w *webhook) DryRun(_ context.Context, c call) (string, error) {
	u, err := w.target(c)
	if err != nil {
		return "", err
	}
	signed := "signed"
	if w.secret == "" {
		signed = "unsigned (no webhook secret is configured)"
	}
	return fmt.Sprintf("would POST %d bytes of JSON to %s, %s", len(w.body(c)), u.Redacted(), signed), nil
}

// Do sends the request, retrying transient failures with the same idempotency key.
func (w *webhook) Do(ctx context.Context, c call) (string, error) {
	u, err := w.target(c)
	if err != nil {
		return "", err
	}
	body := w.body(c)
	for attempt := 1; ; attempt++ {
		code, pause, err := w.post(ctx, u, c.key(), body)
		if err == nil {
			return fmt.Sprintf("POST to %s returned HTTP %d on attempt %d", u.Redacted(), code, attempt), nil
		}
		if pause < 0 || attempt == maxAttempts {
			return "", fmt.Errorf("post to %s, attempt %d: %w", u.Redacted(), attempt, err)
		}
		if e := ctxtime.Sleep(ctx, max(pause, w.backoff(attempt))); e != nil {
			return "", fmt.Errorf("post to %s, attempt %d: %w", u.Redacted(), attempt, errors.Join(err, e))
		}
	}
}

func (w *webhook) close() { w.client.CloseIdleConnections() }

func (w *webhook) target(c call) (*url.URL, error) {
	u, err := url.Parse(c.parameters()["url"])
	if err != nil {
		return nil, fmt.Errorf("url: invalid URL")
	}
	if err := w.allow.checkURL(u); err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}
	return u, nil
}

// body returns the payload. It contains no timestamp, so retries are identical.
func (w *webhook) body(c call) []byte {
	b, err := json.Marshal(map[string]any{
		"remediation_id": c.plan.GetId(),
		"incident_id":    c.plan.GetIncidentId(),
		"playbook":       c.plan.GetPlaybook(),
		"step":           c.index + 1,
		"service":        c.plan.GetService(),
		"service_id":     c.plan.GetServiceId(),
		"tenant":         c.plan.GetTenant(),
		"cause":          causeName(c.plan.GetCauseKind()),
		"confidence":     c.plan.GetConfidence(),
		"message":        c.parameters()["message"],
	})
	if err != nil { // only for a non-finite confidence
		return []byte(`{}`)
	}
	return b
}

// post makes one attempt. On error, pause is the minimum retry delay, or negative if the error is
// permanent.
func (w *webhook) post(ctx context.Context, u *url.URL, key string, body []byte) (code int, pause time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return 0, -1, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "triflow")
	req.Header.Set(headerKey, key)
	if w.secret != "" {
		req.Header.Set(headerSignature, w.sign(body))
	}
	resp, err := w.client.Do(req)
	if err != nil {
		var permanent permanentError
		if errors.As(err, &permanent) {
			return 0, -1, permanent
		}
		return 0, 0, unwrapURL(err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode/100 == 2 {
		return resp.StatusCode, 0, nil
	}
	err = fmt.Errorf("HTTP status %d", resp.StatusCode)
	if resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= 500 {
		return resp.StatusCode, w.retryAfter(resp.Header.Get("Retry-After")), err
	}
	return resp.StatusCode, -1, err
}

func (w *webhook) sign(body []byte) string {
	at := strconv.FormatInt(w.now().Unix(), 10)
	mac := hmac.New(sha256.New, []byte(w.secret))
	mac.Write([]byte(at + "."))
	mac.Write(body)
	return "t=" + at + ",v1=" + hex.EncodeToString(mac.Sum(nil))
}

// permanentError is a local rejection that must not be retried.
type permanentError struct{ error }

// checkRedirect allows only 307 and 308 redirects to allowed hosts, and strips credentials if the
// host changes.
func (w *webhook) checkRedirect(req *http.Request, via []*http.Request) error {
	last := via[len(via)-1]
	switch err := w.allow.checkURL(req.URL); {
	case len(via) > maxRedirects:
		return permanentError{fmt.Errorf("more than %d redirects", maxRedirects)}
	case req.Method != http.MethodPost:
		return permanentError{errors.New("redirect would lose the body; only 307 and 308 are followed")}
	case err != nil:
		return permanentError{fmt.Errorf("redirect: %w", err)}
	case last.URL.Scheme == "https" && req.URL.Scheme != "https":
		return permanentError{errors.New("redirect from https to http is not allowed")}
	}
	if req.URL.Host != via[0].URL.Host {
		req.Header.Del(headerSignature)
		req.Header.Del("Authorization")
		req.Header.Del("Cookie")
	}
	return nil
}

// backoff returns an exponential delay with full jitter.
func (w *webhook) backoff(attempt int) time.Duration {
	ceiling := w.base << min(attempt-1, 6)
	return time.Duration(float64(ceiling) * float64(w.random()) / (1 << 32))
}

// retryAfter parses a Retry-After header, capped at maxRetryAfter. It returns 0 if the header is
// invalid.
func (w *webhook) retryAfter(text string) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(w.now()), 0), maxRetryAfter)
	}
	return 0
}

// unwrapURL strips the URL from a client error. Callers add a redacted one.
func unwrapURL(err error) error {
	var e *url.Error
	if errors.As(err, &e) {
		return e.Err
	}
	return err
}
