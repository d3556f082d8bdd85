package partition

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// TypicalRequest returns 512 spans of about 470 bytes from four services, eight per trace.
func TypicalRequest(t testing.TB) []byte {
	text := func(k, v string) *commonv1.KeyValue {
		return &commonv1.KeyValue{Key: k, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: v}}}
	}
	m := &collectorv1.ExportTraceServiceRequest{}
	for i := range 4 {
		r := &resourcev1.Resource{Attributes: []*commonv1.KeyValue{text("service.name", fmt.Sprintf("shop-%d", i))}}
		for n := range 10 {
			r.Attributes = append(r.Attributes, text(fmt.Sprintf("k8s.attribute.%d", n), "shop-7d9c5b6f4-x2x7k"))
		}

		m.ResourceSpans = append(m.ResourceSpans, &tracev1.ResourceSpans{Resource: r, ScopeSpans: []*tracev1.ScopeSpans{{}}})
	}

	for i := range uint64(512) {
		s := &tracev1.Span{
			TraceId: binary.BigEndian.AppendUint64([]byte("\x9f\x1bTRACE\xff"), i/8), SpanId: binary.BigEndian.AppendUint64(nil, ^i),
			Name: "POST /orders/{order}/checkout", StartTimeUnixNano: 1767225600000000123, EndTimeUnixNano: 1767225600500000123,
		}
		for n := range 10 {
			s.Attributes = append(s.Attributes, text(fmt.Sprintf("attribute.%d", n), "Pixel 9 shop/5.12"))
		}

		group := m.ResourceSpans[i%4].ScopeSpans[0]
		group.Spans = append(group.Spans, s)
	}

	b, err := proto.Marshal(m)
	require.NoError(t, err)
	return b
}

func BenchmarkSplit(b *testing.B) {
	payload := TypicalRequest(b)
	c := newSplitter(handoffv1.Signal_SIGNAL_TRACES, minCount)
	b.SetBytes(int64(len(payload)))
	b.ReportAllocs()

	parts, bytes := 0, 0
	for i := range b.N {
		all := c.split(handoff.Batch{
			Sender: "a", Position: uint64(i + 1), Items: 512, Payload: payload, Done: func() {},
			Reload: func(_ context.Context) ([]byte, error) { return payload, nil },
		})
		parts, bytes = len(all), 0
		for _, p := range all {
			bytes += len(p.Payload)
			p.Retain()()
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*512), "ns/span")
	b.ReportMetric(float64(parts), "parts")
	b.ReportMetric(float64(bytes)/float64(len(payload)), "growth")
}
