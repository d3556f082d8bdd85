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

	codec "github.com/triflow/triflow/test/export"
	"github.com/triflow/triflow/test/program"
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
func (w protocol) open(target *program.Ingestion) (client, error) {
	if w.http {
		return &httpClient{base: "http://" + target.HTTP, encoding: w.encoding, transport: &http.Transport{MaxConnsPerHost: 1, DisableCompression: true}}, nil
	}
	options := []grpc.CallOption{grpc.ForceCodecV2(codec.Codec{})}
	if w.encoding != "" {
		options = append(options, grpc.UseCompressor(w.encoding))
	}
	conn, err := grpc.NewClient("passthrough:///"+target.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(options...))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", target.GRPC, err)
	}
	return grpcClient{conn}, nil
}

type grpcClient struct{ conn *grpc.ClientConn }

func (o grpcClient) close() { _ = o.conn.Close() }

func (o grpcClient) send(ctx context.Context, e *export) error {
	method := [numSignals]string{
		traces:  "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
		logs:    "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
		metrics: "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
	}[e.signal]
	var respBody []byte
	if err := o.conn.Invoke(ctx, method, e.body, &respBody); err != nil {
		return classifyGRPCError(err)
	}
	return checkFullSuccess(respBody)
}

func classifyGRPCError(err error) error {
	s := status.Convert(err)
	for _, d := range s.Details() {
		info, ok := d.(*errdetails.RetryInfo)
		if ok && info.GetRetryDelay().AsDuration() > 0 && (s.Code() == codes.Unavailable || s.Code() == codes.ResourceExhausted) {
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

func (o *httpClient) close() { o.transport.CloseIdleConnections() }

func (o *httpClient) send(ctx context.Context, e *export) error {
	body, err := o.compress(e.body)
	if err != nil {
		return err
	}
	path := [numSignals]string{traces: "/v1/traces", logs: "/v1/logs", metrics: "/v1/metrics"}[e.signal]
	reqBody := &trackedBody{Reader: bytes.NewReader(body), closed: make(chan struct{})}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, o.base+path, reqBody)
	if err != nil {
		return err
	}
	defer func() { <-reqBody.closed }() // the response can arrive before the body has been sent
	req.ContentLength = int64(len(body))
	req.Header.Set("Content-Type", "application/x-protobuf")
	if o.encoding != "" {
		req.Header.Set("Content-Encoding", o.encoding)
	}
	resp, err := o.transport.RoundTrip(req)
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
func (l *trackedBody) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (o *httpClient) compress(body []byte) ([]byte, error) {
	o.compressed.Reset()
	var w io.WriteCloser
	var err error
	switch o.encoding {
	case "":
		return body, nil
	case "gzip":
		w, err = gzip.NewWriterLevel(&o.compressed, gzip.BestSpeed)
	default:
		w, err = zstd.NewWriter(&o.compressed, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	}
	if err != nil {
		return nil, err
	}
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return o.compressed.Bytes(), err
}

func classifyHTTPError(resp *http.Response, respBody []byte) error {
	seconds, err := strconv.Atoi(resp.Header.Get("Retry-After"))
	if err == nil && seconds > 0 && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable) {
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
