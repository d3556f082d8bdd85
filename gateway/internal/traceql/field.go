package traceql

import (
	"cmp"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// field is an attribute or intrinsic referenced by a query.
type field struct {
	name        string
	key         string // attribute key or canonical intrinsic name
	isIntrinsic bool
	indexed     bool // assembly can filter by it
	// get returns a string, keyword, bool, int64 (nanoseconds for intrinsics), float64, *AnyValue
	// (arrays), multiValue (events and links), or nil if the field is absent.
	get func(*lookup.Span) any
}

// multiValue is a non-empty list of values from a span's events or links.
type multiValue []any

// valuesOf collects the non-nil values of events or links.
func valuesOf[T any](all []T, get func(T) any) any {
	var values multiValue
	for _, one := range all {
		if v := get(one); v != nil {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return nil
	}
	return values
}

// first returns the first element of a multiValue, or value itself.
func first(value any) any {
	if all, ok := value.(multiValue); ok {
		return all[0]
	}
	return value
}

// intrinsic maps intrinsic names to their accessors.
var intrinsic = map[string]func(*lookup.Span) any{
	"name":          func(s *lookup.Span) any { return s.GetName() },
	"statusMessage": func(s *lookup.Span) any { return s.GetStatus().GetMessage() },
	"status": func(s *lookup.Span) any {
		return keyword(strings.ToLower(strings.TrimPrefix(s.GetStatus().GetCode().String(), "STATUS_CODE_")))
	},
	"kind": func(s *lookup.Span) any {
		return keyword(strings.ToLower(strings.TrimPrefix(s.GetKind().String(), "SPAN_KIND_")))
	},
	"duration":        func(s *lookup.Span) any { return int64(s.Note.GetDuration().AsDuration()) },
	"traceDuration":   func(s *lookup.Span) any { return int64(s.Trace.GetDuration().AsDuration()) },
	"rootName":        func(s *lookup.Span) any { return s.Trace.GetRootOperation() },
	"rootServiceName": func(s *lookup.Span) any { return s.Trace.GetRootService() },

	"span:id":                 func(s *lookup.Span) any { return hex.EncodeToString(s.GetSpanId()) },
	"span:parentID":           func(s *lookup.Span) any { return hex.EncodeToString(s.GetParentSpanId()) },
	"trace:id":                func(s *lookup.Span) any { return hex.EncodeToString(s.GetTraceId()) },
	"instrumentation:name":    func(s *lookup.Span) any { return s.Scope.GetName() },
	"instrumentation:version": func(s *lookup.Span) any { return s.Scope.GetVersion() },

	"event:name": func(s *lookup.Span) any { return valuesOf(s.GetEvents(), nameOf) },
	"event:timeSinceStart": func(s *lookup.Span) any {
		return valuesOf(s.GetEvents(), func(e *tracev1.Span_Event) any { return int64(e.GetTimeUnixNano() - s.GetStartTimeUnixNano()) })
	},
	"link:spanID": func(s *lookup.Span) any {
		return valuesOf(s.GetLinks(), func(l *tracev1.Span_Link) any { return hex.EncodeToString(l.GetSpanId()) })
	},
	"link:traceID": func(s *lookup.Span) any {
		return valuesOf(s.GetLinks(), func(l *tracev1.Span_Link) any { return hex.EncodeToString(l.GetTraceId()) })
	},
}

func nameOf(e *tracev1.Span_Event) any { return e.GetName() }

// ids lists the intrinsics that hold span or trace IDs.
var ids = []string{"span:id", "span:parentID", "trace:id", "link:spanID", "link:traceID"}

// scoped maps scoped intrinsic names to canonical ones.
var scoped = map[string]string{
	"span:name": "name", "span:status": "status", "span:statusMessage": "statusMessage", "span:kind": "kind", "span:duration": "duration",
	"trace:duration": "traceDuration", "trace:rootName": "rootName", "trace:rootService": "rootServiceName",
}

// scopes maps attribute scopes to their accessors.
var scopes = map[string]func(s *lookup.Span, key string) any{
	"span": spanAttribute, "resource": resourceAttribute, "event": eventAttribute,
	"": func(s *lookup.Span, key string) any {
		for _, get := range []func(*lookup.Span, string) any{spanAttribute, resourceAttribute, eventAttribute} {
			if v := get(s, key); v != nil {
				return v
			}
		}
		return nil
	},
	"link": func(s *lookup.Span, key string) any {
		return valuesOf(s.GetLinks(), func(l *tracev1.Span_Link) any { return attribute(l.GetAttributes(), key) })
	},
	"instrumentation": func(s *lookup.Span, key string) any { return attribute(s.Scope.GetAttributes(), key) },
}

func spanAttribute(s *lookup.Span, key string) any { return attribute(s.GetAttributes(), key) }

func resourceAttribute(s *lookup.Span, key string) any {
	return attribute(s.Resource.GetAttributes(), key)
}

func eventAttribute(s *lookup.Span, key string) any {
	return valuesOf(s.GetEvents(), func(e *tracev1.Span_Event) any { return attribute(e.GetAttributes(), key) })
}

// field parses a field and records it in p.fields.
func (p *parser) field() field {
	p.accept("")
	at := p.rest
	f := field{name: p.word()}
	f.key = cmp.Or(scoped[f.name], f.name)
	f.get = intrinsic[f.key]
	scope, key, _ := strings.Cut(f.name, ".")
	switch {
	case f.get != nil:
		f.isIntrinsic = true
	case f.name == "event.name": // the event's name, not an attribute
		f.key, f.isIntrinsic, f.get = "event:name", true, intrinsic["event:name"]
	case key == "" || scopes[scope] == nil:
		p.fail(at, "%q is not supported; fields are span.…, resource.…, event.…, link.…, instrumentation.…, .…, %s", f.name, strings.Join(Intrinsic(), ", "))
		return field{get: func(*lookup.Span) any { return nil }}
	default:
		f.key, f.indexed = key, scope != "link" && scope != "instrumentation"
		f.get = func(s *lookup.Span) any { return scopes[scope](s, key) }
	}
	for _, known := range p.fields {
		if known.name == f.name {
			return f
		}
	}
	p.fields = append(p.fields, f)
	return f
}

// sample returns a value of an intrinsic's type.
func (f field) sample() any {
	return first(f.get(&lookup.Span{Span: &tracev1.Span{Events: make([]*tracev1.Span_Event, 1), Links: make([]*tracev1.Span_Link, 1)}}))
}

// attribute returns the value for key, or nil.
func attribute(all []*commonv1.KeyValue, key string) any {
	for _, a := range all {
		if a.GetKey() != key {
			continue
		}
		switch v := a.GetValue().GetValue().(type) {
		case *commonv1.AnyValue_StringValue:
			return v.StringValue
		case *commonv1.AnyValue_BoolValue:
			return v.BoolValue
		case *commonv1.AnyValue_IntValue:
			return v.IntValue
		case *commonv1.AnyValue_DoubleValue:
			return v.DoubleValue
		}
		return a.GetValue()
	}
	return nil
}

// numbers returns the field's numeric values in the selected spans.
func (f field) numbers(trace []lookup.Span, selected []int) (all []float64) {
	for _, i := range selected {
		switch n := first(f.get(&trace[i])).(type) {
		case int64:
			all = append(all, float64(n))
		case float64:
			all = append(all, n)
		}
	}
	return all
}

// number converts an aggregate result to an OTLP value.
func (f field) number(n float64) *commonv1.AnyValue {
	if integer := int64(n); f.isIntrinsic || float64(integer) == n {
		return f.toOTLP(integer)
	}
	return f.toOTLP(n)
}

// toOTLP converts a value, formatting durations as strings. It returns nil for nil.
func (f field) toOTLP(value any) *commonv1.AnyValue {
	switch v := value.(type) {
	case string:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: v}}
	case keyword:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: string(v)}}
	case bool:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: v}}
	case int64:
		if f.isIntrinsic {
			return f.toOTLP(time.Duration(v).String())
		}
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: v}}
	case float64:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: v}}
	case *commonv1.AnyValue:
		return v
	}
	return nil
}

// values returns the field's values in s, omitting durations.
func (f field) values(s *lookup.Span) (all []*commonv1.AnyValue) {
	got := f.get(s)
	values, ok := got.(multiValue)
	if !ok {
		values = multiValue{got}
	}
	for _, v := range values {
		if _, isNumber := v.(int64); v != nil && !(isNumber && f.isIntrinsic) {
			all = append(all, f.toOTLP(v))
		}
	}
	return all
}

// Intrinsic returns the sorted names of all intrinsics.
func Intrinsic() []string { return slices.Sorted(maps.Keys(intrinsic)) }
