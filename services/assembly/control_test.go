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
func (b *harness) listFaults() []string {
	resp, err := b.server.ListControlFaults(context.Background(), &assemblyv1.ListControlFaultsRequest{})
	require.NoError(b.t, err)
	var all []string
	for _, f := range resp.GetFaults() {
		all = append(all, fmt.Sprintf("%s %s→%s %s ×%d", f.GetCause(), f.GetClient(), f.GetService(), f.GetOperation(), f.GetCount()))
	}
	return all
}

func (b *harness) controlFlow(trace uint64) (*assemblyv1.GetControlFlowResponse, error) {
	return b.server.GetControlFlow(context.Background(), &assemblyv1.GetControlFlowRequest{TraceId: TraceID(trace).String()})
}

func shortOrphanTimeout(c *Config) { c.OrphanTimeout = time.Minute }

func TestMissingParentIsReportedAfterTimeout(t *testing.T) {
	b := newHarness(t, shortOrphanTimeout)
	defer b.close()
	for n := range uint64(3) {
		b.push(n+1, ShopTrace(n + 1)[1]) // without the caller's spans
	}
	b.wait(31 * time.Second)
	require.Empty(t, b.listFaults(), "the request may still be running")
	b.wait(time.Minute)
	require.Equal(t, []string{"parent_missing →cart cart.get ×3"}, b.listFaults())
	b.push(9, ServiceSpans("x", NewSpan(99, 1, 0, "x", KindInternal, 0, 1)))
	b.wait(3 * time.Second)
	b.crash()
	require.Equal(t, []string{"parent_missing →cart cart.get ×3"}, b.listFaults(), "the next commit persists the fault")
}

func TestLateParentIsNotReported(t *testing.T) {
	b := newHarness(t, shortOrphanTimeout)
	defer b.close()
	for trace := uint64(1); trace <= 2; trace++ {
		parts := ShopTrace(trace)
		if trace == 2 {
			unwanted(parts[1])
		}
		b.push(2*trace, parts[1])
		b.push(2*trace+1, ServiceSpans("front", NewSpan(trace, 9, 0, "GET /early", KindServer, 0, 1)))
	}
	b.wait(50 * time.Second)
	for trace := uint64(1); trace <= 2; trace++ {
		b.push(2*trace+10, ShopTrace(trace)[0])                                                    // the late parent
		b.push(2*trace+11, ServiceSpans("cart", NewSpan(trace, 8, 4, "late", KindInternal, 1, 2))) // its parent was already flushed
	}
	b.wait(5 * time.Minute)
	require.Empty(t, b.listFaults())
}

func TestDroppedContextIsDetected(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	for n := range uint64(80) {
		at := int(b.clock.read().Sub(BaseTime()).Milliseconds())
		call := WithAttrs(NewSpan(2*n+1, 2, 1, "GET", KindClient, at+5, at+50), StringAttr("server.address", "price"), StringAttr("url.full", "http://price/price?id=1"))
		b.push(2*n+1, ServiceSpans("front", NewSpan(2*n+1, 1, 0, "GET /", KindServer, at, at+60), call))
		b.push(2*n+2, ServiceSpans("price", WithAttrs(NewSpan(2*n+2, 7, 0, "GET /price", KindServer, at+10, at+40), StringAttr("url.path", "/price"))))
		b.clock.advance(2 * time.Second)
		require.NoError(t, b.flusher.Flush(context.Background()))
	}
	require.Len(t, b.listFaults(), 1)
	require.Contains(t, b.listFaults()[0], "context_dropped front→price GET /price")
}

func TestLinkedRootIsNotDroppedContext(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	for n := range uint64(80) {
		at := int(b.clock.read().Sub(BaseTime()).Milliseconds())
		call := WithAttrs(NewSpan(2*n+1, 2, 1, "GET", KindClient, at+5, at+50), StringAttr("server.address", "price"))
		b.push(2*n+1, ServiceSpans("front", NewSpan(2*n+1, 1, 0, "GET /", KindServer, at, at+60), call))
		root := NewSpan(2*n+2, 7, 0, "GET /price", KindServer, at+10, at+40)
		root.Links = []*tracev1.Span_Link{{TraceId: call.GetTraceId(), SpanId: call.GetSpanId()}}
		b.push(2*n+2, ServiceSpans("price", root))
		b.clock.advance(2 * time.Second)
		require.NoError(t, b.flusher.Flush(context.Background()))
	}
	require.Empty(t, b.listFaults())
}

func TestDecisionConflictsAreReported(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	b.push(1, unwanted(ShopTrace(1)...)...)
	b.wait(3 * time.Second)
	require.Empty(t, b.listFaults(), "an ordinary drop is not a conflict")
	b.push(2, ServiceSpans("cart", WithError(NewSpan(1, 8, 3, "late", KindInternal, 1, 2), "no stock")))
	b.wait(31 * time.Second)
	require.Equal(t, []string{"late_error →cart late ×1"}, b.listFaults())

	b.sampler.decisions[TraceID(1)] = &samplingv1.Decision{TraceId: TraceID(1).String(), Verdict: samplingv1.Verdict_VERDICT_KEEP, Upgraded: true}
	for n := range uint64(2) {
		b.push(10+n, ServiceSpans("cart", WithError(NewSpan(1, 20+n, 3, "later", KindInternal, 1, 2), "no stock")))
		b.wait(31 * time.Second)
	}
	require.Equal(t, []string{"upgraded_drop →cart later ×1", "late_error →cart late ×1"}, b.listFaults())

	unsampled := NewSpan(2, 1, 0, "GET /", KindServer, 0, 10)
	unsampled.Flags = 0x100
	b.push(20, ServiceSpans("front", unsampled))
	b.wait(3 * time.Second)
	require.Equal(t, "flag_against_decision →front GET / ×1", b.listFaults()[0])
	other := NewSpan(2, 2, 1, "work", KindInternal, 1, 2)
	other.Flags = 0x101
	b.push(21, ServiceSpans("cart", other))
	b.push(22, ServiceSpans("front", unsampled))
	got, err := b.trace(2)
	require.NoError(t, err)
	require.Empty(t, got.GetAnomalies())
	b.wait(31 * time.Second)
	require.Equal(t, "sampled_flags front→cart work ×1", b.listFaults()[0])
	got, err = b.trace(2)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT, got.GetAnomalies()[0].GetPattern())
}

func TestControlFlowTracksLifecycle(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	var logged bytes.Buffer
	b.log = slog.New(slog.NewTextHandler(&logged, nil))
	b.crash()
	check := func(trace uint64, state assemblyv1.ControlState, moves int) *assemblyv1.GetControlFlowResponse {
		f, err := b.controlFlow(trace)
		require.NoError(t, err)
		require.Equal(t, state, f.GetState())
		require.Len(t, f.GetMoves(), moves)
		for i, m := range f.GetMoves() {
			require.EqualValues(t, i+1, m.GetEvent())
		}
		return f
	}
	_, err := b.controlFlow(1)
	require.Equal(t, codes.NotFound, status.Code(err))
	received := b.clock.read()
	b.push(1, ShopTrace(1)...)
	b.push(2, unwanted(ShopTrace(2)...)...)
	f := check(1, assemblyv1.ControlState_CONTROL_STATE_CREATE, 1)
	require.Equal(t, received, f.GetMoves()[0].GetTime().AsTime())
	require.Equal(t, "spans: 4, services: 2", f.GetMoves()[0].GetDetail())

	b.sampler.down = true
	b.clock.advance(3 * time.Second)
	require.Error(t, b.flusher.Flush(context.Background()))
	check(1, assemblyv1.ControlState_CONTROL_STATE_CREATE, 1)
	b.sampler.down = false
	b.wait(5 * time.Second)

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
	b := newHarness(t)
	defer b.close()
	for field, req := range map[string]*assemblyv1.ListControlFaultsRequest{
		"page_size":  {PageSize: 201},
		"page_token": {PageToken: "x"},
		"pattern":    {Pattern: 9},
		"end_time":   {StartTime: timestamppb.New(BaseTime()), EndTime: timestamppb.New(BaseTime())},
		"start_time": {StartTime: &timestamppb.Timestamp{Nanos: -1}},
	} {
		_, err := b.server.ListControlFaults(context.Background(), req)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, field)
	}
	_, err := b.server.GetControlFlow(context.Background(), &assemblyv1.GetControlFlowRequest{TraceId: "1"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}
