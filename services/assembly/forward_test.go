package assembly

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// fakeBackend is an OTLP trace server.
type backend struct {
	collectorv1.UnimplementedTraceServiceServer
	mu    sync.Mutex // guards all fields
	spans map[id.Trace]int
	more  chan struct{}
	token string // from the last request
}

// newBackend serves a fakeBackend until the test ends.
func newBackend(t *testing.T) (b *backend, at string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	b, server, served := &backend{spans: map[id.Trace]int{}, more: make(chan struct{}, 10)}, grpc.NewServer(), make(chan error)
	collectorv1.RegisterTraceServiceServer(server, b)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		require.NoError(t, <-served)
	})
	return b, "grpc://" + l.Addr().String()
}

func (b *backend) Export(ctx context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.token = strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), "")
	for _, rs := range r.GetResourceSpans() {
		for _, ss := range rs.GetScopeSpans() {
			for _, s := range ss.GetSpans() {
				b.spans[id.Trace(s.GetTraceId())]++
			}
		}
	}
	if len(r.GetResourceSpans()) > 0 { // empty requests are health probes
		b.more <- struct{}{}
	}
	return new(collectorv1.ExportTraceServiceResponse), nil
}

func TestForwardingSurvivesOutageAndRestart(t *testing.T) {
	t.Parallel()
	at, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	cfg := settings.Defaults[Config]()
	cfg.Quiet, cfg.Forward = 100*time.Millisecond, []string{"grpc://" + at.Addr().String()}
	dir := t.TempDir()
	run := func() (s *Service, end func()) {
		s, err := New(cfg, Deps{
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Rand: func() float64 { return 0 }, Dir: dir,
			Sampling: newVoter(), Anomaly: new(watcher), Series: new(watcher),
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		return s, func() { cancel(); require.NoError(t, <-ended) }
	}
	s, end := run()
	done := make(chan struct{}, 2)
	for n, parts := range [][]byte{payload(t, shop(1)...), payload(t, unwanted(shop(2)...)...)} {
		require.NoError(t, s.Push(t.Context(), handoff.Batch{
			Sender: "a", Position: uint64(n + 1), Items: 4, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: parts, Done: func() { done <- struct{}{} },
		}))
	}
	<-done
	<-done
	end() // the backend is not serving yet

	b := &backend{spans: map[id.Trace]int{}, more: make(chan struct{}, 10)}
	server := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, b)
	served := make(chan error)
	go func() { served <- server.Serve(at) }()
	_, end = run()
	<-b.more
	end()
	server.Stop()
	require.NoError(t, <-served)
	require.Equal(t, map[id.Trace]int{traceOf(1): 4}, b.spans)
}

func TestForwardToMultipleDestinations(t *testing.T) {
	t.Parallel()
	first, firstAt := newBackend(t)
	second, secondAt := newBackend(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "backends.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `destinations:
  - name: tempo
    endpoints: [{url: %q, secrets: {Authorization: {env: TEMPO_TOKEN, prefix: "Bearer "}}}]
  - name: offline
    endpoints: [{url: "grpc://127.0.0.1:9"}]
`, secondAt), 0o600))
	cfg := forwardConfig{URLs: []string{firstAt}, ConfigFile: file, MaxBytes: 1 << 30}
	deps := export.Deps{
		Now: time.Now, Rand: func() float64 { return 0 }, Log: slog.New(slog.DiscardHandler),
		LookupEnv: func(name string) (string, bool) { return "s3cret", name == "TEMPO_TOKEN" },
	}
	f, err := newForwarder(cfg, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- f.run(ctx) }()
	require.NoError(t, f.take(t.Context(), []Fragment{fragment(t, 1, payload(t, shop(1)...))}))
	<-first.more
	<-second.more
	stop()
	require.NoError(t, <-ended)
	for _, b := range []*backend{first, second} {
		require.Equal(t, map[id.Trace]int{traceOf(1): 4}, b.spans)
	}
	require.Equal(t, []string{"", "Bearer s3cret"}, []string{first.token, second.token})

	// An unreachable destination keeps its checkpoint when another one is removed.
	cfg.URLs = nil
	f, err = newForwarder(cfg, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	require.NoError(t, f.run(ctx))
	backlog, err := wal.Open(dir, wal.Options{SegmentBytes: 16 << 20, MaxBytes: cfg.MaxBytes, Log: deps.Log})
	require.NoError(t, err)
	waiting := make(map[string]uint64)
	for _, m := range backlog.Marks() {
		waiting[m.Name] = m.Records
	}
	require.Equal(t, map[string]uint64{"": 0, "tempo": 0, "offline": 1}, waiting)
	require.NoError(t, backlog.Close())
}

func TestParseDestinationsErrors(t *testing.T) {
	for text, want := range map[string][]string{
		"": {"destinations must not be empty"},
		"destinations: [{name: a, endpoint: []}]": {"field endpoint not found"},
		"destinations: [{name: a, endpoints: [{url: 'grpc://a'}]}, {name: a, endpoints: [{url: 'grpc://a:1', tls: {ca_file: ca.pem}}]}]": {
			"destinations[0]: export: endpoints[0].url", `destinations[1].name "a" is already in use`, "destinations[1]: export: endpoints[0].tls",
		},
		"destinations: [{name: forward, endpoints: [{url: 'grpc://a:1'}]}]": {`destinations[0].name "forward" is already in use`},
	} {
		_, err := parseBackends([]byte(text))
		for _, w := range want {
			require.ErrorContains(t, err, w)
		}
	}
}

func TestFullBacklogDropsOlderHalf(t *testing.T) {
	f, reader := newOfflineForwarder(t, 2*forwardSegment, io.Discard)
	const records = 50 // exceeds the limit
	for range records {
		require.NoError(t, f.take(t.Context(), []Fragment{{Spans: Spans{Request: make([]byte, forwardRecord), Arrivals: []Arrival{{Spans: 3}}}}}))
	}
	passed := passedOver(t, reader)
	require.Positive(t, passed)
	require.Equal(t, uint64(3*records), passed+f.ways[0].mark.Stats().Weight, "every span is either queued or counted as dropped")
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, f.run(ctx))
}

func TestLargeTraceIsSplit(t *testing.T) {
	var logged bytes.Buffer
	f, reader := newOfflineForwarder(t, 1<<30, &logged)
	kept := func(trace, spans uint64, parts ...*tracev1.ResourceSpans) Fragment {
		return Fragment{Trace: traceOf(trace), Spans: Spans{Request: payload(t, parts...), Arrivals: []Arrival{{Spans: spans}}}}
	}
	blob := func(trace, n uint64, size int) *tracev1.Span {
		return with(span(trace, n, n-1, "big", internal, 0, 10), text("blob", strings.Repeat("x", size)))
	}
	var large []*tracev1.Span
	for n := range uint64(17) {
		large = append(large, blob(1, n+1, 1<<20))
	}
	require.NoError(t, f.take(t.Context(), []Fragment{
		kept(1, 17, from("cart", large...)),
		kept(2, 3, from("cart", blob(2, 1, 1), blob(2, 2, forwardSegment), blob(2, 3, 1))),
		kept(3, 1, from("cart", blob(3, 1, forwardSegment))),
		kept(4, 4, shop(4)...),
	}), "oversized spans must not block the commit")

	spans := make(map[id.Trace]int)
	from := f.log.Reader(1)
	for total := 0; total < 17+2+4; {
		r, err := from.Next(t.Context())
		require.NoError(t, err)
		var view otlp.Traces
		require.NoError(t, view.Scan(r.Data, otlp.LevelFraming))
		require.Len(t, view.Spans, int(r.Weight))
		require.LessOrEqual(t, len(r.Data), forwardRequest)
		for _, s := range view.Spans {
			spans[s.Trace]++
		}
		total += len(view.Spans)
	}
	require.Equal(t, map[id.Trace]int{traceOf(1): 17, traceOf(2): 2, traceOf(4): 4}, spans)
	require.Equal(t, uint64(2), passedOver(t, reader))
	require.Equal(t, 1, strings.Count(logged.String(), "level=WARN"), logged.String())
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, f.run(ctx))
}

func TestSplitDoesNotRepeatLargeResource(t *testing.T) {
	var spans []*tracev1.Span
	for n := range uint64(100) {
		spans = append(spans, with(span(1, n+1, 0, "small", internal, 0, 10), text("blob", strings.Repeat("x", 20<<10))))
	}
	large := from("cart", spans...)
	large.Resource.Attributes = append(large.Resource.Attributes, text("blob", strings.Repeat("x", forwardRequest)))
	whole := otlp.Part{Bytes: payload(t, large, large), Items: 2 * len(spans)}
	parts, err := split(whole)
	require.NoError(t, err)
	size, items := 0, 0
	for _, p := range parts {
		size, items = size+len(p.Bytes), items+p.Items
	}
	require.Equal(t, whole.Items, items)
	require.Less(t, size, 2*len(whole.Bytes))
}

// droppedSpans reads the counter of spans that were not forwarded.
func passedOver(t *testing.T, reader sdkmetric.Reader) (spans uint64) {
	var figures metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &figures))
	for _, m := range figures.ScopeMetrics[0].Metrics {
		if m.Name == "triflow.assembly.forward.dropped" {
			spans = uint64(m.Data.(metricdata.Sum[int64]).DataPoints[0].Value)
		}
	}
	return spans
}

func TestLongestServiceMaxWaitApplies(t *testing.T) {
	b := newBench(t, func(c *Config) {
		c.Deadlines = map[string]time.Duration{"batch": 45 * time.Second, "fast": 5 * time.Second}
	})
	defer b.close()
	b.push(1, from("cart", span(1, 2, 1, "work", internal, 0, 10)))
	b.push(2, from("cart", span(2, 2, 1, "work", internal, 0, 10)), from("batch", span(2, 3, 2, "work", internal, 0, 10)))
	b.push(3, from("fast", span(3, 2, 1, "work", internal, 0, 10)))
	for _, open := range []struct {
		after  time.Duration
		traces uint64
	}{{4 * time.Second, 3}, {2 * time.Second, 2}, {26 * time.Second, 1}, {12 * time.Second, 1}, {3 * time.Second, 0}} {
		b.wait(open.after)
		require.Equal(t, open.traces, b.balanced().GetTracesOpen(), "after another %v", open.after)
	}
}

// newOfflineForwarder returns a forwarder whose only destination is unreachable.
func newOfflineForwarder(t *testing.T, maxBytes int64, logs io.Writer) (*forwarder, sdkmetric.Reader) {
	reader := sdkmetric.NewManualReader()
	dropped, err := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test").Int64Counter("triflow.assembly.forward.dropped")
	require.NoError(t, err)
	deps := export.Deps{Now: time.Now, Rand: func() float64 { return 0 }, Log: slog.New(slog.NewTextHandler(logs, nil))}
	f, err := newForwarder(forwardConfig{URLs: []string{"grpc://127.0.0.1:9"}, MaxBytes: maxBytes}, deps, t.TempDir(), dropped)
	require.NoError(t, err)
	return f, reader
}
