package loadgen

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/test/harness/export"
)

const exportMethod = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"

// Transport is an OTLP protocol and compression. The zero value is uncompressed gRPC.
type Transport struct {
	HTTP     bool
	Encoding string // "", or for HTTP also "gzip" or "zstd"
}

// String returns the label used in reports.
func (t Transport) String() string {
	switch {
	case !t.HTTP:
		return "gRPC"
	case t.Encoding != "":
		return "HTTP, " + t.Encoding
	}
	return "HTTP"
}

// sender sends encoded exports sequentially over one connection.
type sender interface {
	// send returns nil on full success and a *rejection if the export should be retried.
	send(ctx context.Context, body []byte) error
	close()
}

// rejection is a retryable error response.
type rejection struct {
	delay time.Duration
	text  string
}

// Error implements error.
func (r *rejection) Error() string {
	return fmt.Sprintf("rejected, retry after %v: %s", r.delay, r.text)
}

// open returns a sender that connects on its first export.
func (t Transport) open(address string) (sender, error) {
	if t.HTTP {
		return &httpSender{
			url: "http://" + address + "/v1/traces", encoding: t.Encoding,
			transport: &http.Transport{MaxConnsPerHost: 1, DisableCompression: true},
		}, nil
	}

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(export.Codec{})))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	return grpcSender{conn}, nil
}

type grpcSender struct{ conn *grpc.ClientConn }

func (s grpcSender) close() { _ = s.conn.Close() }

func (s grpcSender) send(ctx context.Context, body []byte) error {
	var response []byte
	if err := s.conn.Invoke(ctx, exportMethod, body, &response); err != nil {
		return classifyGRPCError(err)
	}
	return checkFullSuccess(response)
}

// classifyGRPCError converts UNAVAILABLE, and RESOURCE_EXHAUSTED with RetryInfo, to a rejection. It
// returns other errors unchanged.
func classifyGRPCError(err error) error {
	s := status.Convert(err)
	isRetryable := s.Code() == codes.Unavailable || s.Code() == codes.ResourceExhausted
	for _, d := range s.Details() {
		info, ok := d.(*errdetails.RetryInfo)
		if ok && isRetryable {
			return &rejection{info.GetRetryDelay().AsDuration(), s.Message()}
		}
	}
	if s.Code() == codes.Unavailable {
		return &rejection{time.Second, s.Message()}
	}
	return err
}

type httpSender struct {
	url       string
	encoding  string
	transport *http.Transport // not shared, so that each sender has its own connection
}

func (s *httpSender) close() { s.transport.CloseIdleConnections() }

func (s *httpSender) send(ctx context.Context, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	if s.encoding != "" {
		req.Header.Set("Content-Encoding", s.encoding)
	}

	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	response, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		return classifyHTTPError(resp, response)
	}
	return checkFullSuccess(response)
}

// classifyHTTPError returns a rejection for OTLP's retryable status codes and a plain error
// otherwise.
func classifyHTTPError(resp *http.Response, response []byte) error {
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		delay := time.Second
		if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil {
			delay = time.Duration(seconds) * time.Second
		}
		return &rejection{delay, resp.Status}
	}
	return fmt.Errorf("%s: %q", resp.Status, response)
}

// checkFullSuccess returns an error if the response reports partial success.
func checkFullSuccess(response []byte) error {
	if len(response) == 0 {
		return nil
	}
	var r collectortracev1.ExportTraceServiceResponse
	if err := proto.Unmarshal(response, &r); err != nil {
		return fmt.Errorf("decode response %q: %w", response, err)
	}
	if p := r.GetPartialSuccess(); p.GetRejectedSpans() != 0 || p.GetErrorMessage() != "" {
		return fmt.Errorf("partial success: %v", p)
	}
	return nil
}
