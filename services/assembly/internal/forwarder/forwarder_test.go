package forwarder

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newOfflineForwarder returns a forwarder whose only destination is unreachable.
func newOfflineForwarder(t *testing.T, maxBytes int64, logs io.Writer) (*Forwarder, sdkmetric.Reader) {
	reader := sdkmetric.NewManualReader()
	dropped, err := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test").Int64Counter("triflow.assembly.forward.dropped")
	require.NoError(t, err)

	deps := export.Deps{Now: time.Now, Rand: func() float64 { return 0 }, Log: slog.New(slog.NewTextHandler(logs, nil))}
	f, err := New(Config{URLs: []string{"grpc://127.0.0.1:9"}, MaxBytes: maxBytes}, deps, t.TempDir(), dropped)
	require.NoError(t, err)
	return f, reader
}

// droppedSpans reads the counter of spans that were not forwarded.
func droppedSpans(t *testing.T, reader sdkmetric.Reader) (spans uint64) {
	var metrics metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &metrics))

	for _, m := range metrics.ScopeMetrics[0].Metrics {
		if m.Name == "triflow.assembly.forward.dropped" {
			spans = uint64(m.Data.(metricdata.Sum[int64]).DataPoints[0].Value)
		}
	}
	return spans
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
		_, err := parseDestinations([]byte(text))
		for _, w := range want {
			require.ErrorContains(t, err, w)
		}
	}
}

func TestFullBacklogDropsOlderHalf(t *testing.T) {
	f, reader := newOfflineForwarder(t, 2*segmentBytes, io.Discard)
	const records = 50 // exceeds the limit
	for range records {
		require.NoError(t, f.Append(t.Context(), []tracestore.Fragment{{Spans: model.Spans{Request: make([]byte, recordBytes), Arrivals: []model.Arrival{{Spans: 3}}}}}))
	}

	dropped := droppedSpans(t, reader)
	require.Positive(t, dropped)
	require.Equal(t, uint64(3*records), dropped+f.destinations[0].checkpoint.Stats().Weight, "every span is either queued or counted as dropped")
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, f.Run(ctx))
}

func TestLargeTraceIsSplit(t *testing.T) {
	var logged bytes.Buffer
	f, reader := newOfflineForwarder(t, 1<<30, &logged)
	kept := func(trace, spans uint64, parts ...*tracev1.ResourceSpans) tracestore.Fragment {
		return tracestore.Fragment{Trace: TraceID(trace), Spans: model.Spans{Tenant: fmt.Sprint("tenant-", trace), Request: EncodeRequest(t, parts...), Arrivals: []model.Arrival{{Spans: spans}}}}
	}
	blob := func(trace, n uint64, size int) *tracev1.Span {
		return WithAttrs(NewSpan(trace, n, n-1, "big", KindInternal, 0, 10), StringAttr("blob", strings.Repeat("x", size)))
	}
	var large []*tracev1.Span

	for n := range uint64(17) {
		large = append(large, blob(1, n+1, 1<<20))
	}
	require.NoError(t, f.Append(t.Context(), []tracestore.Fragment{
		kept(1, 17, ServiceSpans("cart", large...)),
		kept(2, 3, ServiceSpans("cart", blob(2, 1, 1), blob(2, 2, segmentBytes), blob(2, 3, 1))),
		kept(3, 1, ServiceSpans("cart", blob(3, 1, segmentBytes))),
		kept(4, 4, ShopTrace(4)...),
	}), "oversized spans must not block the commit")

	spans := make(map[id.Trace]int)
	from := f.wal.Reader(1)
	for total := 0; total < 17+2+4; {
		r, err := new(walSource).entry(from.Next(t.Context()))
		require.NoError(t, err)
		var view otlp.Traces
		require.NoError(t, view.Scan(r.Payload, otlp.LevelFraming))
		require.Len(t, view.Spans, r.Items)
		require.LessOrEqual(t, len(r.Payload), maxRequestBytes)

		for _, s := range view.Spans {
			require.Equal(t, fmt.Sprint("tenant-", s.Trace[15]), r.Tenant)
			spans[s.Trace]++
		}

		total += len(view.Spans)
	}
	require.Equal(t, map[id.Trace]int{TraceID(1): 17, TraceID(2): 2, TraceID(4): 4}, spans)
	require.Equal(t, uint64(2), droppedSpans(t, reader))
	require.Equal(t, 1, strings.Count(logged.String(), "level=WARN"), logged.String())
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, f.Run(ctx))
}

func TestSplitDoesNotRepeatLargeResource(t *testing.T) {
	var spans []*tracev1.Span
	for n := range uint64(100) {
		spans = append(spans, WithAttrs(NewSpan(1, n+1, 0, "small", KindInternal, 0, 10), StringAttr("blob", strings.Repeat("x", 20<<10))))
	}

	large := ServiceSpans("cart", spans...)
	large.Resource.Attributes = append(large.Resource.Attributes, StringAttr("blob", strings.Repeat("x", maxRequestBytes)))
	request := otlp.Part{Bytes: EncodeRequest(t, large, large), Items: 2 * len(spans)}
	parts, err := split(request)
	require.NoError(t, err)

	size, items := 0, 0
	for _, p := range parts {
		size, items = size+len(p.Bytes), items+p.Items
	}
	require.Equal(t, request.Items, items)
	require.Less(t, size, 2*len(request.Bytes))
}

func TestRemovingDestinationWithBacklogNeedsConfirmation(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "forward")
	deps := export.Deps{Now: time.Now, Rand: func() float64 { return 0 }, Log: slog.New(slog.DiscardHandler)}
	stopped, stop := context.WithCancel(t.Context())
	stop()

	configured := Config{URLs: []string{"grpc://127.0.0.1:9"}, MaxBytes: 2 * segmentBytes}

	f, err := New(configured, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	require.NoError(t, f.Append(t.Context(), []tracestore.Fragment{{Spans: model.Spans{Request: make([]byte, 10), Arrivals: []model.Arrival{{Spans: 3}}}}}))
	require.NoError(t, f.Run(stopped))

	file := filepath.Join(t.TempDir(), "destinations.yaml")
	require.NoError(t, os.WriteFile(file, []byte("destinations: [{name: other, endpoints: [{url: 'grpc://127.0.0.1:9'}]}]"), 0o600))

	for _, cfg := range []Config{{}, {ConfigFile: file}, {DiscardBacklog: []string{"other"}}} {
		cfg.MaxBytes = configured.MaxBytes

		_, err = New(cfg, deps, dir, noop.Int64Counter{})
		require.ErrorContains(t, err, "the removed destination forward has a backlog of 3 spans")
		require.ErrorContains(t, err, "--assembly-forward-discard-backlog=forward")
	}

	f, err = New(configured, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	require.EqualValues(t, 3, f.destinations[0].checkpoint.Stats().Weight, "the backlog is kept")
	require.NoError(t, f.Run(stopped))

	f, err = New(Config{MaxBytes: configured.MaxBytes, DiscardBacklog: []string{"forward"}}, deps, dir, noop.Int64Counter{})
	require.NoError(t, err)
	require.Nil(t, f)
	require.NoDirExists(t, dir)
}
