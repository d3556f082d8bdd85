package processor

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// batchRecorder records the spans of each export separately.
type batchRecorder struct {
	fakeExporter
	got *[]tracetest.SpanStubs
}

func (b batchRecorder) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e := tracetest.NewInMemoryExporter()
	if err := e.ExportSpans(ctx, spans); err != nil {
		return err
	}

	*b.got = append(*b.got, e.GetSpans())
	return nil
}

func TestOnlyFirstSpanCarriesSequence(t *testing.T) {
	var got []tracetest.SpanStubs
	p := start(t, batchRecorder{got: &got}, WithBatchSize(4))
	other := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(p), sdktrace.WithSpanProcessor(other),
		sdktrace.WithRawSpanLimits(sdktrace.SpanLimits{AttributeCountLimit: 1, EventCountLimit: 1, LinkCountLimit: 1}))
	tracer := provider.Tracer("shop")

	for i := range 10 {
		_, s := tracer.Start(t.Context(), "span")
		s.SetAttributes(attribute.Int("i", i))
		s.End()
	}
	require.NoError(t, provider.Shutdown(t.Context()))

	stream := got[0][0].Attributes[1].Value.AsString()
	require.Regexp(t, "^[0-9a-f]{16}$", stream)

	next := 0
	for _, batch := range got {
		for i, s := range batch {
			want := []attribute.KeyValue{attribute.Int("i", next+i)}
			if i == 0 {
				want = append(want, StreamKey.String(stream), FirstKey.Int(next+1), CountKey.Int(len(batch)))
			}
			require.Equal(t, want, s.Attributes)
		}

		next += len(batch)
	}
	require.Equal(t, 10, next)

	for i, s := range other.Ended() {
		require.Equal(t, []attribute.KeyValue{attribute.Int("i", i)}, s.Attributes(), "other processors must see the original span")
	}
}

func TestStreamIDsAreUnique(t *testing.T) {
	var got []tracetest.SpanStubs
	for range 2 {
		p := start(t, batchRecorder{got: &got})
		endSpans(p, 1)
		require.NoError(t, p.Shutdown(t.Context()))
	}
	require.NotEqual(t, got[0][0].Attributes[0].Value, got[1][0].Attributes[0].Value)
	require.Equal(t, got[0][0].Attributes[1:], got[1][0].Attributes[1:], "both begin at 1")
}

func TestUnsampledSpansAreIgnored(t *testing.T) {
	p := start(t, fakeExporter{})
	p.OnEnd(tracetest.SpanStub{Name: "recorded only"}.Snapshot())
	require.NoError(t, p.Shutdown(t.Context()))
	require.Zero(t, p.Stats().Offered)
}

func TestMetrics(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	fail := false
	p := start(t, fakeExporter{export: func(context.Context, []sdktrace.ReadOnlySpan) error {
		if fail {
			return fmt.Errorf("rejected")
		}
		return nil
	}}, WithMeterProvider(meters))
	endSpans(p, 3)
	require.NoError(t, p.ForceFlush(t.Context()))

	fail = true
	endSpans(p, 2)
	require.Error(t, p.ForceFlush(t.Context()))
	endSpans(p, 1)
	require.Equal(t, map[string]int64{
		"triflow.processor.spans.offered": 6, "triflow.processor.spans.exported": 3, "triflow.processor.queue.size": 1,
		"triflow.processor.spans.dropped queue_full": 0, "triflow.processor.spans.dropped export_failed": 2,
		"triflow.processor.spans.dropped shutdown": 0,
	}, collect(t, reader))

	fail = false
	require.NoError(t, p.Shutdown(t.Context()))
	require.Empty(t, collect(t, reader))
}

// collect returns all data points, keyed by metric name and reason.
func collect(t *testing.T, reader sdkmetric.Reader) map[string]int64 {
	t.Helper()
	var all metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &all))

	got := map[string]int64{}
	points := func(name string, ps []metricdata.DataPoint[int64]) {
		for _, p := range ps {
			key := name
			if reason, ok := p.Attributes.Value("reason"); ok {
				key += " " + reason.AsString()
			}

			got[key] = p.Value
		}
	}

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				points(m.Name, data.DataPoints)
			case metricdata.Gauge[int64]:
				points(m.Name, data.DataPoints)
			}
		}
	}
	return got
}

func TestInvalidOptions(t *testing.T) {
	_, err := New(nil, WithQueueSize(-1), WithBatchSize(0), WithDelay(0), WithExportTimeout(-1))
	for _, wantErr := range []string{
		"exporter must not be nil", "queue size must be between 1 and 16777216, got -1", "batch size must", "delay must be at least 1ms, got 0s", "timeout must be at least 1ms, got -1ns",
	} {
		require.ErrorContains(t, err, wantErr)
	}
}

func TestOnEndDoesNotAllocate(t *testing.T) {
	s := testSpan()
	e, unblock := blockingExporter()
	free := start(t, fakeExporter{}) // the batch never fills, so the worker does not run and allocate
	held := start(t, e, WithQueueSize(64), WithBatchSize(8))
	require.Zero(t, testing.AllocsPerRun(500, func() { free.OnEnd(s) }), "queued")
	require.Zero(t, testing.AllocsPerRun(500, func() { held.OnEnd(s) }), "queued or dropped")
	unblock()
	require.NoError(t, free.Shutdown(t.Context()))
	require.NoError(t, held.Shutdown(t.Context()))
}
