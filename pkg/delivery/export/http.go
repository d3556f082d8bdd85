package export

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

type httpTransport struct {
	client       *http.Client
	url          string
	headers      *headers
	tenantHeader string // optional
	compressor   *compressor
	now          func() time.Time
}

func newHTTP(u *url.URL, cfg Config, h *headers, k *reloadingTLS, now func() time.Time) *httpTransport {
	dialer := &net.Dialer{Timeout: cfg.Timeout}
	return &httpTransport{
		client: &http.Client{
			Transport: &http.Transport{
				MaxIdleConnsPerHost: cfg.Concurrency + 1, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true,
				DialContext: dialer.DialContext,
				DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
					return (&tls.Dialer{NetDialer: dialer, Config: k.Get()}).DialContext(ctx, network, address)
				},
			},
			// Never follow redirects: send telemetry only to the configured URL.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		url:     u.JoinPath(httpPath(cfg.Signal)).String(),
		headers: h, tenantHeader: cfg.TenantHeader, compressor: newCompressor(cfg.Compression), now: now,
	}
}

// request builds the HTTP request. The caller must revoke the returned body.
func (t *httpTransport) request(ctx context.Context, p exportRequest, compressed bool) (*http.Request, *revocableBody, error) {
	body := &revocableBody{}
	for _, frag := range p.fragments {
		body.rest = append(body.rest, frag.payload)
	}
	size := p.size()
	if compressed {
		b := t.compressor.compress(body.rest...)
		size, body.rest = len(b), [][]byte{b}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, t.url, body)
	if err != nil {
		return nil, nil, err
	}
	if r.ContentLength = int64(size); size == 0 {
		r.Body = http.NoBody
	}
	t.headers.forEach(r.Header.Set)
	if t.tenantHeader != "" && p.tenant != "" {
		r.Header.Set(t.tenantHeader, p.tenant)
	}
	r.Header.Set("Content-Type", "application/x-protobuf")
	if compressed {
		r.Header.Set("Content-Encoding", t.compressor.Type())
	}
	return r, body, nil
}

func (t *httpTransport) send(ctx context.Context, p exportRequest, compressed bool) outcome {
	r, body, err := t.request(ctx, p, compressed && t.compressor != nil)
	if err != nil {
		return unreachable(err)
	}
	defer body.revoke()
	resp, err := t.client.Do(r)
	if err != nil {
		return unreachable(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	switch success := resp.StatusCode/100 == 2; {
	case !success:
		return classifyHTTPStatus(resp.StatusCode, resp.Header, text, t.now())
	case err != nil:
		return unreachable(err)
	case len(text) > maxResponseBytes:
		return invalidResponse(fmt.Errorf("response exceeds %d bytes", maxResponseBytes))
	}
	return parseResponse(text, resp.Header.Get("Content-Type"), p.items)
}

func (t *httpTransport) close() error {
	t.client.CloseIdleConnections()
	return nil
}

// revocableBody is a request body that can be detached from its buffers, because net/http may keep
// reading after a request has finished.
type revocableBody struct {
	mu      sync.Mutex // guards the fields below
	rest    [][]byte
	revoked bool
}

var errBodyRevoked = errors.New("request body was revoked")

// Read implements io.Reader.
func (r *revocableBody) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.revoked {
		return 0, errBodyRevoked
	}
	for len(r.rest) > 0 && len(r.rest[0]) == 0 {
		r.rest = r.rest[1:]
	}
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest[0])
	r.rest[0] = r.rest[0][n:]
	return n, nil
}

// Close implements io.Closer.
func (r *revocableBody) Close() error { return nil }

func (r *revocableBody) revoke() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rest, r.revoked = nil, true
}
