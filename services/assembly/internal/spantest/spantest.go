package spantest

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Short names for the span kinds.
const (
	KindInternal = tracev1.Span_SPAN_KIND_INTERNAL
	KindServer   = tracev1.Span_SPAN_KIND_SERVER
	KindClient   = tracev1.Span_SPAN_KIND_CLIENT
	KindProducer = tracev1.Span_SPAN_KIND_PRODUCER
	KindConsumer = tracev1.Span_SPAN_KIND_CONSUMER
)

// BaseTime returns the origin of span timestamps.
func BaseTime() time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) }

// TraceID returns the ID of trace number n.
func TraceID(n uint64) (t id.Trace) {
	binary.BigEndian.PutUint64(t[8:], n)
	t[0] = 1
	return t
}

// Key returns the key of trace number n in the default tenant.
func Key(n uint64) model.TraceKey { return model.TraceKey{Tenant: tenant.Default, ID: TraceID(n)} }

// NewSpan builds a span from numeric IDs. Times are in milliseconds after BaseTime.
func NewSpan(trace, n, parent uint64, name string, kind tracev1.Span_SpanKind, from, to int) *tracev1.Span {
	t := TraceID(trace)
	s := &tracev1.Span{
		TraceId: t[:], SpanId: binary.BigEndian.AppendUint64(nil, n), Name: name, Kind: kind,
		StartTimeUnixNano: uint64(BaseTime().Add(time.Duration(from) * time.Millisecond).UnixNano()),
		EndTimeUnixNano:   uint64(BaseTime().Add(time.Duration(to) * time.Millisecond).UnixNano()),
	}
	if parent != 0 {
		s.ParentSpanId = binary.BigEndian.AppendUint64(nil, parent)
	}
	return s
}

// WithError sets an error status on s.
func WithError(s *tracev1.Span, message string) *tracev1.Span {
	s.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: message}
	return s
}

// WithAttrs adds attributes to s.
func WithAttrs(s *tracev1.Span, attrs ...*commonv1.KeyValue) *tracev1.Span {
	s.Attributes = append(s.Attributes, attrs...)
	return s
}

// StringAttr returns a string attribute.
func StringAttr(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

// ServiceSpans wraps spans in a resource with the given service name.
func ServiceSpans(service string, spans ...*tracev1.Span) *tracev1.ResourceSpans {
	return &tracev1.ResourceSpans{
		Resource:   &resourcev1.Resource{Attributes: []*commonv1.KeyValue{StringAttr("service.name", service)}},
		ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}},
	}
}

// EncodeRequest marshals an OTLP export request.
func EncodeRequest(t require.TestingT, spans ...*tracev1.ResourceSpans) []byte {
	p, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: spans})
	require.NoError(t, err)
	return p
}

// ShopTrace returns four spans: front calls cart, which queries a database.
func ShopTrace(trace uint64) []*tracev1.ResourceSpans {
	return []*tracev1.ResourceSpans{
		ServiceSpans("front", NewSpan(trace, 1, 0, "GET /", KindServer, 0, 100), NewSpan(trace, 2, 1, "call cart", KindClient, 10, 80)),
		ServiceSpans("cart", NewSpan(trace, 3, 2, "cart.get", KindServer, 20, 70),
			WithAttrs(NewSpan(trace, 4, 3, "SELECT", KindClient, 30, 60), StringAttr("db.system.name", "postgresql"), StringAttr("server.address", "orders"))),
	}
}

// ShopTraceAt returns ShopTrace shifted by ms milliseconds.
func ShopTraceAt(trace uint64, ms int) []*tracev1.ResourceSpans {
	parts := ShopTrace(trace)
	for _, r := range parts {
		for _, s := range r.GetScopeSpans()[0].GetSpans() {
			s.StartTimeUnixNano += uint64(ms) * 1e6
			s.EndTimeUnixNano += uint64(ms) * 1e6
		}
	}
	return parts
}

// NewFragment wraps a request as a kept fragment whose summary also covers the earlier requests.
func NewFragment(t require.TestingT, trace uint64, request []byte, earlier ...[]byte) tracestore.Fragment {
	spans := []model.Spans{{Tenant: tenant.Default, Request: request, Arrivals: []model.Arrival{{Spans: 1, Time: BaseTime().UnixNano()}}}}
	for _, w := range earlier {
		spans = append(spans, model.Spans{Tenant: tenant.Default, Request: w})
	}

	tv, err := model.ParseView(spans)
	require.NoError(t, err)
	return tracestore.Fragment{
		Trace: TraceID(trace), Spans: spans[0],
		Summary: model.Summarize(TraceID(trace), tv, assemblyv1.TracePhase_TRACE_PHASE_SETTLED, &samplingv1.Decision{Policy: "all", AdjustedCount: 1}),
	}
}

// PutTrace commits a single-span trace. Times are in milliseconds.
func PutTrace(t require.TestingT, s tracestore.Store, trace uint64, service, operation string, start, duration int) {
	spans := EncodeRequest(t, ServiceSpans(service, WithAttrs(NewSpan(trace, 1, 0, operation, KindServer, start, start+duration), StringAttr("user", fmt.Sprint(trace)))))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, trace, spans)}}))
}

// TraceNumbers returns the low 16 bits of the trace IDs on a page.
func TraceNumbers(p tracestore.Page) []uint64 {
	var ns []uint64
	for _, r := range p.Traces {
		t, err := id.ParseTrace(r.Proto.GetTraceId())
		if err == nil {
			ns = append(ns, uint64(t[15])|uint64(t[14])<<8)
		}
	}
	return ns
}
