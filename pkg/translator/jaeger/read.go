package jaeger

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

// Read converts a JSON array of traces to OTLP. An invalid ID becomes an ID of the wrong length, so
// that validation rejects only that span.
func Read(text []byte) (*tracev1.TracesData, error) {
	var traces []Trace
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	if err := in.Decode(&traces); err != nil {
		return nil, fmt.Errorf("jaeger: %w", err)
	}

	out := new(tracev1.TracesData)
	for _, t := range traces {
		r := reader{out: out, processes: map[string]Process{}, resources: map[string]*tracev1.ResourceSpans{}, scopes: map[scopeKey]*tracev1.ScopeSpans{}}
		maps.Copy(r.processes, t.Processes)

		for i := range t.Spans {
			s := &t.Spans[i]
			process := r.processOf(s)

			span, scope := s.otlp()
			scope.process = process
			in := r.scope(scope)
			in.Spans = append(in.Spans, span)
		}
	}
	return out, nil
}

// reader groups the spans of a trace by resource and scope.
type reader struct {
	out       *tracev1.TracesData
	processes map[string]Process
	resources map[string]*tracev1.ResourceSpans
	scopes    map[scopeKey]*tracev1.ScopeSpans
}

type scopeKey struct{ process, name, version string }

// resourcePrefixes begin the keys of the resource attributes that identify a sender.
var resourcePrefixes = []string{"service.", "deployment.", "host.", "container.", "process.", "k8s.", "cloud.", "vcs.", "telemetry."}

// processOf returns the key of the process of a span in r.processes.
//
// A Zipkin exporter copies the resource to the tags of each span, and Jaeger leaves it there. processOf moves such tags to a
// process of their own. The tags of other spans may describe a peer, and remain.
func (r *reader) processOf(s *Span) string {
	process := r.processes[s.ProcessID]
	if !slices.ContainsFunc(s.Tags, isOnlyOfResources) || slices.ContainsFunc(process.Tags, isOnlyOfResources) {
		return s.ProcessID
	}

	var own, moved []Tag

	for _, t := range s.Tags {
		switch {
		case !slices.ContainsFunc(resourcePrefixes, func(prefix string) bool { return strings.HasPrefix(t.Key, prefix) }):
			own = append(own, t)
		case t.Key == "service.name", slices.ContainsFunc(process.Tags, func(known Tag) bool { return known.Key == t.Key }):
			own = append(own, t) // the process takes precedence
		default:
			moved = append(moved, t)
		}
	}

	// The order of tags varies between spans.
	slices.SortFunc(moved, func(a, b Tag) int { return strings.Compare(a.Key, b.Key) })

	key := strconv.Quote(s.ProcessID)
	for _, t := range moved {
		key += strconv.Quote(t.Key) + strconv.Quote(t.Text())
	}

	process.Tags = slices.Concat(process.Tags, moved)
	r.processes[key] = process
	s.Tags = own

	return key
}

// isOnlyOfResources reports whether a tag shows that the tags around it include a resource.
func isOnlyOfResources(t Tag) bool {
	return t.Key == "telemetry.sdk.name" || t.Key == "service.version" || t.Key == "service.instance.id"
}

func (r *reader) scope(s scopeKey) *tracev1.ScopeSpans {
	if known := r.scopes[s]; known != nil {
		return known
	}

	resource := r.resources[s.process]
	if resource == nil {
		process := r.processes[s.process]
		service := Tag{Key: "service.name", Type: "string", Value: process.ServiceName}
		resource = &tracev1.ResourceSpans{Resource: &resourcev1.Resource{Attributes: attributes(append(slices.Clip(process.Tags), service))}}
		r.resources[s.process], r.out.ResourceSpans = resource, append(r.out.ResourceSpans, resource)
	}

	scope := new(tracev1.ScopeSpans)
	if s.name != "" || s.version != "" {
		scope.Scope = &commonv1.InstrumentationScope{Name: s.name, Version: s.version}
	}

	r.scopes[s], resource.ScopeSpans = scope, append(resource.ScopeSpans, scope)
	return scope
}

// parseID decodes a hex ID whose leading zeros may be omitted.
func parseID(text string, size int) []byte {
	if text == "" {
		return nil
	}

	b, err := hex.DecodeString(strings.Repeat("0", max(2*size-len(text), 0)) + text)
	if err != nil {
		return []byte(text[:1])
	}
	return b
}

// microsToNanos saturates so that the sum of two results cannot overflow.
func microsToNanos(us uint64) uint64 { return min(us, math.MaxUint64/2000) * 1000 }

// endUnixNano returns 0, which OTLP has for an unknown time, unless s has both a start and a duration.
func (s *Span) endUnixNano() uint64 {
	if s.StartTime == 0 || s.Duration == nil {
		return 0
	}

	return microsToNanos(s.StartTime) + microsToNanos(*s.Duration)
}

func (s *Span) otlp() (*tracev1.Span, scopeKey) {
	out := &tracev1.Span{
		TraceId: parseID(s.TraceID, 16), SpanId: parseID(s.SpanID, 8), ParentSpanId: parseID(s.ParentSpanID, 8),
		Name: s.OperationName, StartTimeUnixNano: microsToNanos(s.StartTime), EndTimeUnixNano: s.endUnixNano(),
		Flags: s.Flags & 1, Kind: tracev1.Span_SPAN_KIND_INTERNAL, Status: new(tracev1.Status),
	}
	parent := s.parent()
	for i, r := range s.References {
		if i == parent {
			out.ParentSpanId = parseID(r.SpanID, 8)
			continue
		}

		link := &tracev1.Span_Link{TraceId: parseID(r.TraceID, 16), SpanId: parseID(r.SpanID, 8)}
		if r.RefType == childOf {
			link.Attributes = attributes([]Tag{{Key: refType, Type: "string", Value: childType}})
		}

		out.Links = append(out.Links, link)
	}
	var scope scopeKey
	var rest []Tag
	for _, t := range s.Tags {
		if !applyTag(out, &scope, t) {
			rest = append(rest, t)
		}
	}

	out.Attributes = attributes(rest)
	for _, l := range s.Logs {
		out.Events = append(out.Events, l.event())
	}
	return out, scope
}

// parent returns the index of the parent reference, or -1. The parent must be in the same trace,
// and CHILD_OF takes precedence over FOLLOWS_FROM.
func (s *Span) parent() int {
	for _, kind := range []string{childOf, followsFrom} {
		for i, r := range s.References {
			if r.RefType == kind && r.TraceID == s.TraceID {
				return i
			}
		}
	}

	return -1
}

// applyTag stores t in its dedicated OTLP field and reports whether there is one.
func applyTag(s *tracev1.Span, scope *scopeKey, t Tag) bool {
	switch text := t.Text(); t.Key {
	case "span.kind":
		s.Kind = tracev1.Span_SpanKind(tracev1.Span_SpanKind_value["SPAN_KIND_"+strings.ToUpper(text)])
	case "error", "otel.status_code":
		switch text {
		case "true", "ERROR":
			s.Status.Code = tracev1.Status_STATUS_CODE_ERROR
		case "OK":
			s.Status.Code = tracev1.Status_STATUS_CODE_OK
		}
	case "otel.status_description":
		s.Status.Message = text
	case "w3c.tracestate":
		s.TraceState = text
	case "otel.scope.name", "otel.library.name":
		scope.name = text
	case "otel.scope.version", "otel.library.version":
		scope.version = text
	default:
		return false
	}
	return true
}

// event converts l. The name comes from the event field, which is removed, or else from the message
// field, which is kept.
func (l *Log) event() *tracev1.Span_Event {
	out := &tracev1.Span_Event{TimeUnixNano: microsToNanos(l.Timestamp)}
	rest := l.Fields
	if i := l.indexOf("event"); i >= 0 {
		out.Name = rest[i].Text()
		rest = slices.Concat(rest[:i], rest[i+1:])
	} else if i = l.indexOf("message"); i >= 0 {
		out.Name = rest[i].Text()
	}

	out.Attributes = attributes(rest)
	return out
}

// indexOf returns the index of the first field with the given key, or -1.
func (l *Log) indexOf(key string) int {
	return slices.IndexFunc(l.Fields, func(f Tag) bool { return f.Key == key })
}

func attributes(tags []Tag) []*commonv1.KeyValue {
	var all []*commonv1.KeyValue
	for _, t := range tags {
		all = append(all, &commonv1.KeyValue{Key: t.Key, Value: t.value()})
	}
	return all
}

// value parses the tag as its declared type, falling back to a string.
func (t *Tag) value() *commonv1.AnyValue {
	text := t.Text()
	switch t.Type {
	case "bool":
		if b, err := strconv.ParseBool(text); err == nil {
			return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: b}}
		}
	case "int64":
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}
		}
	case "float64":
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: f}}
		}
	case "binary":
		if b, err := base64.StdEncoding.DecodeString(text); err == nil {
			return &commonv1.AnyValue{Value: &commonv1.AnyValue_BytesValue{BytesValue: b}}
		}
	}
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}
}
