package traceql

import (
	"cmp"
	"slices"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// Attributes returns the span's values for the fields referenced by the query. Name and durations
// are omitted because results always include them.
func (q *Query) Attributes(s *lookup.Span) []*commonv1.KeyValue {
	var all []*commonv1.KeyValue
	for _, f := range q.fields {
		if f.isIntrinsic && f.key == "name" {
			continue
		}
		switch values := f.values(s); len(values) {
		case 0:
		case 1:
			all = append(all, &commonv1.KeyValue{Key: f.key, Value: values[0]})
		default:
			list := &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: values}}
			all = append(all, &commonv1.KeyValue{Key: f.key, Value: &commonv1.AnyValue{Value: list}})
		}
	}
	return all
}

// Field parses a field name and returns its accessor for tag completion. ID fields yield no values.
func Field(name string) (func(*lookup.Span) []*commonv1.AnyValue, error) {
	p := parser{text: name, rest: name}
	f := p.field()
	if p.rest != "" {
		p.fail(p.rest, "unexpected text after the field name")
	}
	if f.isIntrinsic && slices.Contains(ids, f.key) {
		return func(*lookup.Span) []*commonv1.AnyValue { return nil }, p.err
	}
	return f.values, p.err
}

// Keywords returns the sorted values of status or kind, or nil for other fields.
func Keywords(field string) []string {
	var all []string
	for w, owner := range keywords {
		if owner == cmp.Or(scoped[field], field) {
			all = append(all, string(w))
		}
	}
	slices.Sort(all)
	return all
}
