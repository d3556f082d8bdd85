package assembly

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// failingNode stores traces one second apart. Every third runs on node-3, is slow and fails.
func failingNode(h *harness, traces int) {
	for n := range traces {
		node, took := fmt.Sprint("node-", n%3+1), 20
		if n%3 == 2 {
			took = 70
		}

		at := 1000 * n
		query := NewSpan(uint64(n+1), 2, 1, "SELECT", KindClient, at+10, at+10+took)
		if n%3 == 2 {
			query = WithError(query, "no disk")
		}

		db := ServiceSpans("db", WithAttrs(query, StringAttr("query.id", fmt.Sprint(n))))
		db.Resource.Attributes = append(db.Resource.Attributes, StringAttr("host.name", node))
		h.push(uint64(n+1), ServiceSpans("front", NewSpan(uint64(n+1), 1, 0, "GET", KindServer, at, at+20+took)), db)
	}
	h.wait(3 * time.Second)
}

func TestCompareWithDefaultBaseline(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 90)
	resp, err := h.server.CompareTraces(context.Background(), &assemblyv1.CompareTracesRequest{
		Selected: &assemblyv1.SearchTracesRequest{Service: "db", Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR},
	})
	require.NoError(t, err)
	require.Equal(t, []uint32{30, 60}, []uint32{resp.GetSelected().GetTraces(), resp.GetBaseline().GetTraces()})
	require.False(t, resp.GetSelected().GetMore() || resp.GetBaseline().GetMore())
	require.InDelta(t, 30, resp.GetSelected().GetAdjustedCount(), 1e-9)
	first := resp.GetFacts()[0]
	require.Equal(t, []float64{1, 0}, []float64{first.GetSelected(), first.GetBaseline()})
	require.Greater(t, first.GetDifference().GetLow(), 0.5)
	var names []string
	for _, f := range first.GetFacts() {
		names = append(names, fmt.Sprint(f.GetKind(), " ", f.GetName(), " ", f.GetValue()))
	}
	require.Equal(t, []string{"FACT_KIND_FAILURE SELECT no disk", "FACT_KIND_RESOURCE_ATTRIBUTE host.name node-3"}, names)
	require.Equal(t, "SELECT", resp.GetTimes()[0].GetOperation())
	require.InDelta(t, 70e6, float64(resp.GetTimes()[0].GetSelected().AsDuration()), 2e6)
	require.InDelta(t, 20e6, float64(resp.GetTimes()[0].GetBaseline().AsDuration()), 1e6)
	require.InDelta(t, 1, resp.GetDuration().GetDifference().GetValue(), 1e-9)
	require.Empty(t, resp.GetCalls())
}

func TestCompareWithExplicitBaseline(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 60)

	compare := func(req *assemblyv1.CompareTracesRequest) *assemblyv1.CompareTracesResponse {
		resp, err := h.server.CompareTraces(context.Background(), req)
		require.NoError(t, err)
		return resp
	}
	host := &assemblyv1.SearchTracesRequest{Attribute: []string{"host.name=node-1"}}
	resp := compare(&assemblyv1.CompareTracesRequest{Selected: host, Baseline: &assemblyv1.SearchTracesRequest{Attribute: []string{"host.name=node-2"}}})
	require.Equal(t, []uint32{20, 20}, []uint32{resp.GetSelected().GetTraces(), resp.GetBaseline().GetTraces()})
	require.Len(t, resp.GetFacts(), 1)
	require.Equal(t, "node-2", resp.GetFacts()[0].GetInstead()[0].GetValue())
	resp = compare(&assemblyv1.CompareTracesRequest{Selected: host, Baseline: host})
	require.Zero(t, resp.GetBaseline().GetTraces(), "a trace is never on both sides")
	require.Nil(t, resp.GetDuration())
	resp = compare(&assemblyv1.CompareTracesRequest{Selected: host, MaxTraces: 5})
	require.Equal(t, []any{uint32(5), uint32(5), true, true},
		[]any{resp.GetSelected().GetTraces(), resp.GetBaseline().GetTraces(), resp.GetSelected().GetMore(), resp.GetBaseline().GetMore()})
}

func TestBaselineIsStratifiedByTime(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 90)

	q := tracestore.Query{Tenant: tenant.Default, Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR}
	selected, err := h.querier.Select(context.Background(), q, 500, nil)
	require.NoError(t, err)
	others, err := h.querier.SelectBaseline(context.Background(), tracestore.Query{}, selected, 20)
	require.NoError(t, err)
	require.Len(t, others.Traces, 19, "no trace follows the last failure")
	require.True(t, others.More)

	for i, o := range others.Traces {
		require.InDelta(t, 88-4.5*float64(i), o.Start.Sub(BaseTime()).Seconds(), 4)
	}
}

func TestRegionIsComparedWithTheRest(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 90) // one trace per second, of which every third takes 90 ms

	at := func(seconds int) *timestamppb.Timestamp {
		return timestamppb.New(BaseTime().Add(time.Duration(seconds) * time.Second))
	}
	compare := func(region *assemblyv1.SearchTracesRequest, maxTraces int32) *assemblyv1.CompareTracesResponse {
		all := &assemblyv1.SearchTracesRequest{StartTime: at(0), EndTime: at(100)}
		resp, err := h.server.CompareTraces(t.Context(), &assemblyv1.CompareTracesRequest{Selected: region, Baseline: all, MaxTraces: maxTraces})
		require.NoError(t, err)

		return resp
	}

	early := compare(&assemblyv1.SearchTracesRequest{StartTime: at(0), EndTime: at(45), MinDuration: durationpb.New(80 * time.Millisecond)}, 500)
	require.EqualValues(t, 90, early.GetSelected().GetTraces()+early.GetBaseline().GetTraces(), "the rest includes later slow traces")

	// The region has more traces than are read. The others must not count as the rest.
	fast := compare(&assemblyv1.SearchTracesRequest{StartTime: at(0), EndTime: at(100), MaxDuration: durationpb.New(80 * time.Millisecond)}, 20)
	require.True(t, fast.GetSelected().GetMore())
	require.InDelta(t, -1, fast.GetDuration().GetDifference().GetValue(), 1e-9, "every trace of the rest is slower")
}

func TestBottlenecksCompareSlowTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 90)
	resp, err := h.server.GetBottlenecks(context.Background(), &assemblyv1.GetBottlenecksRequest{Slowest: 1. / 3})
	require.NoError(t, err)
	require.Equal(t, []any{uint32(90), uint32(30), 90 * time.Millisecond},
		[]any{resp.GetTraces().GetTraces(), resp.GetSlow().GetTraces(), resp.GetSlowDuration().AsDuration()})
	first := resp.GetBottlenecks()[0]
	require.Equal(t, "SELECT", first.GetOperation())
	require.InDelta(t, 7./9, first.GetSlowShare(), 1e-9)
	require.InDelta(t, 0.5, first.GetRestShare(), 1e-9)
	require.InDelta(t, first.GetDifference(), first.GetLow(), 1e-6, "zero variance")
	require.Equal(t, []time.Duration{70 * time.Millisecond, 20 * time.Millisecond}, []time.Duration{first.GetSlowTime().AsDuration(), first.GetRestTime().AsDuration()})

	named := func(least float64) (names []string) {
		resp, err := h.server.GetBottlenecks(context.Background(), &assemblyv1.GetBottlenecksRequest{Slowest: 1. / 3, MinShare: &least})
		require.NoError(t, err)

		for _, h := range resp.GetBottlenecks() {
			names = append(names, h.GetOperation())
		}
		return names
	}
	require.Greater(t, len(named(0)), 1)
	require.Equal(t, []string{"SELECT"}, named(0.7), "the share among slow traces qualifies")
	require.Empty(t, named(0.9))
}

func TestStatementsAreSortedByTotalTime(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	query := func(n, parent uint64, start, end int, text string) *tracev1.Span {
		return WithAttrs(NewSpan(1, n, parent, "query", KindClient, start, end),
			StringAttr("db.system.name", "postgresql"), StringAttr("server.address", "db"), StringAttr("db.query.text", text))
	}

	h.push(1, ServiceSpans("api",
		NewSpan(1, 1, 0, "GET /", KindServer, 0, 100),
		query(2, 1, 0, 30, "SELECT a FROM carts"),
		query(3, 1, 30, 50, "SELECT a FROM users WHERE id = 1"),
		query(4, 1, 50, 90, "SELECT a FROM users WHERE id = 2"),
		query(5, 4, 51, 89, "SELECT a FROM users WHERE id = 2"),
	))
	h.wait(3 * time.Second)

	resp, err := h.server.ListStatements(context.Background(), &assemblyv1.ListStatementsRequest{Dependency: "postgresql@db"})
	require.NoError(t, err)
	require.Len(t, resp.GetStatements(), 2)

	first := resp.GetStatements()[0]
	require.Equal(t, "SELECT a FROM users WHERE id = ?", first.GetText())
	require.InDelta(t, 2, first.GetCalls(), 1e-9, "a nested span is the same call")
	require.InDelta(t, 0.06, first.GetSeconds(), 1e-9)
	require.Equal(t, TraceID(1).String(), first.GetSlowestTraceId())

	_, err = h.server.ListStatements(context.Background(), &assemblyv1.ListStatementsRequest{})
	require.ErrorContains(t, err, "dependency")
}

func TestCompareTwoTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, fanOut(1, 10)...)
	h.push(2, fanOut(2, 60)...)
	h.wait(3 * time.Second)
	resp, err := h.server.CompareTwoTraces(context.Background(), &assemblyv1.CompareTwoTracesRequest{TraceId: TraceID(1).String(), OtherTraceId: TraceID(2).String()})
	require.NoError(t, err)
	require.Equal(t, []time.Duration{100 * time.Millisecond, 140 * time.Millisecond}, []time.Duration{resp.GetDuration().AsDuration(), resp.GetOtherDuration().AsDuration()})
	sum := resp.GetOtherGap().AsDuration() - resp.GetGap().AsDuration()
	for _, s := range resp.GetSpans() {
		sum += s.GetOtherPathTime().AsDuration() - s.GetPathTime().AsDuration()
	}
	require.Equal(t, 40*time.Millisecond, sum)

	last := resp.GetSpans()[len(resp.GetSpans())-1]
	require.Equal(t, []any{"c", tracev1.Span_SPAN_KIND_CLIENT, uint32(1), "0000000000000004", "0000000000000004"},
		[]any{last.GetOperation(), last.GetKind(), last.GetDepth(), last.GetSpanId(), last.GetOtherSpanId()})
}

func TestCompareValidatesRequests(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	ctx := context.Background()
	_, err := h.server.CompareTraces(ctx, &assemblyv1.CompareTracesRequest{
		Selected: &assemblyv1.SearchTracesRequest{Status: 9}, Baseline: &assemblyv1.SearchTracesRequest{Attribute: []string{"x"}}, MaxTraces: -1,
	})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	for _, field := range []string{"selected.status", "baseline.attribute[0]", "max_traces: must be between 1 and 5000, got -1"} {
		require.ErrorContains(t, err, field)
	}

	for _, share := range []float64{-0.1, 1, math.NaN()} {
		_, err = h.server.GetBottlenecks(ctx, &assemblyv1.GetBottlenecksRequest{Slowest: share})
		require.ErrorContains(t, err, "slowest: ")
	}

	for _, share := range []float64{-0.1, 1.1, math.NaN()} {
		_, err = h.server.GetBottlenecks(ctx, &assemblyv1.GetBottlenecksRequest{MinShare: &share})
		require.ErrorContains(t, err, "min_share: ")
	}

	_, err = h.server.CompareTwoTraces(ctx, &assemblyv1.CompareTwoTracesRequest{TraceId: TraceID(1).String(), OtherTraceId: "7"})
	require.ErrorContains(t, err, "other_trace_id")
	_, err = h.server.CompareTwoTraces(ctx, &assemblyv1.CompareTwoTracesRequest{TraceId: TraceID(1).String(), OtherTraceId: TraceID(2).String()})
	require.Equal(t, codes.NotFound, status.Code(err))
	resp, err := h.server.CompareTraces(ctx, new(assemblyv1.CompareTracesRequest))
	require.NoError(t, err)
	require.Zero(t, resp.GetCompared())

	none, err := h.server.GetBottlenecks(ctx, new(assemblyv1.GetBottlenecksRequest))
	require.NoError(t, err)
	require.Empty(t, none.GetBottlenecks())
}
