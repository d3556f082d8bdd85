package clickhouse_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/otlp"
	ch "github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
)

type keyValues = []*commonv1.KeyValue

// value converts a Go value. A []any is an array, and keyValues is a map.
func value(v any) *commonv1.AnyValue {
	switch v := v.(type) {
	case string:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: v}}
	case int:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: int64(v)}}
	case float64:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: v}}
	case bool:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: v}}
	case []byte:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BytesValue{BytesValue: v}}
	case keyValues:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: v}}}
	case []any:
		array := new(commonv1.ArrayValue)
		for _, element := range v {
			array.Values = append(array.Values, value(element))
		}
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: array}}
	}
	return &commonv1.AnyValue{}
}

func attribute(key string, v any) keyValues { return keyValues{{Key: key, Value: value(v)}} }

// attributeLists returns lists whose values have colliding texts, repeated keys or nested paths.
func attributeLists() []keyValues {
	lists := []keyValues{
		nil,
		{{Key: "v"}},
		{{}},
		slices.Concat(attribute("v", 1), attribute("v", []any{500})),
		slices.Concat(attribute("v", attribute("k", 500)), attribute("v.k", "x")),
	}
	for _, v := range []any{
		"", "500", "+5", ".5", "5.", "5e2", " 5", "5x", "-", ".", "1e", "1e999", "Inf", "true", "é\n", "1_0",
		0, 500, 1_000_000, 1<<53 + 1, math.MinInt64, 500.0, 1e6, 0.30000000000000004, "0x1p4", 5e-324, math.Copysign(0, -1), math.Inf(1), math.Inf(-1),
		math.NaN(), math.Float64frombits(0x7ff8000000000000), true, false,
		[]byte{},
		[]byte{0, 255},
		nil,
		[]any{},
		[]any{"x", 500, []any{5}},
		[]any{attribute("k", []any{true, 0.5})},
		attribute("k", attribute("j", "x")),
	} {
		lists = append(lists, attribute("v", v))
	}
	return lists
}

func encode(t *testing.T, resource, event keyValues, span *tracev1.Span) []byte {
	span.Events = append(span.Events, &tracev1.Span_Event{Attributes: event})
	b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource: &resourcev1.Resource{Attributes: resource}, ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span}}},
	}}})
	require.NoError(t, err)
	return b
}

// store inserts requests into a table named spans, with their index in the column N.
func store(t *testing.T, requests [][]byte) (*ch.DB, *ch.Field) {
	db := clickhousetest.New(t).Open(t)
	number := ch.NewColumns("N Int64")
	request := ch.Request(ch.Message(2, "Span",
		ch.Bytes(2, "SpanId FixedString(8)"), ch.Bytes(5, "Name String"), ch.Varint(6, "Kind"), ch.Scalar(7, protowire.Fixed64Type, "Start UInt64"),
		ch.Attributes(9, "SpanAttributes"), ch.Repeated(11, "Events", ch.Attributes(3, "Attributes")), ch.Message(15, "Status", ch.Varint(3, "Code"))))

	for i, b := range requests {
		number.Append(int64(i))
		request.Append(b)
	}

	columns := slices.Concat(number, request.Columns())
	require.NoError(t, db.CreateTable(t.Context(), ch.Table{Name: "spans", Columns: columns.Definition(), Clauses: "ORDER BY N"}))
	require.NoError(t, db.Insert(t.Context(), "spans", columns))
	return db, request
}

func TestIntegrationMessagesRoundTrip(t *testing.T) {
	all := slices.Concat(attributeLists()...)
	requests := [][]byte{
		encode(t, all, all, &tracev1.Span{Attributes: all, SpanId: []byte("12345678"), Kind: -1, StartTimeUnixNano: math.MaxUint64}),
		encode(t, nil, nil, &tracev1.Span{SpanId: make([]byte, 8), Status: &tracev1.Status{}, TraceState: "no column"}),
		encode(t, nil, nil, &tracev1.Span{SpanId: []byte("short"), Status: &tracev1.Status{Code: 2, Message: "no column"}}),
		[]byte(strings.ReplaceAll(string(encode(t, attribute("??", "??"), nil, &tracev1.Span{Name: "??"})), "??", "\xff\x00")),
	}
	db, request := store(t, requests)
	var n int64
	var row []byte
	rows := 0
	require.NoError(t, db.Each(t.Context(), ch.Bind("SELECT N, "+request.Row()+" FROM spans"), []any{&n, &row}, func() error {
		rows++
		got, err := request.Decode(row)
		require.NoError(t, err)
		var decoded tracev1.TracesData
		if proto.Unmarshal(got, &decoded) == nil { // sorts the fields, unless the text is invalid
			got, err = proto.Marshal(&decoded)
		}
		require.Equal(t, requests[n], got, "request %d", n)
		return err
	}))
	require.Equal(t, len(requests), rows)
}

func TestIntegrationFiltersAgreeWithEvaluator(t *testing.T) {
	var requests [][]byte
	for _, list := range attributeLists() {
		requests = append(requests,
			encode(t, attribute("v", 500), nil, &tracev1.Span{Attributes: list}), encode(t, list, attribute("v", "x"), &tracev1.Span{}), encode(t, nil, list, &tracev1.Span{}))
	}

	db, _ := store(t, requests)
	columns := ch.FilterColumns{
		Attributes: map[filter.Scope]ch.AttributeColumn{
			filter.ScopeSpan: {Name: "SpanAttributes"}, filter.ScopeResource: {Name: "ResourceAttributes"}, filter.ScopeEvent: {Name: "Events.Attributes", Repeated: true},
		},
		Unscoped: []filter.Scope{filter.ScopeSpan, filter.ScopeResource, filter.ScopeEvent},
	}
	for _, text := range []string{
		`.v = 500`, `.v != 500`, `.v = 0`, `.v = 1000000`, `.v = 0.30000000000000004`, `.v > 0.0`, `.v < 0`, `.v > 9007199254740992`, `.v = 9007199254740992.0`,
		`.v = ""`, `.v > "5"`, `.v != true`, `.v = text("")`, `.v = text("[5]")`, `.v >= text("0")`, `.v < text("6")`, `.v = nil`,
		`.v =~ "\\p{Letter}+."`, `.v =~ "(?i)TRUE|É."`, `.v !~ "5.*"`, `.v =~ text("")`, `.v !~ text(".*0")`,
		`.v.k != nil`, `.v.k = 500 && .v.k = "x"`, `.v.k < 1`, `!(.v.k.j = "x" || event.v = 500)`,
	} {
		e, err := filter.Parse(otlp.SignalTraces, text)
		require.NoError(t, err, text)

		want, got := []string{}, []int64{}
		describe := func(n int64) string { return fmt.Sprint(n, attributeLists()[n/3]) }
		for i, request := range requests {
			var view otlp.Traces
			require.NoError(t, view.Scan(request, otlp.LevelFraming))
			if span := (filter.Span{Traces: &view, Span: &view.Spans[0]}); span.Match(e) {
				want = append(want, describe(int64(i)))
			}
		}
		require.NoError(t, db.Each(t.Context(), ch.Bind("SELECT groupArray(N) FROM spans WHERE ?", columns.Match(e)), []any{&got}, nil), text)
		var found []string
		for _, n := range got {
			found = append(found, describe(n))
		}
		assert.ElementsMatch(t, want, found, text)
	}
}
