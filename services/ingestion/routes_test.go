package ingestion

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/internal/testing/loopback"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// traceBackend is an OTLP server that records spans.
type traceBackend struct {
	collectorv1.UnimplementedTraceServiceServer
	got chan *tracev1.Span
}

func (b *traceBackend) Export(_ context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	for _, rs := range r.GetResourceSpans() {
		for _, ss := range rs.GetScopeSpans() {
			for _, s := range ss.GetSpans() {
				b.got <- s
			}
		}
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// serve listens on address until stop is called.
func (b *traceBackend) serve(t *testing.T, address string) (stop func()) {
	l, err := net.Listen("tcp", address)
	require.NoError(t, err)

	g := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(g, b)

	ended := make(chan struct{})
	go func() { defer close(ended); _ = g.Serve(l) }()
	return func() { g.Stop(); <-ended }
}

const routesText = `
destinations:
  - name: mirror
    endpoints: [{url: "grpc://%s"}]
pipelines:
  - name: copy
    signal: traces
    stages:
      - filter: {drop: ['span.name == "GET /healthz"']}
      - route: {when: ['otelcol.client.metadata["tenant"][0] == "acme"'], to: [service, mirror]}
`

func routesConfig(t *testing.T, text string) Config {
	cfg := largeWALConfig()
	cfg.Routes = filepath.Join(t.TempDir(), "routes.yaml")
	require.NoError(t, os.WriteFile(cfg.Routes, []byte(text), 0o600))
	return cfg
}

func namedSpan(name string, n byte) *tracev1.Span {
	s := ingesttest.Span(n)
	s.Name = name
	return s
}

func TestRoutingResumesAfterRestart(t *testing.T) {
	t.Parallel()

	mirror := &traceBackend{got: make(chan *tracev1.Span, 100)}
	ports, err := loopback.Ports(1)
	require.NoError(t, err)

	at := "127.0.0.1:" + ports[0]
	stop := mirror.serve(t, at)
	defer func() { stop() }()

	cfg, dir := routesConfig(t, fmt.Sprintf(routesText, at)), t.TempDir()
	to := ingesttest.NewSink()
	close(to.Open)
	r := start(t, cfg, dir, to)
	send := func(r *testService, tenant string, spans ...*tracev1.Span) {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", tenant)
		var out []byte
		require.NoError(t, r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, spans...), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
	}
	send(r, "acme", namedSpan("GET /healthz", 1), namedSpan("GET /cart", 2))
	send(r, "globex", namedSpan("GET /cart", 3))
	send(r, "acme", namedSpan("GET /healthz", 4))
	send(r, "acme", namedSpan("GET /pay", 5))
	require.ElementsMatch(t, []string{"GET /cart", "GET /pay"}, []string{(<-mirror.got).GetName(), (<-mirror.got).GetName()},
		"only acme is mirrored")

	for range 3 {
		require.Equal(t, 1, (<-to.Got).Items)
	}
	require.Eventually(t, func() bool { return r.router.Streams()[0].Ledger().GetDone() == 5 }, 10*time.Second, time.Millisecond)

	require.Eventually(t, func() bool { return r.router.Streams()[0].Routes()[0].Status().GetBacklogItems() == 0 }, 10*time.Second, time.Millisecond)
	stop() // a backend outage must not affect the consuming service
	send(r, "acme", namedSpan("GET /late", 6))
	require.Equal(t, 1, (<-to.Got).Items)
	list, err := r.api.ListDestinations(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, list.GetDestinations(), 4)
	require.Equal(t, "mirror", list.GetDestinations()[3].GetName())
	require.Equal(t, "grpc://"+at, list.GetDestinations()[3].GetEndpoints()[0].GetAddress())
	r.stop()

	stop = mirror.serve(t, at)
	r = start(t, cfg, dir, to)
	require.Equal(t, "GET /late", (<-mirror.got).GetName())
	flow, err := r.api.GetDataFlow(t.Context(), nil)
	require.NoError(t, err)
	require.NotEmpty(t, flow.GetEdges())
	r.stop()

	cfg.Routes = "" // removing a destination removes its checkpoint
	r = start(t, cfg, dir, to)
	require.Len(t, r.queues[0].WAL().Checkpoints(), 1)
}

func TestExcessBacklogIsSkippedAndReported(t *testing.T) {
	t.Parallel()

	text := strings.Replace(fmt.Sprintf(routesText, "127.0.0.1:1"), "    endpoints", "    max_backlog_bytes: 1000\n    endpoints", 1)
	to := ingesttest.NewSink()
	close(to.Open)
	r := start(t, routesConfig(t, text), t.TempDir(), to)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", "acme")
	for i := range 200 {
		var out []byte
		require.NoError(t, r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, namedSpan("GET /"+strings.Repeat("x", 1000), byte(i+1))), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
		<-to.Got
	}
	var last *ingestionv1.Destination
	require.Eventually(t, func() bool {
		list, err := r.api.ListDestinations(t.Context(), nil)
		require.NoError(t, err)

		last = list.GetDestinations()[3]
		return last.GetDropped() > 100
	}, 20*time.Second, 10*time.Millisecond)
	require.Equal(t, "mirror", r.waitForFault(t, ingestionv1.FaultClass_FAULT_CLASS_OMISSION).GetSubject())
}

func TestInvalidRoutesListAllErrors(t *testing.T) {
	t.Parallel()

	for text, wants := range map[string][]string{
		"destinations: [{name: service, endpoints: [{url: x}], max_backlog_bytes: -1}]\npipelines: [{name: a, signal: traces, stages: [{filter: {drop: ['span.nam == 1']}}]}]": {
			"destinations[0].name", "destinations[0].max_backlog_bytes must not be negative, got -1", "endpoints[0].url", "pipelines[0].stages[0].filter.drop",
		},
		"colour: 3": {"colour"},
		"destinations: [{name: a, compression: lzma, tenant_header: 'a b', batch: {items: -1, linger: -1s}, endpoints: [{url: 'https://a', tls: {insecure_skip_verify: true}}, {url: 'https://b', secrets: {Authorization: {prefix: a}}}]}]": {
			`compression must be gzip, zstd or none, got "lzma"`, "tenant_header must be", `got "a b"`,
			"batch.items must be positive, got -1", "batch.linger must be positive, got -1s",
			"endpoints[0].tls.insecure_skip_verify is not supported", "endpoints[1].secrets.Authorization.env or file must be set",
		},
		"destinations: [{name: a, endpoints: [{url: 'grpc://a:1'}], split: {items: -1, bytes: 10}}]": {
			"destinations[0].split.items must not be negative, got -1", "destinations[0].split.bytes must be 0 or at least 1024, got 10",
		},
		"pipelines: [{name: a, signal: traces, stages: [{route: {to: [nowhere]}}]}]": {"nowhere"},
	} {
		_, err := New(routesConfig(t, text), Deps{Rand: rand.Float64, Now: time.Now})
		for _, want := range wants {
			require.ErrorContains(t, err, want)
		}
	}
}
