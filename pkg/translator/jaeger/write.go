package jaeger

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/otlp"
)

// exact is the largest integer up to which numbers of JavaScript have every other one.
const exact = 1<<53 - 1

// Write writes one trace. It goes span by span, so that a large one is not there a second time. warnings gives those of
// a span, by its id, and those of the trace by the empty one; it is not changed. The error is w's.
func Write(w io.Writer, trace []*tracev1.ResourceSpans, warnings map[string][]string) error {
	buffer := bufio.NewWriterSize(w, 64<<10) // it keeps the first error, which Flush gives
	out := writer{Writer: buffer, json: json.NewEncoder(buffer), known: make(map[string]string), processes: make(map[string]Process)}
	out.json.SetEscapeHTML(false)
	for _, r := range trace {
		process := ""
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				if process == "" {
					process = out.process(r.GetResource())
				}
				span := FromOTLP(s, scope.GetScope())
				span.ProcessID, span.Warnings = process, warnings[span.SpanID]
				out.span(&span)
			}
		}
	}
	out.end(warnings[""])
	return buffer.Flush()
}

type writer struct {
	*bufio.Writer
	json      *json.Encoder
	known     map[string]string // ids of processes by their resources
	processes map[string]Process
	spans     int
}

func (w *writer) span(s *Span) {
	if w.spans++; w.spans == 1 {
		fmt.Fprintf(w, `{"traceID":%q,"spans":[`, s.TraceID)
	} else {
		_ = w.WriteByte(',')
	}
	_ = w.json.Encode(s)
}

func (w *writer) end(warnings []string) {
	if w.spans == 0 {
		_, _ = w.WriteString(`{"traceID":"","spans":[`)
	}
	_, _ = w.WriteString(`],"processes":`)
	_ = w.json.Encode(w.processes)
	_, _ = w.WriteString(`,"warnings":`)
	_ = w.json.Encode(warnings)
	_ = w.WriteByte('}')
}

// process gives the id of a resource; equal ones have the same.
func (w *writer) process(r *resourcev1.Resource) string {
	key, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // it was decoded from bytes
	if id := w.known[string(key)]; id != "" {
		return id
	}
	id := "p" + strconv.Itoa(len(w.known)+1)
	w.known[string(key)], w.processes[id] = id, ProcessOf(r)
	return id
}

// ProcessOf gives a resource as Jaeger has it.
func ProcessOf(r *resourcev1.Resource) Process {
	p := Process{Tags: []Tag{}}
	for _, a := range r.GetAttributes() {
		if a.GetKey() == "service.name" {
			t := TagOf(a)
			p.ServiceName = t.Text()
			continue
		}
		p.Tags = append(p.Tags, TagOf(a))
	}
	if p.ServiceName == "" {
		p.ServiceName = otlp.UnknownService
	}
	return p
}

// FromOTLP gives a span as Jaeger has it, without its process and warnings.
func FromOTLP(s *tracev1.Span, scope *commonv1.InstrumentationScope) Span {
	out := Span{
		TraceID: TraceID(s.GetTraceId()), SpanID: hex.EncodeToString(s.GetSpanId()), Flags: s.GetFlags() & 1, OperationName: s.GetName(),
		StartTime: s.GetStartTimeUnixNano() / 1000, References: references(s), Tags: SpanTags(s, scope), Logs: make([]Log, len(s.GetEvents())),
	}
	if s.GetEndTimeUnixNano() > s.GetStartTimeUnixNano() && s.GetStartTimeUnixNano() > 0 {
		out.Duration = (s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()) / 1000
	}
	for i, e := range s.GetEvents() {
		fields := make([]Tag, 0, 1+len(e.GetAttributes()))
		if e.GetName() != "" {
			fields = append(fields, text("event", e.GetName()))
		}
		out.Logs[i] = Log{Timestamp: e.GetTimeUnixNano() / 1000, Fields: appendTags(fields, e.GetAttributes())}
	}
	return out
}

// TraceID gives an id in hex: 16 digits if there are but zeros before them, else 32.
func TraceID(id []byte) string {
	text := hex.EncodeToString(id)
	if short := strings.TrimPrefix(text, "0000000000000000"); len(short) == 16 {
		return short
	}
	return text
}

// references gives the parent first, for that is where it is looked for.
func references(s *tracev1.Span) []Reference {
	all := make([]Reference, 0, 1+len(s.GetLinks()))
	if parent := s.GetParentSpanId(); len(parent) > 0 {
		all = append(all, Reference{childOf, TraceID(s.GetTraceId()), hex.EncodeToString(parent)})
	}
	for _, l := range s.GetLinks() {
		kind := followsFrom
		for _, a := range l.GetAttributes() {
			if a.GetKey() == refType && a.GetValue().GetStringValue() == childType {
				kind = childOf
			}
		}
		all = append(all, Reference{kind, TraceID(l.GetTraceId()), hex.EncodeToString(l.GetSpanId())})
	}
	return all
}

// SpanTags gives the attributes of a span, and what OTLP has fields for.
func SpanTags(s *tracev1.Span, scope *commonv1.InstrumentationScope) []Tag {
	all := appendTags(make([]Tag, 0, 6+len(s.GetAttributes())), s.GetAttributes())
	say := func(key, value string) {
		if value != "" {
			all = append(all, text(key, value))
		}
	}
	if kind := s.GetKind(); kind != tracev1.Span_SPAN_KIND_UNSPECIFIED {
		say("span.kind", strings.ToLower(strings.TrimPrefix(kind.String(), "SPAN_KIND_")))
	}
	switch s.GetStatus().GetCode() {
	case tracev1.Status_STATUS_CODE_OK:
		say("otel.status_code", "OK")
	case tracev1.Status_STATUS_CODE_ERROR:
		say("otel.status_code", "ERROR")
		all = append(all, Tag{"error", "bool", true})
	}
	say("otel.status_description", s.GetStatus().GetMessage())
	say("w3c.tracestate", s.GetTraceState())
	say("otel.scope.name", scope.GetName())
	say("otel.scope.version", scope.GetVersion())
	return all
}

func text(key, value string) Tag { return Tag{key, "string", value} }

func appendTags(all []Tag, attributes []*commonv1.KeyValue) []Tag {
	for _, a := range attributes {
		all = append(all, TagOf(a))
	}
	return all
}

// TagOf gives an attribute with its type. Numbers that JSON or JavaScript does not have are text.
func TagOf(a *commonv1.KeyValue) Tag {
	switch v := a.GetValue().GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		return text(a.GetKey(), v.StringValue)
	case *commonv1.AnyValue_BoolValue:
		return Tag{a.GetKey(), "bool", v.BoolValue}
	case *commonv1.AnyValue_IntValue:
		if v.IntValue > exact || v.IntValue < -exact {
			return Tag{a.GetKey(), "int64", strconv.FormatInt(v.IntValue, 10)}
		}
		return Tag{a.GetKey(), "int64", v.IntValue}
	case *commonv1.AnyValue_DoubleValue:
		if math.IsNaN(v.DoubleValue) || math.IsInf(v.DoubleValue, 0) {
			return Tag{a.GetKey(), "float64", strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)}
		}
		return Tag{a.GetKey(), "float64", v.DoubleValue}
	case *commonv1.AnyValue_BytesValue:
		return Tag{a.GetKey(), "binary", v.BytesValue}
	}
	b, _ := proto.Marshal(a.GetValue()) // it was decoded from bytes
	return text(a.GetKey(), otlp.ValueOf(b).Text())
}
