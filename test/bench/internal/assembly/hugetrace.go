package assembly

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"time"

	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
)

// hugeSpans is assembly's default span limit per trace. A trace that reaches it is decided
// immediately.
const hugeSpans, hugeBatch = 100_000, 1000

// hugeTrace holds the processing times for one trace of hugeSpans spans.
type hugeTrace struct {
	stored, path, flame time.Duration
}

// measure sends the trace and starts timing at its last batch.
func (h *hugeTrace) measure(ctx context.Context, a *process) error {
	trace := loadgen.TraceAt(a.request.Base(a.request.Round+1), 0)
	begin := time.Now().Add(-time.Minute)
	start := begin
	for first := 0; first < hugeSpans; first += hugeBatch {
		payload, err := proto.Marshal(hugeTraceBatch(trace, first, begin))
		if err != nil {
			return fmt.Errorf("encode request: %w", err)
		}
		if first+hugeBatch == hugeSpans {
			if err := a.awaitReceived(ctx); err != nil {
				return err
			}

			start = time.Now()
		}
		if err := a.send(ctx, hugeBatch, handoff.Batch{Payload: payload}); err != nil {
			return err
		}
	}
	if _, err := a.drain(ctx); err != nil {
		return err
	}

	h.stored = time.Since(start)
	text := hex.EncodeToString(trace[:])
	start = time.Now()
	if _, err := a.traces.GetCriticalPath(ctx, &assemblyv1.GetCriticalPathRequest{TraceId: text}); err != nil {
		return fmt.Errorf("critical path of %d spans: %w", hugeSpans, err)
	}

	h.path, start = time.Since(start), time.Now()
	if _, err := a.traces.GetFlameGraph(ctx, &assemblyv1.GetFlameGraphRequest{TraceId: text}); err != nil {
		return fmt.Errorf("flame graph of %d spans: %w", hugeSpans, err)
	}

	h.flame = time.Since(start)
	return nil
}

// hugeTraceBatch returns the batch starting at span first. The parent of span n is span n/10.
func hugeTraceBatch(trace [16]byte, first int, begin time.Time) *collectortracev1.ExportTraceServiceRequest {
	id := func(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n+1)) }
	scope := &tracev1.ScopeSpans{}
	for n := first; n < first+hugeBatch; n++ {
		from := begin.Add(time.Duration(n) * 10 * time.Microsecond)
		span := &tracev1.Span{
			TraceId: trace[:], SpanId: id(n), Name: fmt.Sprintf("step %d", n%50), Kind: tracev1.Span_SPAN_KIND_INTERNAL,
			StartTimeUnixNano: uint64(from.UnixNano()), EndTimeUnixNano: uint64(from.Add(time.Second).UnixNano()),
		}
		if n > 0 {
			span.ParentSpanId = id(n / 10)
		}

		for i := range 5 {
			span.Attributes = append(span.Attributes, loadgen.StringAttribute(fmt.Sprintf("attribute.key.%d", i), fmt.Sprintf("value %d of %d", i, n)))
		}

		scope.Spans = append(scope.Spans, span)
	}
	return &collectortracev1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource: &resourcev1.Resource{Attributes: []*commonv1.KeyValue{loadgen.StringAttribute("service.name", "batch")}}, ScopeSpans: []*tracev1.ScopeSpans{scope},
	}}}
}
