package recording

import (
	"testing"

	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

func TestCompactKeepsAllReferencesToASpan(t *testing.T) {
	traceID, spanID := []byte("0123456789abcdef"), []byte("parentid")

	parent := &tracepb.Span{TraceId: traceID, SpanId: spanID, ParentSpanId: make([]byte, 8), StartTimeUnixNano: 1_234_567}
	child := &tracepb.Span{TraceId: traceID, SpanId: []byte("child-id"), ParentSpanId: spanID}
	link := &tracepb.Span_Link{TraceId: traceID, SpanId: spanID}
	consumer := &tracepb.Span{TraceId: []byte("fedcba9876543210"), SpanId: spanID, Links: []*tracepb.Span_Link{link}}
	record := &logspb.LogRecord{TraceId: traceID, SpanId: spanID}
	exemplar := &metricspb.Exemplar{TraceId: traceID, SpanId: spanID}
	sum := &metricspb.Sum{DataPoints: []*metricspb.NumberDataPoint{{Exemplars: []*metricspb.Exemplar{exemplar}}}}

	c := compactor{traces: map[string]*traceNumbers{}}
	c.compact(record.ProtoReflect())
	c.compact((&tracepb.ScopeSpans{Spans: []*tracepb.Span{child, consumer, parent}}).ProtoReflect())
	c.compact((&metricspb.Metric{Data: &metricspb.Metric_Sum{Sum: sum}}).ProtoReflect())

	for _, id := range [][]byte{parent.SpanId, child.ParentSpanId, link.SpanId, record.SpanId, exemplar.SpanId} {
		require.Equal(t, []byte{0, 0, 0, 0, 0, 0, 0, 1}, id)
	}

	require.Equal(t, []byte{0, 0, 0, 0, 0, 0, 0, 2}, child.SpanId)
	require.Equal(t, []byte{0, 0, 0, 1, 0, 0, 0, 1}, consumer.SpanId)
	require.Equal(t, make([]byte, 8), parent.ParentSpanId)
	require.Equal(t, traceID, parent.TraceId)
	require.EqualValues(t, 1_230_000, parent.StartTimeUnixNano)
	require.Zero(t, record.TimeUnixNano)
}
