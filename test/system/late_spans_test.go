package system

import (
	"encoding/hex"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
)

// The first write of a trace to ClickHouse reads nothing. After a restart, only the sampling service
// knows that a trace was stored before.
func TestIntegrationLateSpanJoinsItsTraceAfterRestart(t *testing.T) {
	t.Parallel()
	data, flags := t.TempDir(), []string{"--clickhouse", clickhousetest.New(t).URL, "--assembly-trace-max-wait=2s", "--assembly-trace-idle-timeout=1s"}
	trace, start := []byte("a trace in parts"), uint64(time.Now().UnixNano())
	root := &tracepb.Span{TraceId: trace, SpanId: []byte("the root"), Name: "root", StartTimeUnixNano: start, EndTimeUnixNano: start + 9}
	child := &tracepb.Span{TraceId: trace, SpanId: []byte("a child."), ParentSpanId: root.GetSpanId(), Name: "child", StartTimeUnixNano: start + 1, EndTimeUnixNano: start + 2}
	store := func(received uint64, spans ...*tracepb.Span) *system {
		s := startAll(t, data, flags...)
		request := &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}}}}}
		resp, body := s.postOTLP(newPayload("/v1/traces", request))
		require.Equal(t, http.StatusOK, resp.StatusCode, body)
		s.gateway.await(time.Minute, "the spans to be decided", func() bool {
			l := s.ledger()
			return l.Received == received && l.Pending == 0
		})
		return s
	}
	store(1, child).gateway.stop()
	s := store(3, root, child)

	l := s.ledger()
	require.Equal(t, uint64(2), l.Kept)
	require.Equal(t, uint64(1), l.Duplicates)
	require.Equal(t, 2, s.spans(hex.EncodeToString(trace)))
}
