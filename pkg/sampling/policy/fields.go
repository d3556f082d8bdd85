package policy

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/triflow/triflow/pkg/otlp"
)

// CEL types of the variables.
var (
	traceType      = cel.ObjectType("Trace")
	spanType       = cel.ObjectType("Span")
	eventType      = cel.ObjectType("Event")
	attributesType = cel.MapType(cel.StringType, cel.DynType)
)

// field is the type and accessor of a CEL object field.
type field struct {
	typ *cel.Type
	get func(object any) ref.Val
}

// fields returns the fields by type name and field name.
func fields() map[string]map[string]field {
	traceField := func(typ *cel.Type, get func(*Trace) ref.Val) field {
		return field{typ, func(o any) ref.Val { return get(o.(*Trace)) }}
	}
	spanField := func(typ *cel.Type, get func(*spanView) ref.Val) field {
		return field{typ, func(o any) ref.Val { return get(o.(*spanView)) }}
	}
	return map[string]map[string]field{
		traceType.TypeName(): {
			"duration":      traceField(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Range} }),
			"root_duration": traceField(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Root} }),
			"critical_path": traceField(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Spans.CriticalPath()} }),
			"status":        traceField(cel.StringType, func(t *Trace) ref.Val { return enumName(t.Status, "unset", "ok", "error") }),
			"span_count":    traceField(cel.IntType, func(t *Trace) ref.Val { return types.Int(t.Count) }),
			"has_root":      traceField(cel.BoolType, func(t *Trace) ref.Val { return types.Bool(t.Spans.Root() >= 0) }),
			"services": traceField(cel.ListType(cel.StringType), func(t *Trace) ref.Val {
				return types.NewStringList(types.DefaultTypeAdapter, services(t.Spans))
			}),
		},
		spanType.TypeName(): {
			"name":        spanField(cel.StringType, func(s *spanView) ref.Val { return types.String(s.view.Text(s.span.Name)) }),
			"service":     spanField(cel.StringType, func(s *spanView) ref.Val { return types.String(s.trace.Spans.Service(s.index)) }),
			"duration":    spanField(cel.DurationType, func(s *spanView) ref.Val { return types.Duration{Duration: elapsed(s.span.Start, s.span.End)} }),
			"is_root":     spanField(cel.BoolType, func(s *spanView) ref.Val { return types.Bool(s.trace.Spans.Root() == s.index) }),
			"has_parent":  spanField(cel.BoolType, func(s *spanView) ref.Val { return types.Bool(!s.span.Parent.IsZero()) }),
			"trace_state": spanField(cel.StringType, func(s *spanView) ref.Val { return types.String(s.view.Text(s.span.TraceState)) }),
			"flags":       spanField(cel.IntType, func(s *spanView) ref.Val { return types.Int(s.span.Flags) }),
			"status":      spanField(cel.StringType, func(s *spanView) ref.Val { return enumName(s.span.Status, "unset", "ok", "error") }),
			"status_message": spanField(cel.StringType, func(s *spanView) ref.Val {
				return types.String(s.view.StatusMessage(&s.span))
			}),
			"kind": spanField(cel.StringType, func(s *spanView) ref.Val {
				return enumName(s.span.Kind, "unspecified", "internal", "server", "client", "producer", "consumer")
			}),
			"attributes": spanField(attributesType, func(s *spanView) ref.Val {
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return s.view.SpanAttr(&s.span, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return s.view.SpanAttrs(&s.span) },
				}
			}),
			"resource": spanField(attributesType, func(s *spanView) ref.Val {
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return s.view.ResourceAttr(s.span.Resource, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return s.view.ResourceAttrs(s.span.Resource) },
				}
			}),
			"events": spanField(cel.ListType(eventType), func(s *spanView) ref.Val { return s.events() }),
		},
		eventType.TypeName(): {
			"name": {cel.StringType, func(o any) ref.Val {
				e := o.(*eventView)
				return types.String(e.view.Text(e.event.Name))
			}},
			"attributes": {attributesType, func(o any) ref.Val {
				e := o.(*eventView)
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return e.view.EventOrLinkAttr(e.event, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return e.view.EventOrLinkAttrs(e.event) },
				}
			}},
		},
	}
}

// enumName returns the name of an enum value. Unknown values map to the first name.
func enumName(number uint8, names ...string) ref.Val {
	if int(number) >= len(names) {
		number = 0
	}
	return types.String(names[number])
}

// spanView backs the CEL Span type.
type spanView struct {
	trace *Trace
	index int
	view  *otlp.Traces
	span  otlp.Span
}

func spanOf(t *Trace, at int) *spanView {
	view, span := t.Spans.At(at)
	return &spanView{trace: t, index: at, view: view, span: *span}
}

func (s *spanView) events() ref.Val {
	var list []ref.Val
	for p := range s.view.Events(&s.span) {
		list = append(list, object{eventType, &eventView{s.view, p}})
	}
	return types.NewRefValList(types.DefaultTypeAdapter, list)
}

// eventView backs the CEL Event type.
type eventView struct {
	view  *otlp.Traces
	event otlp.EventOrLink
}

// object is a trace, span or event as a CEL value. It supports field access and identity
// comparison.
type object struct {
	kind  *cel.Type
	value any
}

var _ ref.Val = object{}

func (o object) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("cannot convert %s to %s", o.kind, t)
}

func (o object) ConvertToType(t ref.Type) ref.Val {
	if t == types.TypeType {
		return o.kind
	}
	return types.NewErr("cannot convert %s to %s", o.kind, t.TypeName())
}

func (o object) Equal(other ref.Val) ref.Val {
	a, isSpan := o.value.(*spanView)
	if b, ok := other.Value().(*spanView); isSpan && ok {
		return types.Bool(a.trace == b.trace && a.index == b.index)
	}
	return types.Bool(o.value == other.Value())
}

func (o object) Type() ref.Type { return o.kind }

func (o object) Value() any { return o.value }

// attributes is a CEL map over encoded attributes. Lookups read in place; other operations copy.
type attributes struct {
	find func(key string) (otlp.Value, bool)
	all  func() iter.Seq2[[]byte, otlp.Value]
}

var _ traits.Mapper = (*attributes)(nil)

func (a *attributes) Find(key ref.Val) (ref.Val, bool) {
	k, isText := key.(types.String)
	if !isText {
		return types.MaybeNoSuchOverloadErr(key), false
	}
	v, ok := a.find(string(k))
	if !ok {
		return nil, false
	}
	return value(v), true
}

func (a *attributes) Contains(key ref.Val) ref.Val {
	k, isText := key.(types.String)
	if !isText {
		return types.MaybeNoSuchOverloadErr(key)
	}
	_, ok := a.find(string(k))
	return types.Bool(ok)
}

func (a *attributes) Get(key ref.Val) ref.Val {
	if v, ok := a.Find(key); v != nil || ok {
		return v
	}
	return types.NewErr("no such key: %v", key)
}

func (a *attributes) copy() traits.Mapper {
	m := map[ref.Val]ref.Val{}
	for k, v := range a.all() {
		if key := types.String(k); m[key] == nil {
			m[key] = value(v)
		}
	}
	return types.NewRefValMap(types.DefaultTypeAdapter, m)
}

func (a *attributes) ConvertToNative(t reflect.Type) (any, error) { return a.copy().ConvertToNative(t) }

func (a *attributes) ConvertToType(t ref.Type) ref.Val { return a.copy().ConvertToType(t) }
func (a *attributes) Equal(other ref.Val) ref.Val      { return a.copy().Equal(other) }
func (a *attributes) Iterator() traits.Iterator        { return a.copy().Iterator() }
func (a *attributes) Size() ref.Val                    { return a.copy().Size() }
func (a *attributes) Type() ref.Type                   { return types.MapType }
func (a *attributes) Value() any                       { return a.copy().Value() }

// value converts v to a CEL value. Arrays and maps are converted through JSON.
func value(v otlp.Value) ref.Val {
	switch v.Kind() {
	case otlp.ValueEmpty:
		return types.NullValue
	case otlp.ValueString:
		return types.String(v.Text())
	case otlp.ValueBool:
		b, _ := v.Bool()
		return types.Bool(b)
	case otlp.ValueInt:
		n, _ := v.Int()
		return types.Int(n)
	case otlp.ValueDouble:
		f, _ := v.Float()
		return types.Double(f)
	case otlp.ValueBytes:
		b, _ := v.Bytes()
		return types.Bytes(b)
	}
	var plain any
	if err := json.Unmarshal([]byte(v.Text()), &plain); err != nil {
		return types.NewErr("read value: %v", err)
	}
	return types.DefaultTypeAdapter.NativeToValue(plain)
}

// toText implements the CEL function text: strings are unchanged, bytes are hexadecimal and other
// values are JSON.
func toText(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.String:
		return v
	case types.Bytes:
		return types.String(hex.EncodeToString(v))
	case types.Null:
		return types.String("null")
	}
	encoded, err := json.Marshal(v.Value())
	if err != nil {
		return types.WrapErr(err)
	}
	return types.String(encoded)
}

// services returns the distinct service names in span order.
func services(spans Spans) []string {
	var names []string
	seen := map[string]bool{}
	for i := range spans.Len() {
		if name := spans.Service(i); !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}
	return names
}
