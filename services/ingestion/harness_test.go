package ingestion

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

func TestMain(m *testing.M) {
	// A Redis client closed during an outage keeps dialing for up to a second.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// RawCodec is a gRPC client codec for messages that are already encoded.
type raw struct{}

// Name implements encoding.CodecV2.
func (raw) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (raw) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

// Unmarshal implements encoding.CodecV2.
func (raw) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// TraceExport is the gRPC method that exports traces.
const traceExport = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"

// ExportMethods lists the gRPC export methods by signal.
var exports = [3]string{
	traceExport,
	"/opentelemetry.proto.collector.logs.v1.LogsService/Export",
	"/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
}

// Sink is a consumer that sends batches to Got. It blocks until Open is closed.
type sink struct {
	Open chan struct{}
	Got  chan handoff.Batch
}

// NewSink returns a blocked Sink.
func newSink() *sink { return &sink{Open: make(chan struct{}), Got: make(chan handoff.Batch, 4096)} }

// Push implements handoff.Consumer.
func (s *sink) Push(ctx context.Context, b handoff.Batch) error {
	select {
	case <-s.Open:
	case <-ctx.Done():
		return ctx.Err()
	}
	b.Payload = bytes.Clone(b.Payload) // tests read it after Done
	s.Got <- b
	b.Done()
	return nil
}

func smallConfig() Config {
	c := settings.Defaults[Config]()
	c.GRPC, c.HTTP = "127.0.0.1:0", "127.0.0.1:0"
	c.MaxBytes, c.InFlightBytes, c.SegmentBytes, c.WALBytes = 1<<16, 1<<20, 1<<17, 1<<18
	return c
}

func largeWALConfig() Config {
	c := smallConfig()
	c.SegmentBytes, c.WALBytes = 4<<20, 64<<20
	return c
}

type testService struct {
	*Service
	Sink *sink
	Conn *grpc.ClientConn
	URL  string
	stop func()
}

func start(t testing.TB, cfg Config, dir string, to *sink) *testService {
	return startWith(t, cfg, dir, to, noop.Meter{})
}

func startWith(t testing.TB, cfg Config, dir string, to *sink, meter metric.Meter, change ...func(*Deps)) *testService {
	return startWithConsumer(t, cfg, dir, to, to, meter, change...)
}

// startWithConsumer sends traces to their own consumer and the other signals to the sink.
func startWithConsumer(t testing.TB, cfg Config, dir string, traces handoff.Receiver, to *sink, meter metric.Meter, change ...func(*Deps)) *testService {
	deps := Deps{Log: slog.New(slog.DiscardHandler), Meter: meter, Now: time.Now, Rand: rand.Float64, Dir: dir, Traces: traces, Logs: to, Metrics: to, Dial: dial}
	for _, c := range change {
		c(&deps)
	}
	s, err := New(cfg, deps)
	require.NoError(t, err)
	s.buffers.OnFree = func(b []byte) { // whoever still reads is found out
		for i := range b {
			b[i] = 0xff
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	g, h := s.Addrs()
	conn, err := grpc.NewClient("passthrough:///"+g.String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	stop := sync.OnceFunc(func() {
		require.NoError(t, conn.Close())
		http.DefaultClient.CloseIdleConnections()
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return &testService{Service: s, Sink: to, Conn: conn, URL: "http://" + h.String(), stop: stop}
}

func dial(address string) (grpc.ClientConnInterface, func() error, error) {
	conn, err := rpc.Dial("passthrough:///"+address, time.Minute)
	if err != nil {
		return nil, nil, err
	}
	return conn, conn.Close, nil
}

// Span returns a span whose IDs repeat the byte n.
func span(n byte) *tracev1.Span {
	return &tracev1.Span{TraceId: bytes.Repeat([]byte{n}, 16), SpanId: bytes.Repeat([]byte{n}, 8), Name: "GET /cart"}
}

// Request returns an encoded export request.
func request(t testing.TB, spans ...*tracev1.Span) []byte {
	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}}}}})
	require.NoError(t, err)
	return b
}

// Gzip compresses b with gzip.
func packed(t testing.TB, b []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, err := z.Write(b)
	require.NoError(t, err)
	require.NoError(t, z.Close())
	return out.Bytes()
}

// Compress compresses b with gzip or zstd.
func packedBy(t testing.TB, encoding string, b []byte) []byte {
	if encoding == "gzip" {
		return packed(t, b)
	}
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	require.NoError(t, err)
	defer z.Close()
	return z.EncodeAll(b, nil)
}

// Do sends an HTTP request and returns the response and its body.
func (r *testService) Do(t testing.TB, method, path, kind, encoding string, b []byte) (*http.Response, string) {
	req, err := http.NewRequestWithContext(t.Context(), method, r.URL+path, bytes.NewReader(b))
	require.NoError(t, err)
	req.Header.Set("Content-Type", kind)
	if encoding != "" {
		req.Header.Set("Content-Encoding", encoding)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp, strings.ToValidUTF8(string(body), "")
}

// Export sends an encoded trace request over gRPC.
func (r *testService) Export(t testing.TB, b []byte, opts ...grpc.CallOption) ([]byte, error) {
	var out []byte
	err := r.Conn.Invoke(t.Context(), traceExport, b, &out, append(opts, grpc.ForceCodecV2(raw{}))...)
	return out, err
}

// RequireServing checks that a valid request reaches the sink over both transports.
func (r *testService) RequireServing(t testing.TB) {
	t.Helper()
	out, err := r.Export(t, request(t, span(1)))
	require.NoError(t, err)
	require.Empty(t, out)
	resp, body := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", request(t, span(1)))
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
	for range 2 {
		require.Equal(t, 1, (<-r.Sink.Got).Items)
	}
}

// ExhaustMemory reserves all request memory, across many tenants, until release is called.
func (r *testService) crowd(t testing.TB) (release func()) {
	var all []*admission.Request
	for i := range 64 {
		in, v := r.admission.Begin(time.Now(), "crowd-"+strconv.Itoa(i), otlp.SignalTraces)
		require.NotEqual(t, admission.Malformed, v.Reason)
		for !v.Rejected() {
			v = in.Reserve(time.Now(), 512)
		}
		all = append(all, &in)
	}
	return func() {
		for _, in := range all {
			in.End(time.Now())
		}
	}
}
