package sampler_test

import (
	"context"
	"fmt"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/sdk/processor"
	"github.com/triflow/triflow/sdk/sampler"
)

// With ParentBased, downstream services inherit the root span's decision and threshold.
func ExampleConsistent() {
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sdktrace.ParentBased(sampler.Consistent(0.1))),
		sdktrace.WithIDGenerator(fixedIDs{}), // makes the output deterministic
	)
	defer func() { _ = provider.Shutdown(context.Background()) }()

	_, span := provider.Tracer("shop").Start(context.Background(), "GET /cart/{id}")
	defer span.End()
	fmt.Println(span.SpanContext().IsSampled(), span.SpanContext().TraceState())
	// Output: true ot=th:e666
}

// The sampler reacts to backpressure from the span processor.
func ExampleNewAdaptive() {
	spans, err := processor.New(tracetest.NewNoopExporter())
	if err != nil {
		fmt.Println(err)
		return
	}

	adaptive, err := sampler.NewAdaptive(0.5, 0.01, time.Second, spans.Pressure)
	if err != nil {
		fmt.Println(err)
		return
	}

	provider := sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sdktrace.ParentBased(adaptive)),
		sdktrace.WithSpanProcessor(spans),
		sdktrace.WithIDGenerator(fixedIDs{}), // makes the output deterministic
	)
	defer func() { _ = provider.Shutdown(context.Background()) }()

	_, span := provider.Tracer("shop").Start(context.Background(), "GET /cart/{id}")
	defer span.End()
	fmt.Println(span.SpanContext().IsSampled(), span.SpanContext().TraceState())
	// Output: true ot=th:8
}

type fixedIDs struct{}

func (fixedIDs) NewIDs(context.Context) (trace.TraceID, trace.SpanID) {
	return trace.TraceID{0x4b, 0xf9, 0x2f, 0x35, 0x77, 0xb3, 0x4d, 0xa6, 0xa3, 0xf0, 0x29, 0x9d, 0x0e, 0x0e, 0x47, 0x36}, trace.SpanID{1}
}

func (fixedIDs) NewSpanID(context.Context, trace.TraceID) trace.SpanID { return trace.SpanID{2} }
