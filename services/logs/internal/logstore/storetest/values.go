package storetest

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/logs/internal/fold"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func integer(n int64) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}
}

func double(x float64) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: x}}
}

// values returns ten values of all types, several of which have the same text.
func values() []*commonv1.AnyValue {
	object := &commonv1.KeyValueList{Values: append(attribute("b", "x"), attribute("a", "y")...)}
	nested := &commonv1.AnyValue{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: object}}
	return []*commonv1.AnyValue{
		text("1"), integer(1), double(1), integer(1<<53 + 1), double(math.NaN()),
		{Value: &commonv1.AnyValue_BoolValue{BoolValue: true}},
		{Value: &commonv1.AnyValue_BytesValue{BytesValue: []byte{0, 0xff}}},
		{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{text("É'?"), integer(500), double(math.NaN()), nested}}}},
		nested,
		{},
	}
}

// commitRecords stores one request, and returns its resource and scope.
func commitRecords(t *testing.T, s logstore.Store, records []*otlplogsv1.LogRecord) (*resourcev1.Resource, *commonv1.InstrumentationScope) {
	resource := &resourcev1.Resource{Attributes: attribute("service.name", "cart"), DroppedAttributesCount: 1}
	scope := &commonv1.InstrumentationScope{Name: "scope", Version: "v1", DroppedAttributesCount: 2}
	for i, v := range values() {
		resource.Attributes = append(resource.Attributes, &commonv1.KeyValue{Key: fmt.Sprint("r", 9-i), Value: v})
		scope.Attributes = append(scope.Attributes, &commonv1.KeyValue{Key: fmt.Sprint("s", 9-i), Value: v})
	}

	request, err := proto.Marshal(&collectorv1.ExportLogsServiceRequest{ResourceLogs: []*otlplogsv1.ResourceLogs{{
		Resource: resource, ScopeLogs: []*otlplogsv1.ScopeLogs{{Scope: scope, LogRecords: records}},
	}}})
	require.NoError(t, err)

	b := logstore.Batch{Received: Received, Logs: new(otlp.Logs), Templates: make([]drain.ID, len(records))}
	require.NoError(t, b.Logs.Scan(request, otlp.LevelAll))
	require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Time: Received, Batches: []logstore.Batch{b}}))
	return resource, scope
}

func testRoundTrip(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	var records []*otlplogsv1.LogRecord
	for i, v := range values() {
		records = append(records, &otlplogsv1.LogRecord{
			TimeUnixNano: uint64(i), ObservedTimeUnixNano: uint64(Received.UnixNano()) + 1, SeverityNumber: 99, SeverityText: "Error", Body: v,
			Attributes:             append([]*commonv1.KeyValue{{Key: "z", Value: v}, {Key: "z", Value: text("repeated")}}, attribute("", "empty key")...),
			DroppedAttributesCount: 3, Flags: 0x101, EventName: "event", TraceId: []byte("0123456789abcdef"), SpanId: []byte("01234567"),
		})
	}

	resource, scope := commitRecords(t, s, records)

	page, err := s.Search(t.Context(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, page.Logs, len(records))

	for i, listed := range page.Logs {
		r, err := id.ParseTrace(listed.GetId())
		require.NoError(t, err)
		got, err := s.Record(t.Context(), r)
		require.NoError(t, err)

		sent := records[len(records)-1-i]
		body := got.GetBodyValue()
		if _, ok := sent.GetBody().GetValue().(*commonv1.AnyValue_StringValue); ok {
			body = text(got.GetBody())
		} else if body == nil {
			body = new(commonv1.AnyValue)
		}

		trace, _ := id.ParseTrace(got.GetTraceId())
		span, _ := id.ParseSpan(got.GetSpanId())
		returned := &otlplogsv1.LogRecord{
			TimeUnixNano: got.GetTimeUnixNano(), ObservedTimeUnixNano: got.GetObservedTimeUnixNano(), SeverityText: got.GetSeverityText(),
			SeverityNumber: otlplogsv1.SeverityNumber(got.GetSeverityNumber()), Body: body, Attributes: got.GetAttributes(),
			DroppedAttributesCount: got.GetDroppedAttributesCount(), Flags: got.GetFlags(), EventName: got.GetEventName(), TraceId: trace[:], SpanId: span[:],
		}
		require.True(t, proto.Equal(sent, returned), "sent %v, got %v", sent, returned)
		require.True(t, proto.Equal(resource, got.GetResource()) && proto.Equal(scope, got.GetScope()), "got %v", got)
	}
	RequireCount(t, s, logstore.Query{Contains: "é'?"}, 1)
	RequireCount(t, s, logstore.Query{Contains: `"b":"x"`}, 2)
}

func testLetterCase(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	commitRecords(t, s, []*otlplogsv1.LogRecord{{Body: text("İZMİR")}, {Body: text("KÖLN")}, {Body: text("ΟΔΟΣ")}, {Body: text("οδος")}})
	RequireCount(t, s, logstore.Query{Contains: fold.Lower("İzmİr")}, 1)
	RequireCount(t, s, logstore.Query{Contains: fold.Lower("Köln")}, 1)
	RequireCount(t, s, logstore.Query{Contains: fold.Lower("οδος")}, 2)
}

func testTypedFilters(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	var records []*otlplogsv1.LogRecord
	for i, v := range values() {
		records = append(records, &otlplogsv1.LogRecord{
			Body: text(fmt.Sprint(i)), SeverityNumber: otlplogsv1.SeverityNumber(i),
			Attributes: []*commonv1.KeyValue{{Key: "v", Value: v}, {Key: "v", Value: text("repeated")}},
		})
	}
	commitRecords(t, s, records)

	for condition, want := range map[string]string{
		`log.v = "1"`:                        "0",
		`log.v = 1`:                          "21",
		`log.v >= 500`:                       "73",
		`log.v = 9007199254740993`:           "3",
		`log.v = true`:                       "5",
		`log.v =~ text("1|tr.e")`:            "5210",
		`serviceName != "x" && body = "4"`:   "4",
		`log.v.b = "x" && .r1.a =~ "y"`:      "87",
		`log.v.b = nil && body > "5"`:        "96",
		`log.v = "repeated"`:                 "",
		`log.v =~ "É.*"`:                     "7",
		`!(log.v = 1) && severityNumber < 5`: "430",
		`log.none = nil && body =~ "[89]"`:   "98",
		`resource.r8 = 1 && body = "4"`:      "4",
		`instrumentation.s9 = 1`:             "",
		`instrumentation:version = "v1" && .s2 = 500 && severityNumber = 1`: "1",
	} {
		e, err := filter.Parse(otlp.SignalLogs, condition)
		require.NoError(t, err)
		requireSearch(t, s, logstore.Query{Filter: e}, want)
		RequireCount(t, s, logstore.Query{Filter: e}, len(want))
	}

	for condition, text := range map[string]string{`log.v = "1"`: "1", `body = "0"`: "0"} {
		e, err := filter.Parse(otlp.SignalLogs, condition)
		require.NoError(t, err)
		requireSearch(t, s, logstore.Query{Filter: e, FilterText: text}, "0")
	}
	requireSearch(t, s, logstore.Query{Attributes: []logstore.Attribute{{Key: "v.a", Value: "y"}, {Key: "r1.b", Value: "x"}}}, "87")

	for value, want := range map[string]string{"1": "210", "500": "7", "É'?": "7", "50": "", "": "9", "repeated": ""} {
		a := []logstore.Attribute{{Key: "v", Value: value}}
		requireSearch(t, s, logstore.Query{Attributes: a}, want)
		RequireCount(t, s, logstore.Query{Without: a}, len(records)-len(want))
	}
}
