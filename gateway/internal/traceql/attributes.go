package traceql

import (
	"slices"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// Attributes returns the span's values for the fields referenced by the query. Name and durations
// are omitted because results always include them.
func (q *Query) Attributes(s *lookup.Span) []*commonv1.KeyValue {
	var all []*commonv1.KeyValue
	for _, f := range q.fields {
		if f.Intrinsic == filter.Name || f.Intrinsic.Type() == filter.TypeDuration {
			continue
		}
		var values []*commonv1.AnyValue
		for _, v := range s.Encoded.Values(f) {
			values = append(values, toOTLP(v))
		}

		key := f.Key
		if f.Intrinsic != "" {
			key = string(f.Intrinsic)
		}

		switch len(values) {
		case 0:
		case 1:
			all = append(all, &commonv1.KeyValue{Key: key, Value: values[0]})
		default:
			list := &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: values}}
			all = append(all, &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: list}})
		}
	}
	return all
}

// ids lists the intrinsics that hold span or trace IDs.
var ids = []filter.Intrinsic{filter.SpanID, filter.ParentID, filter.TraceID, filter.LinkSpanID, filter.LinkTraceID}

// Field parses a field name and returns its accessor for tag completion. IDs, durations and values
// that are not scalars are omitted.
func Field(name string) (func(*lookup.Span) []*commonv1.AnyValue, error) {
	f, err := parseField(name)
	return func(s *lookup.Span) (all []*commonv1.AnyValue) {
		for _, v := range s.Encoded.Values(f) {
			if v.Type != filter.TypeDuration && v.Type != filter.TypeText && !slices.Contains(ids, f.Intrinsic) {
				all = append(all, toOTLP(v))
			}
		}
		return all
	}, err
}

func parseField(name string) (filter.Field, error) {
	p := filter.NewParser(otlp.SignalTraces, name)
	f := p.Field()
	if p.Rest() != "" {
		p.Fail(p.Rest(), "unexpected text after the field name")
	}
	return f, p.Err()
}

// Keywords returns the sorted values of status or kind, or nil for other fields.
func Keywords(field string) []string {
	f, err := parseField(field)
	if err != nil {
		return nil
	}

	all := f.Intrinsic.Type().Keywords()
	slices.Sort(all)
	return all
}

// Intrinsic returns the sorted names of all intrinsics.
func Intrinsic() []string { return filter.Intrinsics(otlp.SignalTraces) }

// toOTLP converts a value, formatting durations and keywords as strings. It returns nil for the zero
// Value.
func toOTLP(v filter.Value) *commonv1.AnyValue {
	switch v.Type {
	case filter.TypeString, filter.TypeText:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: v.Str}}
	case filter.TypeDuration, filter.TypeStatus, filter.TypeKind:
		return toOTLP(filter.String(v.String()))
	case filter.TypeBool:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: v.Bool}}
	case filter.TypeInt:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: v.Int}}
	case filter.TypeDouble:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: v.Double}}
	}
	return nil
}

// firstValue returns the first value of a field, or the zero Value.
func firstValue(s *lookup.Span, f filter.Field) filter.Value {
	if all := s.Encoded.Values(f); len(all) > 0 {
		return all[0]
	}
	return filter.Value{}
}

// aggregateValue converts an aggregate of f.
func aggregateValue(f filter.Field, n float64) *commonv1.AnyValue {
	switch integer := int64(n); {
	case f.Intrinsic != "":
		return toOTLP(filter.Duration(time.Duration(integer)))
	case float64(integer) == n:
		return toOTLP(filter.Value{Type: filter.TypeInt, Int: integer})
	}
	return toOTLP(filter.Value{Type: filter.TypeDouble, Double: n})
}
