package soak

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip" // registers the gzip compressor
	"google.golang.org/grpc/status"

	codec "github.com/triflow/triflow/test/harness/export"
	"github.com/triflow/triflow/test/harness/program"
)

// protocol is a transport and its compression.
type protocol struct {
	http     bool
	encoding string // "", "gzip" or, for HTTP only, "zstd"
}

func allProtocols() []protocol {
	return []protocol{{}, {http: true}, {encoding: "gzip"}, {http: true, encoding: "gzip"}, {http: true, encoding: "zstd"}}
}

// client sends exports sequentially over one connection.
type client interface {
	// send returns nil on full success and a *rejection for a retryable OTLP error with a delay.
	// Any other error is a server failure.
	send(ctx context.Context, e *export) error
	close()
}

// rejection is a retryable error response.
type rejection struct {
	code  string
	delay time.Duration
	text  string
}

// Error implements error.
func (r *rejection) Error() string {
	return fmt.Sprintf("%s, retry after %v: %s", r.code, r.delay, r.text)
}

// open returns a client that connects on its first export.
func (p protocol) open(target *program.Ingestion) (client, error) {
	if p.http {
		return &httpClient{base: "http://" + target.HTTP, encoding: p.encoding, transport: &http.Transport{MaxConnsPerHost: 1, DisableCompression: true}}, nil
	}

	options := []grpc.CallOption{grpc.ForceCodecV2(codec.Codec{})}
	if p.encoding != "" {
		options = append(options, grpc.UseCompressor(p.encoding))
	}

	conn, err := grpc.NewClient("passthrough:///"+target.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(options...))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", target.GRPC, err)
	}
	return grpcClient{conn}, nil
}

type grpcClient struct{ conn *grpc.ClientConn }

func (c grpcClient) close() { _ = c.conn.Close() }

func (c grpcClient) send(ctx context.Context, e *export) error {
	method := [numSignals]string{
		traces:  "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
		logs:    "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
		metrics: "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
	}[e.signal]
	var respBody []byte
	if err := c.conn.Invoke(ctx, method, e.body, &respBody); err != nil {
		return classifyGRPCError(err)
	}
	return checkFullSuccess(respBody)
}

func classifyGRPCError(err error) error {
	s := status.Convert(err)
	isRetryable := s.Code() == codes.Unavailable || s.Code() == codes.ResourceExhausted
	for _, d := range s.Details() {
		info, ok := d.(*errdetails.RetryInfo)
		if ok && isRetryable && info.GetRetryDelay().AsDuration() > 0 {
			return &rejection{s.Code().String(), info.GetRetryDelay().AsDuration(), s.Message()}
		}
	}
	return fmt.Errorf("not a retryable rejection: %w", err)
}

type httpClient struct {
	base       string
	encoding   string
	transport  *http.Transport // not shared, so that each client has its own connection
	compressed bytes.Buffer
}

func (c *httpClient) close() { c.transport.CloseIdleConnections() }

func (c *httpClient) send(ctx context.Context, e *export) error {
	body, err := c.compress(e.body)
	if err != nil {
		return err
	}

	path := [numSignals]string{traces: "/v1/traces", logs: "/v1/logs", metrics: "/v1/metrics"}[e.signal]
	reqBody := &trackedBody{Reader: bytes.NewReader(body), closed: make(chan struct{})}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+path, reqBody)
	if err != nil {
		return err
	}
	defer func() { <-reqBody.closed }() // the response can arrive before the body has been sent

	req.ContentLength = int64(len(body))
	req.Header.Set("Content-Type", "application/x-protobuf")
	if c.encoding != "" {
		req.Header.Set("Content-Encoding", c.encoding)
	}

	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		return classifyHTTPError(resp, respBody)
	}
	return checkFullSuccess(respBody)
}

// trackedBody signals when the transport has closed it, after which its buffer can be reused.
type trackedBody struct {
	*bytes.Reader
	once   sync.Once
	closed chan struct{}
}

// Close implements io.Closer.
func (b *trackedBody) Close() error {
	b.once.Do(func() { close(b.closed) })
	return nil
}

func (c *httpClient) compress(body []byte) ([]byte, error) {
	c.compressed.Reset()
	var w io.WriteCloser
	var err error
	switch c.encoding {
	case "":
		return body, nil
	case "gzip":
		w, err = gzip.NewWriterLevel(&c.compressed, gzip.BestSpeed)
	default:
		w, err = zstd.NewWriter(&c.compressed, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	}
	if err != nil {
		return nil, err
	}

	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return c.compressed.Bytes(), err
}

func classifyHTTPError(resp *http.Response, respBody []byte) error {
	isRetryable := resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable
	seconds, err := strconv.Atoi(resp.Header.Get("Retry-After"))
	if err == nil && isRetryable && seconds > 0 {
		return &rejection{strconv.Itoa(resp.StatusCode), time.Duration(seconds) * time.Second, string(respBody)}
	}
	return fmt.Errorf("not a retryable rejection: %s, retry-after %q: %q", resp.Status, resp.Header.Get("Retry-After"), respBody)
}

// checkFullSuccess requires an empty response, because its only field is partial_success.
func checkFullSuccess(respBody []byte) error {
	if len(respBody) > 0 {
		return fmt.Errorf("partial success: %q", respBody)
	}
	return nil
}
