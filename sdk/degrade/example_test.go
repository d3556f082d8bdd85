package degrade_test

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/sdk/degrade"
)

// Flags can be changed at run time.
func ExampleExporter_Set() {
	memory := tracetest.NewInMemoryExporter()
	degrader, err := degrade.New(memory, degrade.WithKeys("http.request.body"))
	if err != nil {
		fmt.Println(err)
		return
	}
	degrader.Set(degrade.Values)
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(degrader))
	_, span := provider.Tracer("shop").Start(context.Background(), "POST /orders",
		trace.WithAttributes(attribute.String("http.request.body", `{"item":7}`)))
	span.End()

	for _, a := range memory.GetSpans()[0].Attributes {
		fmt.Println(a.Key, a.Value.String())
	}

	_ = provider.Shutdown(context.Background())
	// Output: http.request.body.size 10
}
