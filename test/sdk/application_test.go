package sdk

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/sdk/processor"
)

// forEachTransport runs test with OTLP/gRPC and with OTLP/HTTP.
func forEachTransport(t *testing.T, test func(t *testing.T, s *triflow, transport string)) {
	s := startTriflow(t)
	for _, transport := range []string{"grpc", "http"} {
		t.Run(transport, func(t *testing.T) { test(t, s, transport) })
	}
}

// newExporter returns an official OTLP exporter with short retry intervals.
func newExporter(t *testing.T, s *triflow, transport string) sdktrace.SpanExporter {
	var e sdktrace.SpanExporter
	var err error
	if transport == "grpc" {
		e, err = otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(s.grpc), otlptracegrpc.WithInsecure(),
			otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig{
				Enabled: true, InitialInterval: 50 * time.Millisecond, MaxInterval: 500 * time.Millisecond, MaxElapsedTime: waitTimeout,
			}))
	} else {
		e, err = otlptracehttp.New(t.Context(), otlptracehttp.WithEndpoint(s.http), otlptracehttp.WithInsecure(),
			otlptracehttp.WithCompression(otlptracehttp.GzipCompression),
			otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
				Enabled: true, InitialInterval: 50 * time.Millisecond, MaxInterval: 500 * time.Millisecond, MaxElapsedTime: waitTimeout,
			}))
	}
	require.NoError(t, err)
	return e
}

// application is an instrumented program that uses Triflow's span processor.
type application struct {
	t       *testing.T
	service string
	spans   *processor.Processor
	*sdktrace.TracerProvider
}

func newApplication(t *testing.T, service string, e sdktrace.SpanExporter, options ...processor.Option) *application {
	spans, err := processor.New(e, append([]processor.Option{processor.WithExportTimeout(waitTimeout)}, options...)...)
	require.NoError(t, err)
	res, err := resource.Merge(resource.Default(), resource.NewSchemaless(attribute.String("service.name", service)))
	require.NoError(t, err)
	a := &application{t, service, spans, sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithResource(res))}
	t.Cleanup(func() { _ = a.Shutdown(context.WithoutCancel(t.Context())) }) // the test may already have shut it down
	return a
}

// emit creates traces of two spans from different instrumentation scopes.
func (a *application) emit(traces int) {
	for range traces {
		ctx, root := a.Tracer("shop").Start(context.Background(), "GET /cart", trace.WithSpanKind(trace.SpanKindServer))
		_, child := a.Tracer("db").Start(ctx, "SELECT items", trace.WithSpanKind(trace.SpanKindClient))
		child.End()
		root.End()
	}
}

// emitConcurrently divides the traces among goroutines.
func (a *application) emitConcurrently(goroutines, traces int) {
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() { a.emit(traces / goroutines) })
	}
	all.Wait()
}

func (a *application) flush() {
	a.t.Helper()
	require.NoError(a.t, a.ForceFlush(a.t.Context()))
}

// blockingExporter blocks exports until release is closed.
type blockingExporter struct {
	sdktrace.SpanExporter
	entered chan struct{} // signaled when an export starts
	release chan struct{}
}

func (e blockingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	select {
	case e.entered <- struct{}{}:
	default:
	}
	<-e.release
	return e.SpanExporter.ExportSpans(ctx, spans)
}
