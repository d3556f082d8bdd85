package assembly

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Other tools read otel_traces as if the Collector's exporter had written it.
func TestIntegrationExporterColumns(t *testing.T) {
	server := clickhousetest.New(t)
	s := onClickHouse(t, server)(openCheckpoint(t, vfs.NewMem()))
	defer s.Close()
	// More than 256 distinct keys need wide dictionary positions.
	root := NewSpan(1, 1, 0, "GET", KindServer, 0, 10)
	for i := range 300 {
		WithAttrs(root, StringAttr(fmt.Sprint("key", i), fmt.Sprint(i)))
	}

	child := WithAttrs(WithError(NewSpan(1, 2, 1, "query", KindServer, 1, 3), "failed"), StringAttr("b", "1"), StringAttr("a", ""))
	child.TraceState = "x=1"
	child.Events = []*tracev1.Span_Event{{Name: "retry", TimeUnixNano: 5, Attributes: []*commonv1.KeyValue{StringAttr("n", "2")}}, {Name: "end"}}
	child.Links = []*tracev1.Span_Link{{TraceId: root.GetTraceId(), SpanId: root.GetSpanId(), TraceState: "y=2", Attributes: []*commonv1.KeyValue{StringAttr("l", "3")}}}
	spans := ServiceSpans("cart", root, child)
	spans.ScopeSpans[0].Scope = &commonv1.InstrumentationScope{Name: "library", Version: "1.2"}
	require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, EncodeRequest(t, spans))}}))

	db := server.Open(t)
	var got string
	require.NoError(t, db.QueryRow(t.Context(), "SELECT toString((ParentSpanId, SpanAttributes['key0'], SpanAttributes['key299'], Events.Name)) FROM otel_traces WHERE SpanName = 'GET'").Scan(&got))
	require.Equal(t, "('','0','299',[])", got)
	require.NoError(t, db.QueryRow(t.Context(), "SELECT toString((toUnixTimestamp64Nano(Timestamp), TraceId, SpanId, ParentSpanId, TraceState, SpanKind, ServiceName, "+
		"ResourceAttributes['service.name'], ScopeName, ScopeVersion, SpanAttributes, Duration, StatusCode, StatusMessage, arrayMap(toUnixTimestamp64Nano, Events.Timestamp), "+
		"Events.Name, Events.Attributes, Links.TraceId, Links.SpanId, Links.TraceState, Links.Attributes)) FROM otel_traces WHERE SpanName = 'query'").Scan(&got))
	require.Equal(t, fmt.Sprintf("(%d,'%[2]x','%[3]x','%[4]x','x=1','Server','cart','cart','library','1.2',{'b':'1','a':''},2000000,'Error','failed',"+
		"[5,0],['retry','end'],[{'n':'2'},{}],['%[2]x'],['%[4]x'],['y=2'],[{'l':'3'}])", child.GetStartTimeUnixNano(), root.GetTraceId(), child.GetSpanId(), root.GetSpanId()), got)
}
