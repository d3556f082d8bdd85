package membudget

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

func liveHeapBytes() int64 {
	var stats runtime.MemStats

	// The second collection empties the pools of the encoder.
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)

	return int64(stats.HeapAlloc)
}

func TestMessageBytesCoversDecodingAndJSON(t *testing.T) {
	for name, shape := range map[string]struct{ attributes, valueBytes int }{
		"no attributes":       {},
		"short attributes":    {attributes: 30, valueBytes: 1},
		"ordinary attributes": {attributes: 10, valueBytes: 20},
		"long value":          {attributes: 1, valueBytes: 4000},
	} {
		t.Run(name, func(t *testing.T) {
			value := &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: strings.Repeat("x", shape.valueBytes)}}
			span := &tracev1.Span{
				TraceId: make([]byte, 16), SpanId: make([]byte, 8), Name: "GET /cart", StartTimeUnixNano: 1e18, EndTimeUnixNano: 1e18,
				Attributes: slices.Repeat([]*commonv1.KeyValue{{Key: "url.path", Value: value}}, shape.attributes),
			}

			wire, err := proto.Marshal(&tracev1.ScopeSpans{Spans: slices.Repeat([]*tracev1.Span{span}, 500)})
			require.NoError(t, err)

			before := liveHeapBytes()
			decoded := new(tracev1.ScopeSpans)
			require.NoError(t, proto.Unmarshal(wire, decoded))

			decodedBytes := liveHeapBytes() - before

			text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(decoded)
			require.NoError(t, err)

			peakBytes := decodedBytes + 2*int64(len(text))
			require.InEpsilon(t, peakBytes, MessageBytes(decoded.ProtoReflect().Descriptor(), wire), 0.4)
		})
	}
}
