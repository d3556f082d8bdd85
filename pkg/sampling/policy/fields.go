package policy

import (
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

// The types of what an expression can name.
var (
	traceType      = cel.ObjectType("Trace")
	spanType       = cel.ObjectType("Span")
	eventType      = cel.ObjectType("Event")
	attributesType = cel.MapType(cel.StringType, cel.DynType)
)

// field is one of a type: the value for an object of it.
type field struct {
	of  *cel.Type
	get func(object any) ref.Val
}

// fields gives those of each type.
func fields() map[string]map[string]field {
	ofTrace := func(of *cel.Type, get func(*Trace) ref.Val) field {
		return field{of, func(o any) ref.Val { return get(o.(*Trace)) }}
	}
	ofSpan := func(of *cel.Type, get func(*spanView) ref.Val) field {
		return field{of, func(o any) ref.Val { return get(o.(*spanView)) }}
	}
	return map[string]map[string]field{
		traceType.TypeName(): {
			"duration":      ofTrace(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Range} }),
			"root_duration": ofTrace(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Root} }),
			"critical_path": ofTrace(cel.DurationType, func(t *Trace) ref.Val { return types.Duration{Duration: t.Spans.CriticalPath()} }),
			"status":        ofTrace(cel.StringType, func(t *Trace) ref.Val { return word(t.Status, "unset", "ok", "error") }),
			"span_count":    ofTrace(cel.IntType, func(t *Trace) ref.Val { return types.Int(t.Count) }),
			"has_root":      ofTrace(cel.BoolType, func(t *Trace) ref.Val { return types.Bool(t.Spans.Root() >= 0) }),
			"services": ofTrace(cel.ListType(cel.StringType), func(t *Trace) ref.Val {
				return types.NewStringList(types.DefaultTypeAdapter, services(t.Spans))
			}),
		},
		spanType.TypeName(): {
			"name":        ofSpan(cel.StringType, func(s *spanView) ref.Val { return types.String(s.view.Text(s.span.Name)) }),
			"service":     ofSpan(cel.StringType, func(s *spanView) ref.Val { return types.String(s.of.Spans.Service(s.at)) }),
			"duration":    ofSpan(cel.DurationType, func(s *spanView) ref.Val { return types.Duration{Duration: length(s.span.Start, s.span.End)} }),
			"is_root":     ofSpan(cel.BoolType, func(s *spanView) ref.Val { return types.Bool(s.of.Spans.Root() == s.at) }),
			"trace_state": ofSpan(cel.StringType, func(s *spanView) ref.Val { return types.String(s.view.Text(s.span.State)) }),
			"flags":       ofSpan(cel.IntType, func(s *spanView) ref.Val { return types.Int(s.span.Flags) }),
			"status":      ofSpan(cel.StringType, func(s *spanView) ref.Val { return word(s.span.Status, "unset", "ok", "error") }),
			"status_message": ofSpan(cel.StringType, func(s *spanView) ref.Val {
				return types.String(s.view.StatusMessage(&s.span))
			}),
			"kind": ofSpan(cel.StringType, func(s *spanView) ref.Val {
				return word(s.span.Kind, "unspecified", "internal", "server", "client", "producer", "consumer")
			}),
			"attributes": ofSpan(attributesType, func(s *spanView) ref.Val {
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return s.view.SpanAttr(&s.span, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return s.view.SpanAttrs(&s.span) },
				}
			}),
			"resource": ofSpan(attributesType, func(s *spanView) ref.Val {
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return s.view.ResourceAttr(s.span.Resource, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return s.view.ResourceAttrs(s.span.Resource) },
				}
			}),
			"events": ofSpan(cel.ListType(eventType), func(s *spanView) ref.Val { return s.events() }),
		},
		eventType.TypeName(): {
			"name": {cel.StringType, func(o any) ref.Val {
				e := o.(*eventView)
				return types.String(e.view.Text(e.detail.Name))
			}},
			"attributes": {attributesType, func(o any) ref.Val {
				e := o.(*eventView)
				return &attributes{
					find: func(key string) (otlp.Value, bool) { return e.view.DetailAttr(e.detail, key) },
					all:  func() iter.Seq2[[]byte, otlp.Value] { return e.view.DetailAttrs(e.detail) },
				}
			}},
		},
	}
}

// word is the word for a number; the first stands for one that is not known.
func word(number uint8, words ...string) ref.Val {
	if int(number) >= len(words) {
		number = 0
	}
	return types.String(words[number])
}

// spanView is a span to an expression.
type spanView struct {
	of   *Trace
	at   int
	view *otlp.Traces
	span otlp.Span
}

func spanOf(t *Trace, at int) *spanView {
	view, span := t.Spans.At(at)
	return &spanView{of: t, at: at, view: view, span: *span}
}

func (s *spanView) events() ref.Val {
	var list []ref.Val
	for p := range s.view.Events(&s.span) {
		list = append(list, object{eventType, &eventView{s.view, p}})
	}
	return types.NewRefValList(types.DefaultTypeAdapter, list)
}

// eventView is an event to an expression.
type eventView struct {
	view   *otlp.Traces
	detail otlp.Detail
}

// object is a trace, a span or an event as a value of CEL. It is there to ask for its fields, and equals only itself.
type object struct {
	kind *cel.Type
	of   any
}

var _ ref.Val = object{}

func (o object) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("%s as %s, want one of its fields", o.kind, t)
}

func (o object) ConvertToType(t ref.Type) ref.Val {
	if t == types.TypeType {
		return o.kind
	}
	return types.NewErr("%s as %s, want one of its fields", o.kind, t.TypeName())
}

func (o object) Equal(other ref.Val) ref.Val {
	a, isSpan := o.of.(*spanView)
	if b, too := other.Value().(*spanView); isSpan && too {
		return types.Bool(a.of == b.of && a.at == b.at)
	}
	return types.Bool(o.of == other.Value())
}

func (o object) Type() ref.Type { return o.kind }

func (o object) Value() any { return o.of }

// attributes are a map that is looked into where it lies. What goes beyond finding a key is done on a copy.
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

// value makes one of CEL. Lists and maps go by their JSON.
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

// services lists those of a trace, each once, in the order of the spans.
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
