package logstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

var received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func text(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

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
