//go:build linux

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/ctxtime"
)

// The timeout and the backoff of exports are those of the OpenTelemetry SDK for Java.
const (
	requestTimeout = 10 * time.Second
	minBackoff     = time.Second
	maxBackoff     = 5 * time.Second
)

// client calls the public API as if through a load balancer without health checks. It is safe for
// concurrent use.
type client struct {
	http *http.Client
	// token is sent with every request, unless it is empty. It must not change during calls.
	token string

	mu                  sync.Mutex // guards the fields below
	ingestion, gateways []string
	calls               int
}

func (c *client) setEndpoints(ingestion, gateways []string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.ingestion, c.gateways = ingestion, gateways
}

// statusError is a response other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.code, e.text) }

func statusOf(err error) int {
	if e := new(statusError); errors.As(err, &e) {
		return e.code
	}
	return 0
}

// do returns the body of a successful response. tenant may be empty.
func (c *client) do(ctx context.Context, method, url, tenant, contentType string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if tenant != "" {
		request.Header.Set("X-Scope-OrgID", tenant)
	}
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}

	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	body, err = io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %w", url, &statusError{response.StatusCode, string(body)})
	}
	return body, err
}

// call sends a request to the next gateway. out may be nil.
func (c *client) call(ctx context.Context, method, tenant, path, body string, out proto.Message) error {
	c.mu.Lock()
	c.calls++
	gateway := c.gateways[c.calls%len(c.gateways)]
	c.mu.Unlock()
	response, err := c.do(ctx, method, gateway+path, tenant, "application/json", []byte(body))
	if err != nil || out == nil {
		return err
	}
	return protojson.Unmarshal(response, out)
}

func (c *client) get(ctx context.Context, tenant, path string, out proto.Message) error {
	return c.call(ctx, http.MethodGet, tenant, path, "", out)
}

// export sends an OTLP request to an ingestion instance, chosen modulo their number, and retries on
// the following ones until it is acknowledged or ctx is done.
func (c *client) export(ctx context.Context, instance int, tenant, path string, m proto.Message) (retries int, err error) {
	body, err := proto.Marshal(m)
	if err != nil {
		return 0, err
	}

	for backoff := minBackoff; ; retries, backoff = retries+1, min(backoff*3/2, maxBackoff) {
		c.mu.Lock()
		url := c.ingestion[(instance+retries)%len(c.ingestion)]
		c.mu.Unlock()
		_, err := c.do(ctx, http.MethodPost, url+path, tenant, "application/x-protobuf", body)
		retryable := map[int]bool{0: true, http.StatusTooManyRequests: true, http.StatusServiceUnavailable: true}
		if err == nil || !retryable[statusOf(err)] || ctxtime.Sleep(ctx, backoff) != nil {
			return retries, err
		}
	}
}
