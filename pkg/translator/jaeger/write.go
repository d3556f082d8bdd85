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

// maxSafeInteger is JavaScript's Number.MAX_SAFE_INTEGER.
const maxSafeInteger = 1<<53 - 1

// Write streams one trace to w, converting a span at a time to limit memory use. warnings is keyed
// by hex span ID, with "" for the trace itself. Write fails only if w does.
func Write(w io.Writer, trace []*tracev1.ResourceSpans, warnings map[string][]string) error {
	buffer := bufio.NewWriterSize(w, 64<<10) // Flush returns the first write error
	out := writer{Writer: buffer, json: json.NewEncoder(buffer), processIDs: make(map[string]string), processes: make(map[string]Process)}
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
	json       *json.Encoder
	processIDs map[string]string // encoded resource to process ID
	processes  map[string]Process
	spans      int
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

// process returns the process ID of r. Identical resources share an ID.
func (w *writer) process(r *resourcev1.Resource) string {
	key, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // cannot fail for a decoded message
	if id := w.processIDs[string(key)]; id != "" {
		return id
	}

	id := "p" + strconv.Itoa(len(w.processIDs)+1)
	w.processIDs[string(key)], w.processes[id] = id, ProcessOf(r)
	return id
}

// ProcessOf converts a resource.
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

// FromOTLP converts a span, leaving ProcessID and Warnings unset.
func FromOTLP(s *tracev1.Span, scope *commonv1.InstrumentationScope) Span {
	out := Span{
		TraceID: TraceID(s.GetTraceId()), SpanID: hex.EncodeToString(s.GetSpanId()), Flags: s.GetFlags() & 1, OperationName: s.GetName(),
		StartTime: s.GetStartTimeUnixNano() / 1000, References: references(s), Tags: SpanTags(s, scope), Logs: make([]Log, len(s.GetEvents())),
	}

	out.Duration = new(uint64)
	if s.GetEndTimeUnixNano() > s.GetStartTimeUnixNano() && s.GetStartTimeUnixNano() > 0 {
		*out.Duration = (s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()) / 1000
	}

	for i, e := range s.GetEvents() {
		fields := make([]Tag, 0, 1+len(e.GetAttributes()))
		if e.GetName() != "" {
			fields = append(fields, stringTag("event", e.GetName()))
		}

		out.Logs[i] = Log{Timestamp: e.GetTimeUnixNano() / 1000, Fields: appendTags(fields, e.GetAttributes())}
	}
	return out
}

// TraceID formats id as 32 hex digits, or 16 if the high 64 bits are zero.
func TraceID(id []byte) string {
	text := hex.EncodeToString(id)
	if short := strings.TrimPrefix(text, "0000000000000000"); len(short) == 16 {
		return short
	}
	return text
}

// references lists the parent first, where Jaeger expects it.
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

// SpanTags returns the attributes, kind, status, tracestate and scope of a span as tags.
func SpanTags(s *tracev1.Span, scope *commonv1.InstrumentationScope) []Tag {
	all := appendTags(make([]Tag, 0, 6+len(s.GetAttributes())), s.GetAttributes())
	add := func(key, value string) {
		if value != "" {
			all = append(all, stringTag(key, value))
		}
	}
	if kind := s.GetKind(); kind != tracev1.Span_SPAN_KIND_UNSPECIFIED {
		add("span.kind", strings.ToLower(strings.TrimPrefix(kind.String(), "SPAN_KIND_")))
	}

	switch s.GetStatus().GetCode() {
	case tracev1.Status_STATUS_CODE_OK:
		add("otel.status_code", "OK")
	case tracev1.Status_STATUS_CODE_ERROR:
		add("otel.status_code", "ERROR")

		all = append(all, Tag{"error", "bool", true})
	}
	add("otel.status_description", s.GetStatus().GetMessage())
	add("w3c.tracestate", s.GetTraceState())
	add("otel.scope.name", scope.GetName())
	add("otel.scope.version", scope.GetVersion())
	return all
}

func stringTag(key, value string) Tag { return Tag{key, "string", value} }

func appendTags(all []Tag, attributes []*commonv1.KeyValue) []Tag {
	for _, a := range attributes {
		all = append(all, TagOf(a))
	}
	return all
}

// TagOf converts an attribute. Numbers that JSON or JavaScript cannot represent become strings.
func TagOf(a *commonv1.KeyValue) Tag {
	switch v := a.GetValue().GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		return stringTag(a.GetKey(), v.StringValue)
	case *commonv1.AnyValue_BoolValue:
		return Tag{a.GetKey(), "bool", v.BoolValue}
	case *commonv1.AnyValue_IntValue:
		if v.IntValue > maxSafeInteger || v.IntValue < -maxSafeInteger {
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

	b, _ := proto.Marshal(a.GetValue()) // cannot fail for a decoded message
	return stringTag(a.GetKey(), otlp.ValueOf(b).Text())
}
