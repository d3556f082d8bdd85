package tempoapi

import (
	"cmp"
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

// sampled is from how many traces names and values are taken.
const sampled = 100

// attributeScopes are where attributes may be.
var attributeScopes = []string{"resource", "span", "event", "link", "instrumentation"}

// scope is names of one kind.
type scope struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

func (a *API) tags(w http.ResponseWriter, r *http.Request) {
	scopes, err := a.scopes(r)
	if err != nil {
		refuse(w, err)
		return
	}
	names := []string{}
	for _, s := range scopes {
		if s.Name != "intrinsic" || len(scopes) == 1 {
			names = append(names, s.Tags...)
		}
	}
	slices.Sort(names)
	answer(w, map[string]any{"tagNames": slices.Compact(names), "metrics": struct{}{}})
}

func (a *API) tagsV2(w http.ResponseWriter, r *http.Request) {
	scopes, err := a.scopes(r)
	if err != nil {
		refuse(w, err)
		return
	}
	answer(w, map[string]any{"scopes": scopes, "metrics": struct{}{}})
}

// scopes gives the names of attributes that the newest traces have, and the fields that every span has.
func (a *API) scopes(r *http.Request) ([]scope, error) {
	q := params.Values{Values: r.URL.Query()}
	wanted, limit := q.Get("scope"), q.Number("limit", math.MaxInt32)
	if !slices.Contains(append([]string{"", "none", "all", "intrinsic"}, attributeScopes...), wanted) {
		q.Refuse("scope", "%q, want %s or intrinsic", wanted, strings.Join(attributeScopes, ", "))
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

// written reads the query that is given along. One that cannot be read counts as none, for it is sent while it is written.
func written(q *params.Values) *traceql.Query {
	query, err := traceql.Parse(q.Get("q"))
	if err != nil {
		return new(traceql.Query)
	}
	return query
}

// newest gives the spans of the newest traces, of those that match if a query is given along.
func (a *API) newest(r *http.Request, q *params.Values) iter.Seq2[*lookup.Span, error] {
	return func(yield func(*lookup.Span, error) bool) {
		narrow := within(q)
		if err := q.Err(); err != nil {
			yield(nil, err)
			return
		}
		query := written(q)
		query.Narrow(narrow)
		for hit, err := range lookup.Search(r.Context(), a.Assembly, lookup.Query{Narrow: narrow, Trace: query.Trace(), Find: query.Find, Limit: sampled}) {
			if _, is := partly(err); is {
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

// tagValue is a value with the type that a query needs for it.
type tagValue struct {
	Type  string `json:"type"`
	Value string `json:"value"`
}

// older gives the fields that have another name in the first version.
var older = map[string]string{"status.code": "status", "root.name": "rootName", "root.service.name": "rootServiceName", "name": "name", "status": "status"}

// tagOf gives the tag of a path that ends with it and /values, or answers with an error. The tag may have slashes, which
// Grafana does not escape.
func tagOf(w http.ResponseWriter, r *http.Request) (string, bool) {
	tag, is := strings.CutSuffix(r.PathValue("rest"), "/values")
	if !is {
		notServed(w, r)
	}
	return tag, is
}

func (a *API) values(w http.ResponseWriter, r *http.Request) {
	tag, is := tagOf(w, r)
	if !is {
		return
	}
	values, err := a.valuesOf(r, cmp.Or(older[tag], "."+tag))
	if err != nil {
		refuse(w, err)
		return
	}
	texts := []string{}
	for _, v := range values {
		texts = append(texts, v.Value)
	}
	answer(w, map[string]any{"tagValues": texts, "metrics": struct{}{}})
}

func (a *API) valuesV2(w http.ResponseWriter, r *http.Request) {
	tag, is := tagOf(w, r)
	if !is {
		return
	}
	values, err := a.valuesOf(r, tag)
	if err != nil {
		refuse(w, err)
		return
	}
	answer(w, map[string]any{"tagValues": values, "metrics": struct{}{}})
}

// valuesOf gives what a field is in the newest traces. Services are given as far as they are known.
func (a *API) valuesOf(r *http.Request, field string) ([]tagValue, error) {
	q := params.Values{Values: r.URL.Query()}
	limit := q.Number("limit", math.MaxInt32)
	of, err := traceql.Field(field)
	if err != nil {
		q.Refuse("tag", "%v", err)
	}
	all := []tagValue{}
	known := make(map[tagValue]bool)
	switch words := traceql.Words(field); {
	case len(words) > 0:
		for _, word := range words {
			all = append(all, tagValue{"keyword", word})
		}
		return all, nil
	case strings.TrimPrefix(field, "resource") == ".service.name" && written(&q).All() && q.Err() == nil:
		names, err := lookup.Services(r.Context(), a.Assembly)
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
			for _, v := range of(s) {
				known[valueOf(v)] = true
			}
		}
	}
	maps.DeleteFunc(known, func(v tagValue, _ bool) bool { return v.Value == "" })
	all = append(all, slices.SortedFunc(maps.Keys(known), func(a, b tagValue) int { return cmp.Or(cmp.Compare(a.Value, b.Value), cmp.Compare(a.Type, b.Type)) })...)
	return all[:min(len(all), limit)], nil
}

// valueOf gives a value with its type, nothing for a list.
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
