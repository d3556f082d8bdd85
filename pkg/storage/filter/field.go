package filter

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/triflow/triflow/pkg/otlp"
)

// Field is an intrinsic or, if Intrinsic is empty, the attribute Key in Scope.
type Field struct {
	Intrinsic Intrinsic
	Scope     Scope
	Key       string
}

// Scope is the location of an attribute, and its prefix in the text form.
type Scope string

// Attribute scopes.
const (
	// Unscoped selects the first location that has the key: the span, its resource, then its events;
	// or the log record, its resource, then its instrumentation scope.
	Unscoped             Scope = ""
	ScopeSpan            Scope = "span"
	ScopeLog             Scope = "log"
	ScopeResource        Scope = "resource"
	ScopeInstrumentation Scope = "instrumentation"
	ScopeEvent           Scope = "event"
	ScopeLink            Scope = "link"
)

var scopes = map[otlp.Signal][]Scope{
	otlp.SignalTraces: {ScopeSpan, ScopeResource, ScopeEvent, ScopeLink, ScopeInstrumentation, Unscoped},
	otlp.SignalLogs:   {ScopeLog, ScopeResource, ScopeInstrumentation, Unscoped},
}

// Intrinsic names a field that is not an attribute. Intrinsics other than those of events and links
// always have one value, which for an unset string or ID is "". IDs are lower-case hex strings.
type Intrinsic string

// Intrinsics of both spans and log records.
const (
	TraceID      Intrinsic = "trace:id"
	SpanID       Intrinsic = "span:id"
	ScopeName    Intrinsic = "instrumentation:name"
	ScopeVersion Intrinsic = "instrumentation:version"
)

// Intrinsics of spans.
const (
	Name          Intrinsic = "name"
	StatusMessage Intrinsic = "statusMessage"
	// Status and Kind are unset and unspecified if OTLP does not define their value.
	Status Intrinsic = "status"
	Kind   Intrinsic = "kind"
	// SpanDuration is 0 if the span has no start time or ends before it starts.
	SpanDuration Intrinsic = "duration"
	ParentID     Intrinsic = "span:parentID"
	TraceState   Intrinsic = "span:traceState"
	// Service is the service name that package entity resolves, which need not be service.name.
	Service Intrinsic = "span:service"

	EventName           Intrinsic = "event:name"
	EventTimeSinceStart Intrinsic = "event:timeSinceStart"
	LinkTraceID         Intrinsic = "link:traceID"
	LinkSpanID          Intrinsic = "link:spanID"

	// TraceDuration, RootName and RootService come from the summary of the trace.
	TraceDuration Intrinsic = "traceDuration"
	RootName      Intrinsic = "rootName"
	RootService   Intrinsic = "rootServiceName"
)

// Intrinsics of log records.
const (
	// Body is a string: the result of otlp.Value.Text.
	Body         Intrinsic = "body"
	SeverityText Intrinsic = "severityText"
	// SeverityNumber is the integer in Record.Severity.
	SeverityNumber Intrinsic = "severityNumber"
	LogEventName   Intrinsic = "eventName"
	// LogService is the service name that package entity resolves.
	LogService Intrinsic = "serviceName"
)

var intrinsics = map[otlp.Signal][]Intrinsic{
	otlp.SignalTraces: {
		TraceID, SpanID, ScopeName, ScopeVersion, Name, StatusMessage, Status, Kind, SpanDuration, ParentID, TraceState, Service,
		EventName, EventTimeSinceStart, LinkTraceID, LinkSpanID, TraceDuration, RootName, RootService,
	},
	otlp.SignalLogs: {TraceID, SpanID, ScopeName, ScopeVersion, Body, SeverityText, SeverityNumber, LogEventName, LogService},
}

// aliases holds the other names of intrinsics in TraceQL.
var aliases = map[string]Intrinsic{
	"span:name": Name, "span:status": Status, "span:statusMessage": StatusMessage, "span:kind": Kind, "span:duration": SpanDuration,
	"trace:duration": TraceDuration, "trace:rootName": RootName, "trace:rootService": RootService, "event.name": EventName,
}

// Intrinsics returns the sorted names of the intrinsics of traces or logs.
func Intrinsics(signal otlp.Signal) []string {
	var names []string
	for _, i := range intrinsics[signal] {
		names = append(names, string(i))
	}
	slices.Sort(names)
	return names
}

// Type returns the type of the intrinsic's values.
func (i Intrinsic) Type() Type {
	switch i {
	case Status:
		return TypeStatus
	case Kind:
		return TypeKind
	case SpanDuration, TraceDuration, EventTimeSinceStart:
		return TypeDuration
	case SeverityNumber:
		return TypeInt
	}
	return TypeString
}

// OfTrace reports whether the intrinsic comes from the summary of a trace.
func (i Intrinsic) OfTrace() bool { return i == TraceDuration || i == RootName || i == RootService }

// String returns the name of f, with the key quoted if necessary.
func (f Field) String() string {
	if f.Intrinsic != "" {
		return string(f.Intrinsic)
	}

	name := string(f.Scope) + "." + f.Key
	special := func(r rune) bool {
		isUnprintable := r == unicode.ReplacementChar || !unicode.IsPrint(r)
		return isDelimiter(r) || r == '"' || isUnprintable
	}

	if aliases[name] != "" || strings.ContainsFunc(f.Key, special) {
		return string(f.Scope) + "." + strconv.Quote(f.Key)
	}

	return name
}
