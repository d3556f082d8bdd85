package ingesttest

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// Span returns a span whose IDs repeat the byte n.
func Span(n byte) *tracev1.Span {
	return &tracev1.Span{TraceId: bytes.Repeat([]byte{n}, 16), SpanId: bytes.Repeat([]byte{n}, 8), Name: "GET /cart"}
}

// Request returns an encoded export request.
func Request(t testing.TB, spans ...*tracev1.Span) []byte {
	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}}}}})
	require.NoError(t, err)
	return b
}

// Gzip compresses b with gzip.
func Gzip(t testing.TB, b []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, err := z.Write(b)
	require.NoError(t, err)
	require.NoError(t, z.Close())
	return out.Bytes()
}

// Compress compresses b with gzip or zstd.
func Compress(t testing.TB, encoding string, b []byte) []byte {
	if encoding == "gzip" {
		return Gzip(t, b)
	}

	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	require.NoError(t, err)
	defer z.Close()
	return z.EncodeAll(b, nil)
}

// LogRequest returns an encoded export request with one log record per body.
func LogRequest(t require.TestingT, bodies ...string) []byte {
	var records []*logsv1.LogRecord
	for _, b := range bodies {
		records = append(records, &logsv1.LogRecord{Body: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: b}}, TimeUnixNano: 1})
	}

	p, err := proto.Marshal(&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: records}}}}})
	require.NoError(t, err)
	return p
}

// SDKStream is the stream ID that SequencedSpans uses.
const SDKStream = "0123456789abcdef"

// SequencedSpans adds the sequence attributes that the SDK puts on a batch.
func SequencedSpans(first int64, spans ...*tracev1.Span) []*tracev1.Span {
	spans[0].Attributes = append(spans[0].Attributes,
		stringAttr("triflow.sequence.stream", SDKStream), intAttr("triflow.sequence.first", first), intAttr("triflow.sequence.count", int64(len(spans))))
	spans[len(spans)-1].Attributes = append(spans[len(spans)-1].Attributes, stringAttr("card", "gold"))
	return spans
}

func stringAttr(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

func intAttr(key string, value int64) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: value}}}
}

// SignReceipt signs a receipt with the key derived from seed.
func SignReceipt(t testing.TB, instance, seed string, number uint64, contents string) receipt.Receipt {
	s, err := receipt.NewSigner(instance, []byte(strings.Repeat(seed, 32)))
	require.NoError(t, err)

	b := receipt.Batch{Stream: "default/cart/" + SDKStream, Sequence: number, Signal: handoffv1.Signal_SIGNAL_TRACES}
	r, _, err := receipt.NewStore(s, receipt.Keyring{}, 1).Sign(time.Now(), b, sha256.Sum256([]byte(contents)))
	require.NoError(t, err)
	return r
}
