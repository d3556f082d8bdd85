package assembly

import (
	"context"
	"fmt"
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
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/assembly/internal/forwarder"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// fakeBackend is an OTLP trace server.
type fakeBackend struct {
	collectorv1.UnimplementedTraceServiceServer
	mu       sync.Mutex // guards all fields
	spans    map[id.Trace]int
	received chan struct{}
	token    string // from the last request
}

// newBackend serves a fakeBackend until the test ends.
func newBackend(t *testing.T) (b *fakeBackend, at string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	b, server, served := &fakeBackend{spans: map[id.Trace]int{}, received: make(chan struct{}, 10)}, grpc.NewServer(), make(chan error)
	collectorv1.RegisterTraceServiceServer(server, b)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		require.NoError(t, <-served)
	})
	return b, "grpc://" + l.Addr().String()
}

func (b *fakeBackend) Export(ctx context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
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
		b.received <- struct{}{}
	}
	return new(collectorv1.ExportTraceServiceResponse), nil
}

func TestForwardingSurvivesOutageAndRestart(t *testing.T) {
	t.Parallel()

	at, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	cfg := settings.Defaults[Config]()
	cfg.TraceIdleTimeout, cfg.Forward = 100*time.Millisecond, []string{"grpc://" + at.Addr().String()}
	dir := t.TempDir()
	run := func() (s *Service, end func()) {
		s, err := New(cfg, Deps{
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Rand: func() float64 { return 0 }, Dir: dir,
			Sampling: newFakeSampler(), Anomaly: new(fakeAnomaly), Series: new(fakeAnomaly),
		})
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		return s, func() { cancel(); require.NoError(t, <-ended) }
	}
	s, end := run()
	done := make(chan struct{}, 2)

	for n, parts := range [][]byte{EncodeRequest(t, ShopTrace(1)...), EncodeRequest(t, unwanted(ShopTrace(2)...)...)} {
		require.NoError(t, s.Push(t.Context(), handoff.Batch{
			Sender: "a", Position: uint64(n + 1), Items: 4, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: parts, Done: func() { done <- struct{}{} },
		}))
	}
	<-done
	<-done
	end() // the backend is not serving yet

	b := &fakeBackend{spans: map[id.Trace]int{}, received: make(chan struct{}, 10)}
	server := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, b)

	served := make(chan error)
	go func() { served <- server.Serve(at) }()

	_, end = run()
	<-b.received
	end()
	server.Stop()
	require.NoError(t, <-served)
	require.Equal(t, map[id.Trace]int{TraceID(1): 4}, b.spans)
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
	cfg := forwarder.Config{URLs: []string{firstAt}, ConfigFile: file, MaxBytes: 1 << 30}
	deps := export.Deps{
		Now: time.Now, Rand: func() float64 { return 0 }, Log: slog.New(slog.DiscardHandler),
		LookupEnv: func(name string) (string, bool) { return "s3cret", name == "TEMPO_TOKEN" },
	}
	f, err := forwarder.New(cfg, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- f.Run(ctx) }()
	require.NoError(t, f.Append(t.Context(), []tracestore.Fragment{NewFragment(t, 1, EncodeRequest(t, ShopTrace(1)...))}))
	<-first.received
	<-second.received
	stop()
	require.NoError(t, <-ended)

	for _, b := range []*fakeBackend{first, second} {
		require.Equal(t, map[id.Trace]int{TraceID(1): 4}, b.spans)
	}
	require.Equal(t, []string{"", "Bearer s3cret"}, []string{first.token, second.token})

	// An unreachable destination keeps its checkpoint when another one is removed.
	cfg.URLs = nil
	f, err = forwarder.New(cfg, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	require.NoError(t, f.Run(ctx))

	backlog, err := wal.Open(dir, wal.Options{SegmentBytes: 16 << 20, MaxBytes: cfg.MaxBytes, Log: deps.Log})
	require.NoError(t, err)

	waiting := make(map[string]uint64)
	for _, m := range backlog.Checkpoints() {
		waiting[m.Name] = m.Records
	}
	require.Equal(t, map[string]uint64{"": 0, "tempo": 0, "offline": 1}, waiting)
	require.NoError(t, backlog.Close())
}
