package logs

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestInvalidFieldsArePreservedAndFlagged(t *testing.T) {
	r := &otlplogsv1.LogRecord{
		TimeUnixNano: 17, ObservedTimeUnixNano: 18, EventName: "cache.miss", TraceId: []byte{1}, SpanId: make([]byte, 8),
		SeverityNumber: 99, SeverityText: "error", DroppedAttributesCount: 4, Flags: 0x101,
		Attributes: []*commonv1.KeyValue{{Key: otlp.QualityKey, Value: text(otlp.QualityInvalidUTF8)}},
	}
	log := toAPIRecord(r, received)
	require.Equal(t, received, log.GetTime().AsTime())
	require.EqualValues(t, 17, log.GetTimeUnixNano())
	require.EqualValues(t, 18, log.GetObservedTimeUnixNano())
	require.EqualValues(t, 99, log.GetSeverityNumber())
	require.Equal(t, []string{"implausible_time", "implausible_observed_time", "severity_out_of_range", "invalid_utf8"}, log.GetQualityFlags())
	require.Equal(t, "cache.miss", log.GetEventName())
	require.Equal(t, logsv1.Mining_MINING_EVENT_NAME, log.GetMining())
	require.Len(t, log.GetAttributes(), 1)
	require.EqualValues(t, 4, log.GetDroppedAttributesCount())
	require.EqualValues(t, 0x101, log.GetFlags())
	require.Empty(t, log.GetTraceId(), "a one-byte trace ID is invalid")
	require.Empty(t, log.GetSpanId(), "an all-zero span ID is invalid")
}

func TestMissingTimesDefaultToReceiveTime(t *testing.T) {
	log := toAPIRecord(&otlplogsv1.LogRecord{}, received)
	require.Equal(t, received, log.GetTime().AsTime())
	require.Zero(t, log.GetTimeUnixNano())
	require.EqualValues(t, received.UnixNano(), log.GetObservedTimeUnixNano())
	require.Empty(t, log.GetQualityFlags())
}

func TestBodyReturnedAsValueAndText(t *testing.T) {
	list := &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{text("a"), {}}}}}
	for name, c := range map[string]struct {
		body  *commonv1.AnyValue
		text  string
		value *commonv1.AnyValue
	}{
		"none":   {nil, "", nil},
		"empty":  {&commonv1.AnyValue{}, "", nil},
		"string": {text("plain"), "plain", nil},
		"list":   {list, `["a",null]`, list},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
			require.NoError(t, err)
			start(t, s)
			push(t, s, "a", 1, request(t, "zoo", &otlplogsv1.LogRecord{Body: c.body}))
			got := search(t, s, &logsv1.SearchLogsRequest{Contains: c.text})
			require.Len(t, got, 1)
			require.Equal(t, c.text, got[0].GetBody())
			require.True(t, proto.Equal(c.value, got[0].GetBodyValue()))
		})
	}
}

func TestSeverityFallsBackToText(t *testing.T) {
	for _, c := range []struct {
		number       int32
		text         string
		kept, ranked int32
	}{
		{13, "ERROR", 13, 13},
		{0, "warning", 13, 13},
		{0, "Error", 17, 17},
		{0, "loud", 0, 0},
		{99, "error", 99, 17},
		{99, "", 99, 0},
		{-1, "", -1, 0},
	} {
		r := &otlplogsv1.LogRecord{SeverityNumber: otlplogsv1.SeverityNumber(c.number), SeverityText: c.text}
		require.Equal(t, c.kept, toAPIRecord(r, received).GetSeverityNumber())
		_, lines, err := decode(request(t, "s", r), received)
		require.NoError(t, err)
		require.Equal(t, c.ranked, lines[0].Severity)
	}
}

func TestSeverityFilterIgnoresOutOfRangeNumber(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, request(t, "zoo", &otlplogsv1.LogRecord{SeverityNumber: 99}, &otlplogsv1.LogRecord{SeverityNumber: 17}))
	for _, service := range []string{"", "zoo"} {
		got := search(t, s, &logsv1.SearchLogsRequest{Service: service, MinSeverityNumber: 9})
		require.Len(t, got, 1)
		require.EqualValues(t, 17, got[0].GetSeverityNumber())
	}
}

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

func FuzzDecode(f *testing.F) {
	f.Add(payload(f, "cart", "a", "b"))
	f.Add([]byte{0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		records, lines, err := decode(b, received)
		require.Len(t, lines, len(records.Records))
		if err != nil {
			require.Empty(t, lines)
		}
		for i, l := range lines {
			require.GreaterOrEqual(t, l.Time.Year(), 1999)
			require.LessOrEqual(t, len(l.service), MaxServiceName)
			var r otlplogsv1.LogRecord
			require.NoError(t, proto.Unmarshal(records.BytesOf(records.Records[i].Raw), &r), "decoded records must be valid protobuf")
		}
	})
}

func TestDecodeSanitizesInvalidUTF8(t *testing.T) {
	b := payload(t, "cart", "bad x", "good")
	b[bytes.IndexByte(b, 'x')] = 0xff
	records, lines, err := decode(b, received)
	require.NoError(t, err)
	require.Equal(t, []string{"bad \uFFFD", "good"}, []string{lines[0].Text, lines[1].Text})
	require.Len(t, records.Records, 2)
}
