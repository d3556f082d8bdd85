package filter

import (
	"encoding/hex"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
)

// Span is an encoded span with the values that are derived from its resource and trace.
type Span struct {
	Traces *otlp.Traces
	// Span must have Raw, Name, Keys, Resource, Scope, Kind, Status, Start and End set.
	Span *otlp.Span
	// Service is the value of the Service intrinsic.
	Service string
	// Trace is nil if the trace has not been summarized. Match then reports whether the span may
	// match: it resolves each condition on the trace in favor of a match.
	Trace *Trace
}

// Trace holds the values of the intrinsics that describe an entire trace.
type Trace struct {
	Duration              time.Duration
	RootName, RootService string
}

// Match reports whether the span satisfies e. A nil e matches.
func (s *Span) Match(e Expr) bool {
	return match(e, false, func(f Field, condition Expr, negated bool) bool {
		if s.Trace == nil && f.Intrinsic.OfTrace() {
			return !negated
		}
		return s.find(f, func(v fieldValue) bool { return v.satisfies(condition) })
	})
}

// HasText reports whether the span, its resource or an event has a value with the given text form.
func (s *Span) HasText(key, text string) bool {
	test := func(v fieldValue) bool { return matchText(v.attribute, text) }
	return s.find(Field{Scope: ScopeSpan, Key: key}, test) || s.find(Field{Scope: ScopeResource, Key: key}, test) ||
		s.find(Field{Scope: ScopeEvent, Key: key}, test)
}

// Values returns the values of f. Arrays, maps, bytes and empty values are returned as TypeText.
// s.Trace must be set if f describes the trace.
func (s *Span) Values(f Field) (all []Value) {
	s.find(f, func(v fieldValue) bool {
		all = append(all, v.value())
		return false
	})
	return all
}

// find calls test with the values of f until it returns true, and reports whether it did.
func (s *Span) find(f Field, test func(fieldValue) bool) bool {
	t := s.Traces
	switch {
	case f.Intrinsic == EventName, f.Intrinsic == EventTimeSinceStart:
		return s.findInEvents(f, test)
	case f.Intrinsic == LinkTraceID, f.Intrinsic == LinkSpanID, f.Scope == ScopeLink:
		return s.findInLinks(f, test)
	case f.Intrinsic != "":
		return test(s.intrinsic(f.Intrinsic))
	case f.Scope == ScopeInstrumentation:
		_, found := findAttribute(t.ScopeAttr, s.Span.Scope, f.Key, test)
		return found
	}
	if f.Scope == ScopeSpan || f.Scope == Unscoped {
		if present, found := findAttribute(t.SpanAttr, s.Span, f.Key, test); present {
			return found
		}
	}
	if f.Scope == ScopeResource || f.Scope == Unscoped {
		if present, found := findAttribute(t.ResourceAttr, s.Span.Resource, f.Key, test); present {
			return found
		}
	}
	return (f.Scope == ScopeEvent || f.Scope == Unscoped) && s.findInEvents(f, test)
}

func (s *Span) findInEvents(f Field, test func(fieldValue) bool) (found bool) {
	for e := range s.Traces.Events(s.Span) {
		switch f.Intrinsic {
		case EventName:
			found = test(stringValue(s.Traces.BytesOf(e.Name)))
		case EventTimeSinceStart:
			found = test(fieldValue{typ: TypeDuration, int: int64(e.Time - s.Span.Start)})
		default:
			_, found = findAttribute(s.Traces.EventOrLinkAttr, e, f.Key, test)
		}
		if found {
			break
		}
	}
	return found
}

func (s *Span) findInLinks(f Field, test func(fieldValue) bool) (found bool) {
	for l := range s.Traces.Links(s.Span) {
		switch f.Intrinsic {
		case LinkTraceID:
			found = test(idValue(bytesField(s.Traces.BytesOf(l.Raw), traceIDField)))
		case LinkSpanID:
			found = test(idValue(bytesField(s.Traces.BytesOf(l.Raw), spanIDField)))
		default:
			_, found = findAttribute(s.Traces.EventOrLinkAttr, l, f.Key, test)
		}
		if found {
			break
		}
	}
	return found
}

// Field numbers in Span and Link, and in InstrumentationScope.
const (
	traceIDField, spanIDField, traceStateField, parentIDField = 1, 2, 3, 4
	scopeNameField, scopeVersionField                         = 1, 2
)

// intrinsic returns an intrinsic that has exactly one value.
func (s *Span) intrinsic(i Intrinsic) fieldValue {
	t, span := s.Traces, s.Span
	switch i {
	case Name:
		return stringValue(t.BytesOf(span.Name))
	case StatusMessage:
		return stringValue([]byte(t.StatusMessage(span)))
	case Status:
		return enumValue(TypeStatus, span.Status, otlp.StatusError)
	case Kind:
		return enumValue(TypeKind, span.Kind, otlp.KindConsumer)
	case SpanDuration:
		if span.Start == 0 || span.End < span.Start {
			return fieldValue{typ: TypeDuration}
		}
		return fieldValue{typ: TypeDuration, int: int64(min(span.End-span.Start, math.MaxInt64))}
	case TraceID:
		return idValue(bytesField(t.BytesOf(span.Raw), traceIDField))
	case SpanID:
		return idValue(bytesField(t.BytesOf(span.Raw), spanIDField))
	case ParentID:
		return idValue(bytesField(t.BytesOf(span.Raw), parentIDField))
	case TraceState:
		return stringValue(bytesField(t.BytesOf(span.Raw), traceStateField))
	case Service:
		return stringValue([]byte(s.Service))
	case TraceDuration:
		return fieldValue{typ: TypeDuration, int: int64(s.Trace.Duration)}
	case RootName:
		return stringValue([]byte(s.Trace.RootName))
	case RootService:
		return stringValue([]byte(s.Trace.RootService))
	}
	return scopeIntrinsic(&t.Groups, span.Scope, i)
}

// scopeIntrinsic returns ScopeName or ScopeVersion.
func scopeIntrinsic(g *otlp.Groups, scope int32, i Intrinsic) fieldValue {
	if i == ScopeName {
		return stringValue(bytesField(g.BytesOf(g.Scopes[scope].Self), scopeNameField))
	}
	return stringValue(bytesField(g.BytesOf(g.Scopes[scope].Self), scopeVersionField))
}

func enumValue(t Type, n, last uint8) fieldValue {
	if n > last {
		n = 0
	}
	return fieldValue{typ: t, int: int64(n)}
}

// idValue returns an ID in hex, or "" if it is all zero.
func idValue(id []byte) fieldValue {
	for _, b := range id {
		if b != 0 {
			return stringValue(hex.AppendEncode(nil, id))
		}
	}
	return stringValue(nil)
}

// bytesField returns the last occurrence of a length-delimited field in a message.
func bytesField(message []byte, field protowire.Number) (value []byte) {
	for len(message) > 0 {
		number, typ, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		if number == field && typ == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(message)
			value, _ = protowire.ConsumeBytes(message[tagSize:])
		}

		message = message[size:]
	}
	return value
}
