package sdk_test

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/sdk/degrade"
	"github.com/triflow/triflow/sdk/processor"
	"github.com/triflow/triflow/sdk/sampler"
)

// This example combines all packages. A real application would use an OTLP exporter:
//
//	exporter, err := otlptracegrpc.New(ctx, otlptracegrpc.WithEndpoint("localhost:4317"), otlptracegrpc.WithInsecure())
func Example() {
	exporter := tracetest.NewInMemoryExporter()

	degrader, err := degrade.New(retainingExporter{exporter}, degrade.WithKeys("http.request.body"))
	if err != nil {
		fmt.Println(err)
		return
	}

	spans, err := processor.New(degrader, processor.WithQueueSize(4096))
	if err != nil {
		fmt.Println(err)
		return
	}
	degrader.AdaptTo(spans.Pressure, time.Second)                              // remove detail under backpressure
	adaptive, err := sampler.NewAdaptive(1, 0.01, time.Second, spans.Pressure) // sample less under backpressure
	if err != nil {
		fmt.Println(err)
		return
	}

	provider := sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sdktrace.ParentBased(adaptive)),
		sdktrace.WithSpanProcessor(spans),
	)

	degrader.Set(degrade.Values) // manual override

	_, span := provider.Tracer("shop").Start(context.Background(), "POST /orders",
		trace.WithAttributes(attribute.String("http.request.body", `{"item": 7}`)))
	span.End()

	// Shutdown flushes the queue, so set a deadline in case the backend is unreachable.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := provider.Shutdown(ctx); err != nil {
		fmt.Println(err)
	}

	stats := spans.Stats()
	fmt.Println(stats.Exported, "exported,", stats.Dropped.Total(), "dropped")

	for _, a := range exporter.GetSpans()[0].Attributes[:1] {
		fmt.Println(a.Key, a.Value.AsInt64())
	}
	// Output:
	// 1 exported, 0 dropped
	// http.request.body.size 11
}

// retainingExporter keeps its spans after Shutdown.
type retainingExporter struct{ *tracetest.InMemoryExporter }

func (retainingExporter) Shutdown(context.Context) error { return nil }
