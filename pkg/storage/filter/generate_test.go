package filter

import (
	"bytes"
	"math"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
)

// The domains are small, so that filters and data often agree.
var (
	genKey    = rapid.SampledFrom([]string{"a", "name", `b "c"`, "a.a", "a.a.a"})
	genString = rapid.SampledFrom([]string{"", "a", "ab", "a\nb", "1", "true", "1e+06", `["a"]`, "YQ==", "0101010101010101"})
	genInt    = rapid.SampledFrom([]int64{0, 1, 2, -1, 1e6, 1 << 53, 1<<53 + 1, math.MinInt64})
	genDouble = rapid.SampledFrom([]float64{1, 0, math.Copysign(0, -1), 1.5, 1e6, 1 << 53})
	genTime   = rapid.Uint64Range(0, 3)
)

func drawValue(t *rapid.T, depth int) *commonv1.AnyValue {
	v := new(commonv1.AnyValue)
	switch kind := rapid.IntRange(0, 8).Draw(t, "kind"); {
	case kind == 0:
		v.Value = &commonv1.AnyValue_StringValue{StringValue: genString.Draw(t, "string")}
	case kind == 1:
		v.Value = &commonv1.AnyValue_IntValue{IntValue: genInt.Draw(t, "int")}
	case kind == 2 && depth < 2:
		array := new(commonv1.ArrayValue)
		for range rapid.IntRange(0, 3).Draw(t, "elements") {
			array.Values = append(array.Values, drawValue(t, depth+1))
		}

		v.Value = &commonv1.AnyValue_ArrayValue{ArrayValue: array}
	case kind == 3:
		v.Value = &commonv1.AnyValue_DoubleValue{DoubleValue: genDouble.Draw(t, "double")}
	case kind == 4:
		v.Value = &commonv1.AnyValue_BoolValue{BoolValue: rapid.Bool().Draw(t, "bool")}
	case kind == 5:
		v.Value = &commonv1.AnyValue_BytesValue{BytesValue: []byte("a")}
	case kind == 6:
		v.Value = &commonv1.AnyValue_DoubleValue{DoubleValue: math.NaN()}
	case kind == 7 && depth < 3:
		entry := &commonv1.KeyValue{Key: rapid.SampledFrom([]string{"a", "a.a"}).Draw(t, "entry"), Value: drawValue(t, depth+1)}
		v.Value = &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: []*commonv1.KeyValue{entry}}}
	}
	return v
}

func drawAttributes(t *rapid.T) (all []*commonv1.KeyValue) {
	for range rapid.IntRange(0, 3).Draw(t, "attributes") {
		all = append(all, &commonv1.KeyValue{Key: genKey.Draw(t, "key"), Value: drawValue(t, 0)})
	}
	return all
}

// drawID returns an ID or, if least is 0, possibly nil.
func drawID(t *rapid.T, size int, least byte) []byte {
	if b := rapid.ByteRange(least, 2).Draw(t, "id"); b != 0 {
		return bytes.Repeat([]byte{b}, size)
	}
	return nil
}

func drawItem(t *rapid.T, signal otlp.Signal) *decodedItem {
	item := &decodedItem{
		resource: &resourcev1.Resource{Attributes: drawAttributes(t)},
		scope:    &commonv1.InstrumentationScope{Name: genString.Draw(t, "scope"), Version: genString.Draw(t, "version"), Attributes: drawAttributes(t)},
	}
	if signal == otlp.SignalLogs {
		item.record = &logsv1.LogRecord{
			TraceId: drawID(t, 16, 0), SpanId: drawID(t, 8, 0), Body: drawValue(t, 0), Attributes: drawAttributes(t),
			SeverityNumber: logsv1.SeverityNumber(genTime.Draw(t, "severity")), SeverityText: genString.Draw(t, "level"), EventName: genString.Draw(t, "event"),
		}
		return item
	}

	item.span = &tracev1.Span{
		TraceId: drawID(t, 16, 1), SpanId: drawID(t, 8, 1), ParentSpanId: drawID(t, 8, 0), TraceState: genString.Draw(t, "state"),
		Name: genString.Draw(t, "name"), Kind: tracev1.Span_SpanKind(rapid.IntRange(0, 6).Draw(t, "kind")),
		StartTimeUnixNano: genTime.Draw(t, "start"), EndTimeUnixNano: genTime.Draw(t, "end"), Attributes: drawAttributes(t),
		Status: &tracev1.Status{Code: tracev1.Status_StatusCode(rapid.IntRange(0, 3).Draw(t, "status")), Message: genString.Draw(t, "message")},
	}
	for range rapid.IntRange(0, 2).Draw(t, "events") {
		item.span.Events = append(item.span.Events, &tracev1.Span_Event{Name: genString.Draw(t, "event"), TimeUnixNano: genTime.Draw(t, "time"), Attributes: drawAttributes(t)})
	}

	for range rapid.IntRange(0, 2).Draw(t, "links") {
		item.span.Links = append(item.span.Links, &tracev1.Span_Link{TraceId: drawID(t, 16, 1), SpanId: drawID(t, 8, 1), Attributes: drawAttributes(t)})
	}

	item.service = genString.Draw(t, "service")
	item.trace = Trace{Duration: 2, RootName: genString.Draw(t, "root"), RootService: genString.Draw(t, "root service")}
	return item
}

func drawExpr(t *rapid.T, signal otlp.Signal, depth int) Expr {
	switch kind := rapid.IntRange(0, 6).Draw(t, "operator"); {
	case depth == 3:
	case kind == 4:
		return AllOf(drawExpr(t, signal, depth+1), drawExpr(t, signal, depth+1))
	case kind == 5:
		return AnyOf(drawExpr(t, signal, depth+1), drawExpr(t, signal, depth+1))
	case kind == 6:
		return Not{drawExpr(t, signal, depth+1)}
	}

	f := Field{Scope: rapid.SampledFrom(scopes[signal]).Draw(t, "scope"), Key: genKey.Draw(t, "key")}
	if rapid.IntRange(0, 2).Draw(t, "intrinsic") == 2 {
		f = Field{Intrinsic: rapid.SampledFrom(intrinsics[signal]).Draw(t, "name")}
	}

	switch kind := rapid.IntRange(0, 5).Draw(t, "condition"); {
	case kind == 4:
		return Exists{f}
	case kind == 5 && accepts(f, TypeString):
		r, err := NewRegexp(f, rapid.SampledFrom([]string{"a", "a.*", "a|b", ".*", `\d+`}).Draw(t, "pattern"))
		if err != nil {
			t.Fatal(err)
		}

		r.Negated = rapid.Bool().Draw(t, "negated")
		return r
	}
	return drawComparison(t, f)
}

func drawComparison(t *rapid.T, f Field) Comparison {
	var types []Type
	for typ := TypeString; typ <= TypeText; typ++ {
		if accepts(f, typ) {
			types = append(types, typ)
		}
	}

	v := Value{Type: rapid.SampledFrom(types).Draw(t, "type")}
	ops := []Op{Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual}
	switch v.Type {
	case TypeString:
		v.Str = genString.Draw(t, "string")
	case TypeText:
		v.Str, ops = genString.Draw(t, "text"), ops[:1]
	case TypeInt, TypeDuration:
		v.Int = genInt.Draw(t, "int")
	case TypeDouble:
		v.Double = genDouble.Draw(t, "double")
	case TypeBool:
		v.Bool, ops = rapid.Bool().Draw(t, "bool"), ops[:2]
	default:
		v.Int, ops = int64(rapid.IntRange(0, len(keywords[v.Type])-1).Draw(t, "enum")), ops[:2]
	}
	return Comparison{f, rapid.SampledFrom(ops).Draw(t, "op"), v}
}
