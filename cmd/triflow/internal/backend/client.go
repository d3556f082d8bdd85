package backend

import (
	"context"
	"crypto/tls"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/time/rate"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/tenant"
)

const (
	requestsPerSecond = 100
	maxAttempts       = 5
	dialTimeout       = 10 * time.Second
	// requestTimeout limits a request together with its retries.
	requestTimeout   = 2 * time.Minute
	maxResponseBytes = 64 << 20
)

var (
	errUnreachable = errors.New("unreachable")
	errTooLarge    = fmt.Errorf("a response exceeds %d MiB", maxResponseBytes>>20)
	errTimeout     = fmt.Errorf("no response within %s", settings.FormatDuration(requestTimeout))

	// pagePath matches the end of a URL that was copied from a web UI or an API call.
	pagePath = regexp.MustCompile(`(/(search|trace/[0-9a-f]+|dependencies|monitor|graph|query|vmui|api|api/v1))?/*$`)
)

// client sends GET requests with a rate limit, retries and deadlines. It does not follow redirects, so
// credentials reach only the configured host. It is safe for concurrent use.
type client struct {
	endpoint  Endpoint
	base      *url.URL
	user      *url.Userinfo
	transport *http.Transport
	limiter   *rate.Limiter
}

func newClient(e Endpoint) (*client, error) {
	u, err := url.Parse(string(e.URL))
	isHTTP := err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("the URL must have the form http[s]://[user:password@]host[:port], with /, ? and # in a password percent-encoded")
	}

	return &client{
		endpoint: e,
		base:     &url.URL{Scheme: u.Scheme, Host: u.Host, Path: pagePath.ReplaceAllString(u.Path, "")},
		user:     u.User,
		limiter:  rate.NewLimiter(requestsPerSecond, concurrency),
		transport: &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
			TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: e.RootCAs},
			MaxIdleConnsPerHost: concurrency,
		},
	}, nil
}

func (c *client) close() { c.transport.CloseIdleConnections() }

// getJSON decodes a response into v.
func (c *client) getJSON(ctx context.Context, path string, query url.Values, v any) error {
	body, err := c.get(ctx, path, query, "application/json")
	if err != nil {
		return err
	}
	if err := unmarshal(body, v); err != nil {
		return fmt.Errorf("unexpected response to %s (%w); %s", path, err, c.addressHint())
	}
	return nil
}

func (c *client) addressHint() string {
	ports := map[Kind]int{Jaeger: 16686, Tempo: 3200, Prometheus: 9090}
	return fmt.Sprintf("check that the URL is that of the HTTP query API (port %d by default)", ports[c.endpoint.Kind])
}

// get returns the body of a successful response. Other responses are a *statusError.
func (c *client) get(ctx context.Context, path string, query url.Values, accept string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, errTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base.String()+path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", accept)
	req.Header.Set("User-Agent", "triflow-diagnose")
	c.authorize(req)

	return backoff.Retry(ctx, func() ([]byte, error) { return c.attempt(req) },
		backoff.WithMaxTries(maxAttempts), backoff.WithMaxElapsedTime(requestTimeout))
}

func (c *client) authorize(req *http.Request) {
	switch password, _ := c.user.Password(); {
	case c.user.Username() != "":
		req.SetBasicAuth(c.user.Username(), password)
	case password != "":
		req.Header.Set("Authorization", "Bearer "+password)
	case c.endpoint.Token != "":
		req.Header.Set("Authorization", "Bearer "+c.endpoint.Token)
	}

	if c.endpoint.Tenant == "" {
		return
	}
	req.Header.Set(tenant.Header, c.endpoint.Tenant)
	if c.endpoint.Kind == Jaeger {
		req.Header.Set("X-Tenant", c.endpoint.Tenant)
	}
}

// attempt marks the errors that a retry cannot fix as permanent.
func (c *client) attempt(req *http.Request) ([]byte, error) {
	if err := c.limiter.Wait(req.Context()); err != nil {
		return nil, backoff.Permanent(err)
	}

	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		if failure := connectionFailure(err); failure != nil {
			return nil, backoff.Permanent(failure)
		}
		return nil, fmt.Errorf("%w; %s", err, c.addressHint())
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))

	switch {
	case err != nil:
		return nil, fmt.Errorf("read response: %w", err)
	case len(body) > maxResponseBytes:
		return nil, backoff.Permanent(errTooLarge)
	case resp.StatusCode == http.StatusOK:
		return body, nil
	}

	failure := &statusError{code: resp.StatusCode, text: c.describe(req, resp, body)}
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode < http.StatusInternalServerError {
		return nil, backoff.Permanent(failure)
	}
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && seconds >= 0 {
		return nil, fmt.Errorf("%w (%w)", failure, backoff.RetryAfter(seconds))
	}
	return nil, failure
}

// connectionFailure explains an error in establishing a connection. It returns nil for other errors.
func connectionFailure(err error) error {
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return fmt.Errorf("%w: %w", errUnreachable, dial.Err)
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; set --ca-file for a private CA", invalid)
	}
	return nil
}

type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return e.text }

func hasStatus(err error, code int) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && failure.code == code
}

func (c *client) describe(req *http.Request, resp *http.Response, body []byte) string {
	// The body of a refusal is omitted, because it may quote the credentials.
	isRefused := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden

	switch location := resp.Header.Get("Location"); {
	case isRefused && req.Header.Get("Authorization") != "":
		return fmt.Sprintf("the credentials were refused (%s); check the token or password, and --tenant", resp.Status)
	case isRefused:
		return fmt.Sprintf("credentials are required (%s); pass --token-file or --tenant, or put user:password@ or :token@ in the URL", resp.Status)
	case location != "":
		return fmt.Sprintf("redirected to %s; use the final URL, or pass --token-file if that is a login page", settings.URL(location))
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Sprintf("%s: %s; %s", req.URL.Path, resp.Status, c.addressHint())
	}
	return fmt.Sprintf("%s: %s: %.300s", req.URL.Path, resp.Status, strings.Join(strings.Fields(string(body)), " "))
}

// unmarshal is as lenient as encoding/json, and faster.
func unmarshal(text []byte, v any) error {
	return json.Unmarshal(text, v, json.MatchCaseInsensitiveNames(true), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}
