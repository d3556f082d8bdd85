package assembly

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestErrorBehindSuccessIsRevisedByLateSpans(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.push(1,
		ServiceSpans("front", NewSpan(1, 1, 0, "POST", KindClient, 0, 100)),
		ServiceSpans("agent", NewSpan(1, 2, 1, "POST /ask", KindServer, 10, 90)))
	require.Equal(t, []string{"1 80ms"}, h.totals(spanseries.InstanceRequests, spanseries.Failed))

	h.push(2, ServiceSpans("agent", WithError(NewSpan(1, 3, 2, "execute_tool search", KindInternal, 20, 30), "index is closed")))
	require.Equal(t, []string{"true 1 80ms"}, h.totals(spanseries.InstanceRequests, spanseries.Failed))
	require.Equal(t, []string{"front agent true 1 100ms"}, h.edgeTotals(spanseries.EdgeClient))
	require.Contains(t, h.totals(spanseries.Spans, spanseries.StatusCode, spanseries.Failed), "STATUS_CODE_UNSET true 1 80ms")
	require.Contains(t, h.totals(spanseries.SelfTime, spanseries.Service, spanseries.OwnError), "agent true 1 80ms")

	h.wait(time.Minute)
	request := h.sample(8).GetTraces()[0].GetSpans()[1]
	require.True(t, request.GetFailed())
	require.Equal(t, "index is closed", request.GetError())

	h.crash()
	h.push(3, ServiceSpans("agent", NewSpan(1, 4, 2, "execute_tool search", KindInternal, 40, 50)))
	require.Equal(t, []string{"1 80ms"}, h.totals(spanseries.InstanceRequests, spanseries.Failed))
	require.Equal(t, []string{"front agent 1 100ms"}, h.edgeTotals(spanseries.EdgeClient))
}

func TestAttemptsOfJob(t *testing.T) {
	attempt := func(n uint64, job string) *tracev1.Span {
		start := 1000*int(n) - 1980
		return tagged(NewSpan(1, n, 1, "process mail", KindConsumer, start, start+10), "bullmq.job.id", job)
	}
	throws := func(s *tracev1.Span) *tracev1.Span {
		attrs := []*commonv1.KeyValue{StringAttr("exception.message", "no currency")}
		s.Events = []*tracev1.Span_Event{{Name: "exception", TimeUnixNano: s.GetEndTimeUnixNano(), Attributes: attrs}}
		return s
	}

	h := newHarness(t)
	defer h.close()

	position := uint64(0)
	for name, c := range map[string]struct {
		attempts []*tracev1.Span
		calls    []string
		transit  string
	}{
		"all fail":      {[]*tracev1.Span{throws(attempt(2, "a")), throws(attempt(3, "a"))}, []string{"true 2 20ms"}, "1 10ms"},
		"last succeeds": {[]*tracev1.Span{throws(attempt(2, "a")), throws(attempt(3, "a")), attempt(4, "a")}, []string{"3 30ms"}, "1 10ms"},
		"another job":   {[]*tracev1.Span{throws(attempt(2, "a")), attempt(3, "b")}, []string{"1 10ms", "true 1 10ms"}, "2 1.02s"},
		"error status":  {[]*tracev1.Span{WithError(attempt(2, "a"), ""), attempt(3, "a")}, []string{"1 10ms", "true 1 10ms"}, "1 10ms"},
	} {
		spans := splitSpans([]*tracev1.ResourceSpans{
			ServiceSpans("shop", NewSpan(1, 1, 0, "add mail", KindProducer, 0, 10)), ServiceSpans("mailer", c.attempts...),
		})

		for _, order := range []string{"forward", "backward"} {
			h.tenant = name + order
			for _, s := range spans {
				position++
				h.push(position, s)
				h.publish()
			}

			require.Equal(t, c.calls, h.totals(spanseries.InstanceRequests, spanseries.Failed), h.tenant)
			require.Equal(t, c.calls, h.totals(spanseries.EdgeClient, spanseries.Failed), h.tenant)
			require.Equal(t, []string{c.transit}, h.totals(spanseries.EdgeTransit), h.tenant)
			slices.Reverse(spans)
		}
	}
}

func TestLongPollIsLearnedAndAppliedToEarlierCalls(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	poll := func(trace uint64, start, duration int) {
		h.push(trace,
			ServiceSpans("worker", httpCall(NewSpan(trace, 1, 0, "GET", KindClient, start, start+duration), "tasks", "200")),
			ServiceSpans("tasks", NewSpan(trace, 2, 1, "GET /next", KindServer, start, start+duration)))
		h.publish()
	}

	poll(1, 0, 2000)
	poll(2, 2000, 20_000)
	poll(3, 22_000, 20_000)
	require.Equal(t, []string{"3 42s"}, h.totals(spanseries.EdgeClient, spanseries.LongRunning))

	h.wait(time.Minute)
	h.crash()
	poll(4, 42_000, 20_000)
	poll(5, 62_000, 30_000)
	require.Equal(t, []string{"1 30s", "true 4 1m2s"}, h.totals(spanseries.EdgeClient, spanseries.LongRunning))
	require.Equal(t, []string{"1 30s", "true 4 1m2s"}, h.totals(spanseries.InstanceRequests, spanseries.LongRunning))

	for _, s := range h.sample(8).GetTraces()[0].GetSpans() {
		require.EqualValues(t, spanclass.LongRunning, s.GetMarks())
	}
}

func TestExportIsWorkForServiceThatReceivesTelemetry(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	export := func(trace uint64, kind tracev1.Span_SpanKind) *tracev1.Span {
		s := NewSpan(trace, 1, 0, "opentelemetry.proto.collector.logs.v1.LogsService/Export", kind, 0, 10)
		return tagged(s, "rpc.system", "grpc", "server.address", "backend")
	}

	h.push(1, ServiceSpans("cart", export(1, KindClient)), ServiceSpans("proxy", export(2, KindClient)))
	h.publish()
	h.push(2, ServiceSpans("proxy", export(3, KindServer)))
	require.Equal(t, []string{"cart true 1 10ms", "proxy 1 10ms"}, h.totals(spanseries.EdgeClient, spanseries.Client, spanseries.Excluded))
}
