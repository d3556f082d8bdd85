// Package telemetry collects the spans, logs and metrics of simulated processes, and writes them as OTLP. Its times
// count from the start of a run. Nothing in it is safe for concurrent use.
package telemetry

import (
	"encoding/binary"
	"fmt"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// Kind is the kind of a span.
type Kind = tracepb.Span_SpanKind

// The kinds of spans.
const (
	Internal = tracepb.Span_SPAN_KIND_INTERNAL
	Server   = tracepb.Span_SPAN_KIND_SERVER
	Client   = tracepb.Span_SPAN_KIND_CLIENT
	Producer = tracepb.Span_SPAN_KIND_PRODUCER
	Consumer = tracepb.Span_SPAN_KIND_CONSUMER
)

// Severity is the severity of a log record.
type Severity = logspb.SeverityNumber

// The severities.
const (
	Info  = logspb.SeverityNumber_SEVERITY_NUMBER_INFO
	Error = logspb.SeverityNumber_SEVERITY_NUMBER_ERROR
)

// Attributes has keys in alternation with their values, which are strings or ints.
type Attributes []any

func (a Attributes) encode() (encoded []*commonpb.KeyValue) {
	for i := 0; i < len(a); i += 2 {
		key, _ := a[i].(string)
		encoded = append(encoded, &commonpb.KeyValue{Key: key, Value: encodeValue(a[i+1])})
	}
	return encoded
}

func encodeValue(value any) *commonpb.AnyValue {
	if n, ok := value.(int); ok {
		return &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: int64(n)}}
	}
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: fmt.Sprint(value)}}
}

// Sender is the SDK of one process. It holds items until they are exported. A nil Sender records nothing.
type Sender struct {
	recording *Recording
	resource  *resourcepb.Resource
	// skew is the error of its clock, and started the start of its cumulative metrics.
	skew, started time.Duration

	spans   []*tracepb.Span
	logs    []*logspb.LogRecord
	metrics []*metric
}

func (s *Sender) unixNano(at time.Duration) uint64 {
	return uint64(s.recording.start.Add(at + s.skew).UnixNano())
}

// Context identifies a span. The zero value is none.
type Context struct{ traceID, spanID []byte }

// IsValid reports whether c identifies a span.
func (c Context) IsValid() bool { return c.spanID != nil }

// Span is a span that has not ended. A nil Span records nothing.
type Span struct {
	sender *Sender
	data   *tracepb.Span
}

// Start starts a span, in a new trace unless parent is valid.
func (s *Sender) Start(parent Context, kind Kind, name string, at time.Duration, attributes Attributes) *Span {
	if s == nil {
		return nil
	}

	ids := s.recording.ids

	traceID := parent.traceID
	if traceID == nil {
		traceID = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, ids.Uint64()), ids.Uint64())
	}

	return &Span{sender: s, data: &tracepb.Span{
		TraceId: traceID, SpanId: binary.BigEndian.AppendUint64(nil, ids.Uint64()), ParentSpanId: parent.spanID,
		Kind: kind, Name: name, StartTimeUnixNano: s.unixNano(at), Attributes: attributes.encode(),
	}}
}

// Context returns the context for the children of s.
func (s *Span) Context() Context {
	if s == nil {
		return Context{}
	}
	return Context{traceID: s.data.GetTraceId(), spanID: s.data.GetSpanId()}
}

// Add adds attributes.
func (s *Span) Add(attributes Attributes) {
	if s != nil {
		s.data.Attributes = append(s.data.Attributes, attributes.encode()...)
	}
}

// Fail sets the status to an error.
func (s *Span) Fail(message string) {
	if s != nil {
		s.data.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: message}
	}
}

// Succeed sets the status to OK.
func (s *Span) Succeed() {
	if s != nil {
		s.data.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_OK}
	}
}

// AddEvent adds an event.
func (s *Span) AddEvent(at time.Duration, name string, attributes Attributes) {
	if s != nil {
		s.data.Events = append(s.data.Events, &tracepb.Span_Event{TimeUnixNano: s.sender.unixNano(at), Name: name, Attributes: attributes.encode()})
	}
}

// End ends s. A span that does not end is never exported.
func (s *Span) End(at time.Duration) {
	if s != nil {
		s.data.EndTimeUnixNano = s.sender.unixNano(at)
		s.sender.spans = append(s.sender.spans, s.data)
	}
}

// Log adds a log record.
func (s *Sender) Log(span Context, at time.Duration, severity Severity, body string, attributes Attributes) {
	if s == nil {
		return
	}

	s.logs = append(s.logs, &logspb.LogRecord{
		TimeUnixNano: s.unixNano(at), SeverityNumber: severity, Body: encodeValue(body), Attributes: attributes.encode(),
		TraceId: span.traceID, SpanId: span.spanID,
	})
}
