package export_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"

	"github.com/triflow/triflow/internal/testing/loopback"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const traces = handoffv1.Signal_SIGNAL_TRACES

// reply is a scripted response. The zero value accepts the request.
type reply struct {
	err      error // gRPC
	status   int   // HTTP
	header   http.Header
	body     []byte // HTTP; replaces the OTLP response
	rejected int64
	hang     bool
	abort    bool // HTTP
}

// backend is a restartable OTLP server.
type backend struct {
	scheme   string
	script   func(n int) reply                                  // reply to the nth non-empty request, from 0; nil accepts all
	validate func(*collectorv1.ExportTraceServiceRequest) reply // optional check of requests that script accepts
	tls      *tls.Config                                        // for grpcs and https
	noZstd   bool

	mu       sync.Mutex // guards the fields below
	address  string
	stop     func()
	requests int
	probes   int
	spans    []string // names of accepted spans
	traces   map[string]bool
	header   http.Header   // headers or metadata of the last request
	protocol string        // HTTP version of the last request
	more     chan struct{} // closed on each request
}

func newBackend(t *testing.T, scheme string, script func(n int) reply) *backend {
	b := &backend{scheme: scheme, script: script, more: make(chan struct{}), traces: make(map[string]bool)}
	b.start(t)
	t.Cleanup(b.kill)
	return b
}

func (b *backend) url() string { return b.scheme + "://" + b.address }

func (b *backend) start(t *testing.T) {
	if b.address == "" {
		ports, err := loopback.Ports(1)
		require.NoError(t, err)

		b.address = "127.0.0.1:" + ports[0]
	}

	listener, err := net.Listen("tcp", b.address)
	require.NoError(t, err)
	if strings.HasPrefix(b.scheme, "grpc") {
		var options []grpc.ServerOption
		if b.tls != nil {
			options = append(options, grpc.Creds(credentials.NewTLS(b.tls)))
		}
		if !b.noZstd {
			options = append(options, grpc.RPCDecompressor(zstdDecompressor{})) //nolint:staticcheck // the alternative is a process-wide registration
		}

		server := grpc.NewServer(options...)
		collectorv1.RegisterTraceServiceServer(server, traceService{b: b})
		go func() { _ = server.Serve(listener) }() // returns when killed

		b.stop = server.Stop
		return
	}

	server := httptest.NewUnstartedServer(http.HandlerFunc(b.serveHTTP))
	server.Listener.Close()
	server.Listener = listener
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if server.TLS = b.tls; b.tls != nil {
		server.EnableHTTP2 = slices.Contains(b.tls.NextProtos, "h2")
		server.StartTLS()
	} else {
		var known http.Protocols
		known.SetHTTP1(true)
		known.SetUnencryptedHTTP2(true)
		server.Config.Protocols = &known
		server.Start()
	}

	b.stop = func() { server.CloseClientConnections(); server.Close() }
}

func (b *backend) kill() { b.stop() }

// handle records a request and returns its reply.
func (b *backend) handle(r *collectorv1.ExportTraceServiceRequest, header http.Header, protocol string) reply {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() {
		close(b.more)
		b.more = make(chan struct{})
	}()
	if len(r.GetResourceSpans()) == 0 {
		b.probes++
		return reply{}
	}

	b.header, b.protocol = header, protocol
	var out reply
	if b.script != nil {
		out = b.script(b.requests)
	}
	b.requests++
	if b.validate != nil && out.err == nil && out.status == 0 {
		out = b.validate(r)
	}

	hasResponse := out.err != nil || out.status != 0 || out.body != nil
	if hasResponse || out.hang || out.abort {
		return out
	}

	for _, rs := range r.GetResourceSpans() {
		for _, ss := range rs.GetScopeSpans() {
			for _, s := range ss.GetSpans() {
				b.spans = append(b.spans, s.GetName())
				b.traces[string(s.GetTraceId())] = true
			}
		}
	}
	return out
}

// wait blocks until ok, which is called with mu held, returns true.
func (b *backend) wait(t *testing.T, ok func() bool) {
	t.Helper()

	for {
		b.mu.Lock()
		good, more := ok(), b.more
		b.mu.Unlock()
		if good {
			return
		}

		select {
		case <-more:
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}

// waitProbes waits for n more probes. The exporter has then processed all but the last of them.
func (b *backend) waitProbes(t *testing.T, n int) {
	t.Helper()
	b.mu.Lock()
	until := b.probes + n
	b.mu.Unlock()
	b.wait(t, func() bool { return b.probes >= until })
}

func (b *backend) names() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.spans...)
}

func partial(rejected int64) *collectorv1.ExportTraceServiceResponse {
	if rejected == 0 {
		return &collectorv1.ExportTraceServiceResponse{}
	}
	return &collectorv1.ExportTraceServiceResponse{
		PartialSuccess: &collectorv1.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: "too old"},
	}
}

type traceService struct {
	collectorv1.UnimplementedTraceServiceServer
	b *backend
}

func (s traceService) Export(
	ctx context.Context, r *collectorv1.ExportTraceServiceRequest,
) (*collectorv1.ExportTraceServiceResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	header := make(http.Header)
	for name, values := range md {
		header[http.CanonicalHeaderKey(name)] = values
	}

	p := s.b.handle(r, header, "")
	if p.hang {
		<-ctx.Done()
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return partial(p.rejected), p.err
}

type zstdDecompressor struct{}

func (zstdDecompressor) Type() string { return "zstd" }

func (zstdDecompressor) Do(r io.Reader) ([]byte, error) {
	compressed, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return decompress("zstd", compressed)
}

func decompress(encoding string, body []byte) ([]byte, error) {
	var from io.Reader
	var err error
	switch encoding {
	case "gzip":
		from, err = gzip.NewReader(bytes.NewReader(body))
	case "zstd":
		from, err = zstd.NewReader(bytes.NewReader(body), zstd.WithDecoderConcurrency(1))
	default:
		err = errors.New("unknown encoding")
	}
	if err != nil {
		return nil, err
	}
	return io.ReadAll(from)
}

func (b *backend) serveHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	encoding := r.Header.Get("Content-Encoding")
	if encoding == "zstd" && b.noZstd {
		w.WriteHeader(http.StatusUnsupportedMediaType)
		return
	}
	if encoding != "" {
		body, err = decompress(encoding, body)
	}
	var request collectorv1.ExportTraceServiceRequest
	if err = errors.Join(err, proto.Unmarshal(body, &request)); err != nil || r.URL.Path != "/v1/traces" {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}

	p := b.handle(&request, r.Header, r.Proto)
	switch {
	case p.hang:
		<-r.Context().Done()
	case p.abort:
		panic(http.ErrAbortHandler)
	case p.status != 0:
		for name := range p.header {
			w.Header().Set(name, p.header.Get(name))
		}
		w.WriteHeader(p.status)
		_, _ = w.Write(p.body)
	case p.body != nil:
		_, _ = w.Write(p.body)
	default:
		resp, _ := proto.Marshal(partial(p.rejected))
		_, _ = w.Write(resp)
	}
}
