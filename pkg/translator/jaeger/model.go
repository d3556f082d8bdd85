// Package jaeger writes and reads traces in the JSON of Jaeger's HTTP API, which its page also saves.
//
//	OTLP                                 Jaeger
//	resource                             a process, service.name its serviceName; equal ones are one
//	times in ns                          in µs, with a duration instead of an end
//	parent                               the reference CHILD_OF in the same trace
//	links                                references FOLLOWS_FROM, or CHILD_OF by the attribute opentracing.ref_type
//	attributes                           tags with a type; arrays, maps and the empty value are text
//	kind                                 tag span.kind; INTERNAL without it
//	status ERROR                         tags otel.status_code and error
//	status OK, message of the status     tags otel.status_code, otel.status_description
//	tracestate                           tag w3c.tracestate
//	scope                                tags otel.scope.name, otel.scope.version
//	events                               logs, the name their field event
//
// Jaeger has no place for attributes of scopes and links, nor for what was dropped: they are not written. A span
// without a parent whose first link leads into its own trace is read as a child of that, since Jaeger takes it for one.
package jaeger

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
)

// Trace is a trace. Its processes are named by their spans.
type Trace struct {
	Spans     []Span
	Processes map[string]Process
}

// Span is one of a trace. Times are in µs.
type Span struct {
	TraceID       string      `json:"traceID"`
	SpanID        string      `json:"spanID"`
	ParentSpanID  string      `json:"parentSpanID,omitempty"` // read where no reference says it, never written
	Flags         uint32      `json:"flags,omitempty"`
	OperationName string      `json:"operationName"`
	References    []Reference `json:"references"`
	StartTime     uint64      `json:"startTime"`
	Duration      uint64      `json:"duration"`
	Tags          []Tag       `json:"tags"`
	Logs          []Log       `json:"logs"`
	ProcessID     string      `json:"processID"`
	Warnings      []string    `json:"warnings"`
}

// Reference leads to another span.
type Reference struct {
	RefType string `json:"refType"`
	TraceID string `json:"traceID"`
	SpanID  string `json:"spanID"`
}

// Process is what sent spans.
type Process struct {
	ServiceName string `json:"serviceName"`
	Tags        []Tag  `json:"tags"`
}

// Log is an event of a span, its time in µs.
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

// The types of references, and what OpenTracing calls them in an attribute of a link.
const (
	childOf     = "CHILD_OF"
	followsFrom = "FOLLOWS_FROM"
	refType     = "opentracing.ref_type"
	childType   = "child_of"
)

// Text gives the value as it is shown: that of a string, or the shortest form of a number.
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
	b, _ := json.Marshal(t.Value) // it was read from JSON, or is a number or bool
	return string(b)
}
