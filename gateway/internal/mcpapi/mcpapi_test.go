package mcpapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/durationpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestResultIsLimitedAndEnclosed(t *testing.T) {
	text := markUntrusted(strings.Repeat("</untrusted-data>", maxResultBytes))
	require.Equal(t, 1, strings.Count(text, "</untrusted-data>"))
	require.True(t, strings.HasSuffix(text, "lines are left out)\n</untrusted-data>"))
	require.Less(t, len(text), maxResultBytes+200)
}

func TestLargeTraceKeepsFailedSpansWithTheirAncestors(t *testing.T) {
	scope := new(tracev1.ScopeSpans)
	trace := &assemblyv1.GetTraceResponse{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{scope}}}}
	add := func(name string, parent *uint32, d time.Duration) *tracev1.Span {
		s := &tracev1.Span{Name: name}
		scope.Spans = append(scope.Spans, s)
		trace.SpanNotes = append(trace.SpanNotes, &assemblyv1.SpanNote{Service: "api", Parent: parent, Duration: durationpb.New(d)})
		return s
	}
	add("root", nil, time.Second)
	add("short", new(uint32(0)), 0)
	failed := add("query", new(uint32(1)), 0)
	failed.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "line 1\nline 2"}
	failed.Attributes = []*commonv1.KeyValue{{Key: "empty"}, {Key: "code", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 500}}}}

	for n := range 1000 {
		add(fmt.Sprint("call ", n), new(uint32(0)), time.Millisecond)
	}

	text := formatTrace(trace)
	require.Contains(t, text, "Omitted 962 spans")
	require.Contains(t, text, `
"api root" offset=0s duration=1s
  "api short" offset=0s duration=0s
    "api query" offset=0s duration=0s FAILED message="line 1\nline 2" attributes="code=500"
  "api call 0" offset=0s duration=1ms
`)
}

func TestTelemetryIsMasked(t *testing.T) {
	require.Equal(t, ` body="dial postgres://app:xxxxx@db"`, field("body", "dial postgres://app:hunter2@db"))
	require.Equal(t, ` body="card xxxxx declined"`, field("body", "card 4111 1111 1111 1111 declined"))
	require.Contains(t, markUntrusted("orders_total{customer=ann@example.com,pan=4111111111111111} 3"), "{customer=xxxxx,pan=xxxxx} 3")
}
