package assembly

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// listFaults formats the faults as "cause client→service operation ×count", newest first.
func (h *harness) listFaults() []string {
	resp, err := h.server.ListControlFaults(context.Background(), &assemblyv1.ListControlFaultsRequest{})
	require.NoError(h.t, err)
	var all []string
	for _, f := range resp.GetFaults() {
		all = append(all, fmt.Sprintf("%s %s→%s %s ×%d", f.GetCause(), f.GetClient(), f.GetService(), f.GetOperation(), f.GetCount()))
	}
	return all
}

func (h *harness) controlFlow(trace uint64) (*assemblyv1.GetControlFlowResponse, error) {
	return h.server.GetControlFlow(context.Background(), &assemblyv1.GetControlFlowRequest{TraceId: TraceID(trace).String()})
}

func shortOrphanTimeout(c *Config) { c.tuning.orphanTimeout = time.Minute }

func TestMissingParentIsReportedAfterTimeout(t *testing.T) {
	h := newHarness(t, shortOrphanTimeout)
	defer h.close()

	for n := range uint64(3) {
		h.push(n+1, ShopTrace(n + 1)[1]) // without the caller's spans
	}
	h.wait(31 * time.Second)
	require.Empty(t, h.listFaults(), "the request may still be running")
	h.wait(time.Minute)
	require.Equal(t, []string{"parent_missing →cart cart.get ×3"}, h.listFaults())
	h.push(9, ServiceSpans("x", NewSpan(99, 1, 0, "x", KindInternal, 0, 1)))
	h.wait(3 * time.Second)
	h.crash()
	require.Equal(t, []string{"parent_missing →cart cart.get ×3"}, h.listFaults(), "the next commit persists the fault")
}

func TestLateParentIsNotReported(t *testing.T) {
	h := newHarness(t, shortOrphanTimeout)
	defer h.close()

	for trace := uint64(1); trace <= 2; trace++ {
		parts := ShopTrace(trace)
		if trace == 2 {
			unwanted(parts[1])
		}
		h.push(2*trace, parts[1])
		h.push(2*trace+1, ServiceSpans("front", NewSpan(trace, 9, 0, "GET /early", KindServer, 0, 1)))
	}
	h.wait(50 * time.Second)

	for trace := uint64(1); trace <= 2; trace++ {
		h.push(2*trace+10, ShopTrace(trace)[0])                                                    // the late parent
		h.push(2*trace+11, ServiceSpans("cart", NewSpan(trace, 8, 4, "late", KindInternal, 1, 2))) // its parent was already flushed
	}
	h.wait(5 * time.Minute)
	require.Empty(t, h.listFaults())
}

func TestDroppedContextIsDetected(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for n := range uint64(80) {
		at := int(h.clock.read().Sub(BaseTime()).Milliseconds())
		call := WithAttrs(NewSpan(2*n+1, 2, 1, "GET", KindClient, at+5, at+50), StringAttr("server.address", "price"), StringAttr("url.full", "http://price/price?id=1"))
		h.push(2*n+1, ServiceSpans("front", NewSpan(2*n+1, 1, 0, "GET /", KindServer, at, at+60), call))
		h.push(2*n+2, ServiceSpans("price", WithAttrs(NewSpan(2*n+2, 7, 0, "GET /price", KindServer, at+10, at+40), StringAttr("url.path", "/price"))))
		h.clock.advance(2 * time.Second)
		require.NoError(t, h.flusher.Flush(context.Background()))
	}
	require.Len(t, h.listFaults(), 1)
	require.Contains(t, h.listFaults()[0], "context_dropped front→price GET /price")
}

func TestLinkedRootIsNotDroppedContext(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for n := range uint64(80) {
		at := int(h.clock.read().Sub(BaseTime()).Milliseconds())
		call := WithAttrs(NewSpan(2*n+1, 2, 1, "GET", KindClient, at+5, at+50), StringAttr("server.address", "price"))
		h.push(2*n+1, ServiceSpans("front", NewSpan(2*n+1, 1, 0, "GET /", KindServer, at, at+60), call))
		root := NewSpan(2*n+2, 7, 0, "GET /price", KindServer, at+10, at+40)
		root.Links = []*tracev1.Span_Link{{TraceId: call.GetTraceId(), SpanId: call.GetSpanId()}}
		h.push(2*n+2, ServiceSpans("price", root))
		h.clock.advance(2 * time.Second)
		require.NoError(t, h.flusher.Flush(context.Background()))
	}
	require.Empty(t, h.listFaults())
}

func TestDecisionConflictsAreReported(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, unwanted(ShopTrace(1)...)...)
	h.wait(3 * time.Second)
	require.Empty(t, h.listFaults(), "an ordinary drop is not a conflict")
	h.push(2, ServiceSpans("cart", WithError(NewSpan(1, 8, 3, "late", KindInternal, 1, 2), "no stock")))
	h.wait(31 * time.Second)
	require.Equal(t, []string{"late_error →cart late ×1"}, h.listFaults())

	h.sampler.decisions[TraceID(1)] = &samplingv1.Decision{TraceId: TraceID(1).String(), Verdict: samplingv1.Verdict_VERDICT_KEEP, Upgraded: true}
	for n := range uint64(2) {
		h.push(10+n, ServiceSpans("cart", WithError(NewSpan(1, 20+n, 3, "later", KindInternal, 1, 2), "no stock")))
		h.wait(31 * time.Second)
	}
	require.Equal(t, []string{"upgraded_drop →cart later ×1", "late_error →cart late ×1"}, h.listFaults())

	unsampled := NewSpan(2, 1, 0, "GET /", KindServer, 0, 10)
	unsampled.Flags = 0x100
	h.push(20, ServiceSpans("front", unsampled))
	h.wait(3 * time.Second)
	require.Equal(t, "flag_against_decision →front GET / ×1", h.listFaults()[0])

	other := NewSpan(2, 2, 1, "work", KindInternal, 1, 2)
	other.Flags = 0x101
	h.push(21, ServiceSpans("cart", other))
	h.push(22, ServiceSpans("front", unsampled))
	got, err := h.trace(2)
	require.NoError(t, err)
	require.Empty(t, got.GetAnomalies())
	h.wait(31 * time.Second)
	require.Equal(t, "sampled_flags front→cart work ×1", h.listFaults()[0])
	got, err = h.trace(2)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT, got.GetAnomalies()[0].GetPattern())
}

func TestControlFlowTracksLifecycle(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	var logged bytes.Buffer
	h.log = slog.New(slog.NewTextHandler(&logged, nil))
	h.crash()

	check := func(trace uint64, state assemblyv1.ControlState, moves int) *assemblyv1.GetControlFlowResponse {
		f, err := h.controlFlow(trace)
		require.NoError(t, err)
		require.Equal(t, state, f.GetState())
		require.Len(t, f.GetMoves(), moves)

		for i, m := range f.GetMoves() {
			require.EqualValues(t, i+1, m.GetEvent())
		}
		return f
	}
	_, err := h.controlFlow(1)
	require.Equal(t, codes.NotFound, status.Code(err))

	received := h.clock.read()
	h.push(1, ShopTrace(1)...)
	h.push(2, unwanted(ShopTrace(2)...)...)

	f := check(1, assemblyv1.ControlState_CONTROL_STATE_CREATE, 1)
	require.Equal(t, received, f.GetMoves()[0].GetTime().AsTime())
	require.Equal(t, "spans: 4, services: 2", f.GetMoves()[0].GetDetail())

	h.sampler.down = true
	h.clock.advance(3 * time.Second)
	require.Error(t, h.flusher.Flush(context.Background()))
	check(1, assemblyv1.ControlState_CONTROL_STATE_CREATE, 1)

	h.sampler.down = false
	h.wait(5 * time.Second)

	f = check(1, assemblyv1.ControlState_CONTROL_STATE_TERMINATE, 5)
	require.Equal(t, assemblyv1.FlowKind_FLOW_KIND_SYNCHRONOUS, f.GetFlows()[0].GetKind())
	require.Equal(t, assemblyv1.FlowKind_FLOW_KIND_DISTRIBUTED, f.GetFlows()[1].GetKind())
	require.NotNil(t, f.GetMoves()[4].GetTime())
	f = check(2, assemblyv1.ControlState_CONTROL_STATE_TERMINATE, 5)
	require.Regexp(t, `^dropped: policy unwanted .*tracestate.*; the trace was complete$`, f.GetMoves()[1].GetDetail())
	require.Empty(t, f.GetFlows())
	require.NotContains(t, logged.String(), "level=ERROR")
}

func TestControlFlowValidatesRequests(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for field, req := range map[string]*assemblyv1.ListControlFaultsRequest{
		"page_size":  {PageSize: 201},
		"page_token": {PageToken: "x"},
		"pattern":    {Pattern: 9},
		"end_time":   {StartTime: timestamppb.New(BaseTime()), EndTime: timestamppb.New(BaseTime())},
		"start_time": {StartTime: &timestamppb.Timestamp{Nanos: -1}},
	} {
		_, err := h.server.ListControlFaults(context.Background(), req)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, field)
	}

	_, err := h.server.GetControlFlow(context.Background(), &assemblyv1.GetControlFlowRequest{TraceId: "1"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}
