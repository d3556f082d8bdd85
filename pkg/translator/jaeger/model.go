// Package jaeger converts between OTLP and the JSON format of Jaeger's HTTP API and UI downloads.
//
//	OTLP            Jaeger
//	resource        process; identical resources are merged
//	start, end      start and duration in microseconds
//	parent          CHILD_OF reference within the trace
//	links           FOLLOWS_FROM references, or CHILD_OF per opentracing.ref_type
//	attributes      typed tags; arrays, maps and empty values become strings
//	kind            span.kind tag, defaulting to INTERNAL
//	status          otel.status_code, otel.status_description and error tags
//	tracestate      w3c.tracestate tag
//	scope           otel.scope.name and otel.scope.version tags
//	events          logs, with the name in the event field
//
// Jaeger cannot represent scope attributes, link attributes or dropped counts. As in Jaeger, a span
// without a parent is read as the child of the first span it links to in the same trace.
package jaeger

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
)

// Trace is a Jaeger trace. Processes is keyed by Span.ProcessID.
type Trace struct {
	Spans     []Span
	Processes map[string]Process
}

// Span is a Jaeger span. Times are in microseconds.
type Span struct {
	TraceID       string      `json:"traceID"`
	SpanID        string      `json:"spanID"`
	ParentSpanID  string      `json:"parentSpanID,omitempty"` // fallback when reading; never written
	Flags         uint32      `json:"flags,omitempty"`
	OperationName string      `json:"operationName"`
	References    []Reference `json:"references"`
	StartTime     uint64      `json:"startTime"`
	Duration      *uint64     `json:"duration"` // nil if it is missing; always written
	Tags          []Tag       `json:"tags"`
	Logs          []Log       `json:"logs"`
	ProcessID     string      `json:"processID"`
	Warnings      []string    `json:"warnings"`
}

// Reference points to another span.
type Reference struct {
	RefType string `json:"refType"`
	TraceID string `json:"traceID"`
	SpanID  string `json:"spanID"`
}

// Process identifies the emitter of spans.
type Process struct {
	ServiceName string `json:"serviceName"`
	Tags        []Tag  `json:"tags"`
}

// Log is a span event. Timestamp is in microseconds.
type Log struct {
	Timestamp uint64 `json:"timestamp"`
	Fields    []Tag  `json:"fields"`
}

// Tag is a value with its type: string, bool, int64, float64 or binary.
type Tag struct {
	Key   string `json:"key"`
	Type  string `json:"type"`
	Value any    `json:"value"`
}

// Reference types, and their OpenTracing representation as a link attribute.
const (
	childOf     = "CHILD_OF"
	followsFrom = "FOLLOWS_FROM"
	refType     = "opentracing.ref_type"
	childType   = "child_of"
)

// Text formats the value as a string.
func (t *Tag) Text() string {
	switch v := t.Value.(type) {
	case nil:
		return ""
	case string:
		return v
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	case float64:
		return strconv.FormatFloat(v, 'g', -1, 64)
	}

	b, _ := json.Marshal(t.Value) // cannot fail for a number, bool or decoded JSON
	return string(b)
}
