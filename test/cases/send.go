package cases

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/otlp"
)

// response is an OTLP/HTTP or OTLP/gRPC response.
type response struct {
	http   int // status; 0 over gRPC
	header http.Header
	body   []byte
	grpc   *status.Status // nil over HTTP
}

// transport selects whether OTLP/JSON requests are sent verbatim or converted to protobuf.
type transport string

const (
	asWritten    transport = "as written"
	httpProtobuf transport = "http/protobuf"
	overGRPC     transport = "grpc"
)

// signalOf returns the signal and gRPC method for an OTLP/HTTP path.
func signalOf(path string) (s otlp.Signal, method string) {
	for s, service := range map[otlp.Signal]string{
		otlp.SignalTraces: "trace.v1.TraceService", otlp.SignalLogs: "logs.v1.LogsService", otlp.SignalMetrics: "metrics.v1.MetricsService",
	} {
		if path == "/v1/"+s.String() {
			return s, "/opentelemetry.proto.collector." + service + "/Export"
		}
	}
	return 0, ""
}

// send runs a send step s.Times times and returns all responses.
func (r *run) send(ctx context.Context, s step) ([]response, error) {
	if s.Path == "" {
		s.Path = "/v1/" + r.scenario.Signal
	}

	s, err := r.transport.convert(s)
	if err != nil {
		return nil, err
	}

	once := map[string]func(context.Context, step) (response, error){
		"send_http": r.server.sendHTTP, "send_grpc": r.server.sendGRPC, "send_tcp": r.server.sendTCP,
	}[s.Do]
	responses := make([]response, max(s.Times, 1))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(s.Parallel, 1))

	for i := range responses {
		group.Go(func() (err error) {
			responses[i], err = once(ctx, s)
			return err
		})
	}
	return responses, group.Wait()
}

// convert re-encodes a step for the transport.
func (t transport) convert(s step) (step, error) {
	keepsJSON := t == asWritten && s.Do != "send_grpc"
	if s.JSON == nil || keepsJSON {
		return s, nil
	}

	signal, _ := signalOf(s.Path)
	b, marks, err := otlp.Transcode(nil, signal, s.JSON, math.MaxInt)
	if err != nil {
		return s, fmt.Errorf("transcode: %w", err)
	}
	if len(marks) > 0 {
		return s, fmt.Errorf("transcode: %s: %s", marks[0].Path, marks[0].Text)
	}

	s.JSON, s.Body, s.Headers = nil, b, map[string]string{"Content-Type": "application/x-protobuf"}
	if t == overGRPC {
		s.Do, s.Headers = "send_grpc", nil
	}
	return s, nil
}

const sendTimeout = 30 * time.Second

func (s step) body() []byte {
	if s.JSON != nil {
		return s.JSON
	}
	return s.Body
}

func (srv *server) sendHTTP(ctx context.Context, s step) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()

	method := s.Method
	if method == "" {
		method = http.MethodPost
	}

	req, err := http.NewRequestWithContext(ctx, method, srv.http+s.Path, bytes.NewReader(s.body()))
	if err != nil {
		return response{}, err
	}

	for name, value := range s.Headers {
		req.Header.Set(name, value)
	}

	client := http.Client{Transport: &http.Transport{DisableCompression: true, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	return response{http: resp.StatusCode, header: resp.Header, body: body}, err
}

func (srv *server) sendGRPC(ctx context.Context, s step) (response, error) {
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.New(s.Headers)), sendTimeout)
	defer cancel()

	_, method := signalOf(s.Path)
	if method == "" {
		method = s.Path
	}
	var a response
	err := srv.conn.Invoke(ctx, method, s.body(), &a.body, grpc.WaitForReady(true))
	if a.grpc = status.Convert(err); a.grpc == nil {
		a.grpc = status.New(codes.OK, "")
	}
	return a, nil
}

// sendTCP writes raw bytes to the OTLP/HTTP port and reads until EOF. It returns everything read as
// the body, with the status code if there is a status line.
func (srv *server) sendTCP(ctx context.Context, s step) (response, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", strings.TrimPrefix(srv.http, "http://"))
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(sendTimeout)); err != nil {
		return response{}, err
	}
	if _, err := conn.Write(s.body()); err != nil {
		return response{}, err
	}

	text, err := io.ReadAll(conn)
	a := response{body: text, header: http.Header{}}
	if _, scanned := fmt.Sscanf(string(text), "HTTP/1.1 %d", &a.http); scanned != nil {
		a.http = 0
	}
	return a, err
}
