package tempoapi

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/traceql"
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

// sampleSize is the number of traces scanned for tag names and values.
const sampleSize = 100

var attributeScopes = []string{"resource", "span", "event", "link", "instrumentation"}

// scope lists the tag names in one scope.
type scope struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

func (a *API) tags(r *http.Request) (any, error) {
	scopes, err := a.scopes(r)
	names := []string{}
	for _, s := range scopes {
		if s.Name != "intrinsic" || len(scopes) == 1 {
			names = append(names, s.Tags...)
		}
	}
	slices.Sort(names)
	return map[string]any{"tagNames": slices.Compact(names), "metrics": struct{}{}}, err
}

func (a *API) tagsV2(r *http.Request) (any, error) {
	scopes, err := a.scopes(r)
	return map[string]any{"scopes": scopes, "metrics": struct{}{}}, err
}

// scopes returns the attribute names in the newest traces, and the intrinsics.
func (a *API) scopes(r *http.Request) ([]scope, error) {
	q := params.Values{Values: r.URL.Query()}
	wanted, limit := q.Get("scope"), q.Number("limit", math.MaxInt32)
	if !slices.Contains(append([]string{"", "none", "all", "intrinsic"}, attributeScopes...), wanted) {
		q.Reject("scope", "%q, want %s or intrinsic", wanted, strings.Join(attributeScopes, ", "))
	}

	names := make(map[string]map[string]bool)
	for _, name := range attributeScopes {
		names[name] = make(map[string]bool)
	}

	for s, err := range a.newest(r, &q) {
		if err != nil {
			return nil, err
		}

		note := func(scope string, attributes []*commonv1.KeyValue) {
			for _, a := range attributes {
				names[scope][a.GetKey()] = true
			}
		}
		note("resource", s.Resource.GetAttributes())
		note("span", s.GetAttributes())
		note("instrumentation", s.Scope.GetAttributes())

		for _, e := range s.GetEvents() {
			note("event", e.GetAttributes())
		}

		for _, l := range s.GetLinks() {
			note("link", l.GetAttributes())
		}
	}

	all := []scope{}
	add := func(name string, tags []string) {
		if slices.Contains([]string{"", "none", "all", name}, wanted) {
			all = append(all, scope{name, append([]string{}, tags[:min(len(tags), limit)]...)})
		}
	}

	for _, name := range attributeScopes {
		add(name, slices.Sorted(maps.Keys(names[name])))
	}
	add("intrinsic", traceql.Intrinsic())
	return all, nil
}

// optionalQuery parses the q parameter. It ignores syntax errors because Grafana sends the query
// while the user is typing.
func optionalQuery(q *params.Values) *traceql.Query {
	query, err := traceql.Parse(q.Get("q"))
	if err != nil {
		return new(traceql.Query)
	}
	return query
}

// newest yields the spans of the newest traces, filtered by the optional query.
func (a *API) newest(r *http.Request, q *params.Values) iter.Seq2[*lookup.Span, error] {
	return func(yield func(*lookup.Span, error) bool) {
		prefilter := parseTimeRange(q)
		if err := q.Err(); err != nil {
			yield(nil, err)
			return
		}

		query := optionalQuery(q)
		sample := lookup.Query{Prefilter: prefilter, Filters: query.Filters(), Find: query.Find, Limit: sampleSize, SkipTooLarge: true}

		for hit, err := range lookup.Search(r.Context(), a.Assembly, sample) {
			if _, ok := errors.AsType[*lookup.TooManyError](err); ok {
				return
			}
			if err != nil {
				yield(nil, err)
				return
			}

			for s := range hit.Spans() {
				if !yield(s, nil) {
					return
				}
			}
		}
	}
}

// tagValue is a value with its TraceQL type.
type tagValue struct {
	Type  string `json:"type"`
	Value string `json:"value"`
}

// v1TagNames maps v1 API tag names to TraceQL intrinsics.
var v1TagNames = map[string]string{"status.code": "status", "root.name": "rootName", "root.service.name": "rootServiceName", "name": "name", "status": "status"}

func (a *API) values(r *http.Request) (any, error) {
	values, err := a.valuesOf(r, v1Field)
	texts := []string{}
	for _, v := range values {
		texts = append(texts, v.Value)
	}
	return map[string]any{"tagValues": texts, "metrics": struct{}{}}, err
}

// v1Field returns the TraceQL field for a v1 API tag name.
func v1Field(tag string) string {
	if intrinsic, ok := v1TagNames[tag]; ok {
		return intrinsic
	}
	return "." + tag
}

func (a *API) valuesV2(r *http.Request) (any, error) {
	values, err := a.valuesOf(r, func(tag string) string { return tag })
	return map[string]any{"tagValues": values, "metrics": struct{}{}}, err
}

// valuesOf returns the values in the newest traces for a path that ends in TAG/values. For
// service.name it returns all services in the time range. fieldOf maps a tag to a TraceQL field.
func (a *API) valuesOf(r *http.Request, fieldOf func(tag string) string) ([]tagValue, error) {
	tag, ok := strings.CutSuffix(r.PathValue("rest"), "/values") // Grafana does not escape slashes in the tag
	if !ok {
		return nil, notFound(r)
	}

	field := fieldOf(tag)
	q := params.Values{Values: r.URL.Query()}
	limit := q.Number("limit", math.MaxInt32)
	get, err := traceql.Field(field)
	if err != nil {
		q.Reject("tag", "%v", err)
	}

	all := []tagValue{}
	known := make(map[tagValue]bool)
	switch words := traceql.Keywords(field); {
	case len(words) > 0:
		for _, word := range words {
			all = append(all, tagValue{"keyword", word})
		}
		return all, nil
	case strings.TrimPrefix(field, "resource") == ".service.name" && optionalQuery(&q).All():
		times := parseTimeRange(&q)
		if err := q.Err(); err != nil {
			return nil, err
		}

		names, err := lookup.Services(r.Context(), a.Assembly, times.GetStartTime(), times.GetEndTime())
		if err != nil {
			return nil, err
		}

		for _, name := range names {
			known[tagValue{"string", name}] = true
		}
	default:
		for s, err := range a.newest(r, &q) {
			if err != nil {
				return nil, err
			}

			for _, v := range get(s) {
				known[valueOf(v)] = true
			}
		}
	}

	maps.DeleteFunc(known, func(v tagValue, _ bool) bool { return v.Value == "" })
	sorted := slices.SortedFunc(maps.Keys(known), compareTagValues)
	all = append(all, sorted...)
	return all[:min(len(all), limit)], nil
}

// compareTagValues orders tag values by value and then by type.
func compareTagValues(a, b tagValue) int {
	if c := cmp.Compare(a.Value, b.Value); c != 0 {
		return c
	}
	return cmp.Compare(a.Type, b.Type)
}

// valueOf converts a scalar value. It returns the zero tagValue for other types.
func valueOf(v *commonv1.AnyValue) tagValue {
	var kind string
	switch v.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		kind = "string"
	case *commonv1.AnyValue_BoolValue:
		kind = "bool"
	case *commonv1.AnyValue_IntValue:
		kind = "int"
	case *commonv1.AnyValue_DoubleValue:
		kind = "float"
	default:
		return tagValue{}
	}

	t := jaeger.TagOf(&commonv1.KeyValue{Value: v})
	return tagValue{kind, t.Text()}
}
