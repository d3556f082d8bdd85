package assembly

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/tenant"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// valuesOfEachType returns values whose text forms collide or need escaping.
func valuesOfEachType() []*commonv1.AnyValue {
	text := func(s string) *commonv1.AnyValue { return StringAttr("", s).GetValue() }
	integer := func(n int64) *commonv1.AnyValue {
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}
	}
	double := func(f float64) *commonv1.AnyValue {
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: f}}
	}
	return []*commonv1.AnyValue{
		text("500"), integer(500), double(500), integer(1<<53 + 1), double(math.NaN()), double(math.Inf(1)), text("it's \\ ? \x00\n"),
		{Value: &commonv1.AnyValue_BoolValue{BoolValue: true}},
		{Value: &commonv1.AnyValue_BytesValue{BytesValue: []byte{0, 255}}},
		{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{integer(7), text(`a"b`)}}}},
		{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: []*commonv1.KeyValue{StringAttr("k", "v")}}}},
		{},
	}
}

func testRoundTrip(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()
	var attrs []*commonv1.KeyValue
	for _, v := range valuesOfEachType() {
		attrs = append(attrs, &commonv1.KeyValue{Key: "repeated", Value: v})
	}

	full, linked := WithAttrs(WithError(NewSpan(1, 1, 0, "get", KindServer, 0, 9), "failed"), attrs...), TraceID(2)
	full.TraceState, full.Flags, full.DroppedAttributesCount = "a=b", 0x301, 3
	full.Events = []*tracev1.Span_Event{{Name: "retry", TimeUnixNano: math.MaxUint64, Attributes: attrs}, {}}
	full.Links = []*tracev1.Span_Link{{TraceId: linked[:], SpanId: full.GetSpanId(), TraceState: "c=d", Attributes: attrs, Flags: 1}}
	untimed, future := NewSpan(1, 2, 1, "", 77, 0, 0), NewSpan(1, 3, 1, "future", KindClient, 0, 0)
	untimed.StartTimeUnixNano, untimed.EndTimeUnixNano, future.StartTimeUnixNano = 0, 0, math.MaxUint64
	resource := ServiceSpans("cart", full, untimed, future)
	resource.SchemaUrl, resource.Resource.Attributes = "https://example.com/1", append(resource.Resource.Attributes, attrs...)
	resource.ScopeSpans[0].Scope = &commonv1.InstrumentationScope{Name: "library", Version: "1", Attributes: attrs}
	request := EncodeRequest(t, resource)
	require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, request)}}))
	_, spans, err := s.Trace(t.Context(), Key(1))
	require.NoError(t, err)
	require.Len(t, spans, 1)
	var got tracev1.TracesData // a store may return the fields in another order
	require.NoError(t, proto.Unmarshal(spans[0].Request, &got))
	require.Equal(t, request, EncodeRequest(t, got.GetResourceSpans()...))
}

// testFilterTypes stores value i of valuesOfEachType in trace i+1. Trace 13 has it in other places.
func testFilterTypes(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()

	c := &tracestore.Commit{Time: BaseTime()}
	for i, v := range valuesOfEachType() {
		span := WithAttrs(NewSpan(uint64(i+1), 1, 0, "get", KindServer, -i, 0), &commonv1.KeyValue{Key: "v", Value: v})
		c.Fragments = append(c.Fragments, NewFragment(t, uint64(i+1), EncodeRequest(t, ServiceSpans("cart", span))))
	}

	other, linked := WithError(NewSpan(13, 1, 0, "put", KindClient, -2000, 0), "failed"), TraceID(1)
	other.Events = []*tracev1.Span_Event{{Name: "start"}, {Name: "retry", Attributes: []*commonv1.KeyValue{StringAttr("v", "event")}}}
	other.Links = []*tracev1.Span_Link{{TraceId: linked[:], SpanId: other.GetSpanId(), Attributes: []*commonv1.KeyValue{StringAttr("v", "link")}}}
	resource := ServiceSpans("front", other)
	resource.ScopeSpans[0].Scope = &commonv1.InstrumentationScope{Name: "library", Version: "2", Attributes: []*commonv1.KeyValue{StringAttr("v", "scope")}}
	c.Fragments = append(c.Fragments, NewFragment(t, 13, EncodeRequest(t, resource)))
	require.NoError(t, s.Commit(t.Context(), c))

	for text, want := range map[string][]uint64{
		`span.v = "500"`: {1}, `span.v = 500`: {2, 3}, `span.v = text("500")`: {1, 2, 3}, `span.v > 9007199254740992`: {4, 6},
		`span.v >= text("499") && span.v < text("501")`: {1, 2, 3}, `span.v =~ text("50+")`: {1, 2, 3},
		`span.v.k = "v"`: {11}, `.v.k =~ "v+"`: {11}, `span.v.k != nil`: {11}, `span.v.k = nil && duration > 8ms`: {10, 12, 13},
		`span.v < 8.5`: {10}, `span.v != 500`: {4, 5, 6, 10}, `span.v != false`: {8}, `span.v = "a\"b"`: {10}, `span.v > "6"`: {7, 10},
		`span.v = "it's \\ ? \x00\n"`: {7}, `span.v =~ "it.*|a.b"`: {7, 10}, `span.v !~ "5.*"`: {7, 10}, `span.v = nil`: {13},
		`!(span.v = 500) && duration < 3ms`: {1}, `.v = "event" && link.v = "link" && instrumentation.v = "scope"`: {13},
		`status = error && kind = client && statusMessage = "failed" && event:name = "retry" && instrumentation:version = "2"`: {13},
		`!(name = "get" || kind = server) && link:traceID = "` + linked.String() + `"`:                                         {13},
		`traceDuration > 1s && rootName =~ "p.t" && rootServiceName = "front" && resource.service.name != "cart"`:              {13},
	} {
		e, err := filter.Parse(otlp.SignalTraces, text)
		require.NoError(t, err, text)
		page, err := s.Search(t.Context(), tracestore.Query{Tenant: tenant.Default, Filters: []filter.Expr{e}, Limit: 20})
		require.NoError(t, err, text)
		require.Equal(t, want, TraceNumbers(page), text)
	}

	nested := []tracestore.Attribute{{Key: "v.k", Value: "v"}}
	page, err := s.Search(t.Context(), tracestore.Query{Tenant: tenant.Default, Attributes: nested, Limit: 20})
	require.NoError(t, err)
	require.Equal(t, []uint64{11}, TraceNumbers(page))
}

func testQuantiles(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()

	request := EncodeRequest(t, ServiceSpans("front",
		NewSpan(1, 1, 0, "get", KindServer, 0, 3000), NewSpan(1, 2, 1, "get", KindServer, 0, 20), NewSpan(1, 3, 1, "get", KindServer, 0, 0)))
	require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, request)}}))
	table, err := s.Aggregate(t.Context(), tracestore.Query{Tenant: tenant.Default}, tracestore.Grouping{})
	require.NoError(t, err)

	_, all := table.Top(0)
	require.Zero(t, all.Quantile(0.1))
	require.InEpsilon(t, float64(20*time.Millisecond), all.Quantile(0.5), 0.011)
}

func testExpiry(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()
	const year = 365 * 24 * 3600 * 1000
	for i, start := range []int{year, -8 * year} { // age is counted from the commit
		f := NewFragment(t, uint64(i+1), EncodeRequest(t, ServiceSpans("front", NewSpan(uint64(i+1), 1, 0, "GET", KindServer, start, start+10))))
		require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime().Add(time.Duration(i) * time.Second), Fragments: []tracestore.Fragment{f}}))
	}

	_, err := s.Retain(t.Context(), BaseTime().Add(time.Second), 1<<40)
	require.NoError(t, err)
	page, err := s.Search(t.Context(), tracestore.Query{Tenant: tenant.Default, Limit: 20})
	require.NoError(t, err)
	require.Equal(t, []uint64{2}, TraceNumbers(page))
	_, _, err = s.Trace(t.Context(), Key(1))
	require.ErrorIs(t, err, tracestore.ErrNotFound)
	requireCounts(t, s, 1, 1)
}

// requireCounts checks the numbers of traces and spans that aggregations and searches find.
func requireCounts(t *testing.T, s tracestore.Store, traces, spans uint64) {
	t.Helper()

	q := tracestore.Query{Tenant: tenant.Default, Limit: 100}
	for want, by := range map[*uint64]tracestore.Grouping{&traces: {Traces: true}, &spans: {}} {
		table, err := s.Aggregate(t.Context(), q, by)
		require.NoError(t, err)

		_, all := table.Top(0)
		require.Equal(t, *want, all.Kept, "aggregate with Traces: %v", by.Traces)
	}

	page, err := s.Search(t.Context(), q)
	require.NoError(t, err)
	require.Len(t, page.Traces, int(traces))

	found := uint64(0)
	for _, summary := range page.Traces {
		found += uint64(summary.Proto.GetSpanCount())
	}
	require.Equal(t, spans, found)
}
