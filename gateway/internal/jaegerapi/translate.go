package jaegerapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// defaultLimit is the default number of search results.
const defaultLimit = 100

// translate converts q to a search for traces in which one span satisfies all conditions.
func translate(q *gatewayv1.JaegerQuery) (lookup.Query, error) {
	var errs rpc.Violations
	start, end := q.GetStartTimeMin(), q.GetStartTimeMax()
	if start == nil || end == nil {
		errs.Add("query.start_time_min", "required, together with query.start_time_max")
	} else if !start.AsTime().Before(end.AsTime()) {
		errs.Add("query.start_time_max", fmt.Sprintf("%s, want after query.start_time_min", end.AsTime().Format(time.RFC3339Nano)))
	}

	shortest, longest := q.GetDurationMin().AsDuration(), q.GetDurationMax().AsDuration()
	if longest != 0 && longest < shortest {
		errs.Add("query.duration_max", fmt.Sprintf("%v, want at least query.duration_min", longest))
	}
	if len(q.GetFilter()) > 0 {
		errs.Add("query.filter", "structured filters are not supported, use the other query fields")
	}
	if _, ok := q.GetAttributes()[""]; ok {
		errs.Add("query.attributes", "keys must not be empty")
	}

	condition := spanCondition(q)
	out := lookup.Query{
		Prefilter: &assemblyv1.SearchTracesRequest{Service: q.GetServiceName(), Operation: q.GetOperationName(), StartTime: start, EndTime: end},
		Limit:     defaultLimit,
		Overlap:   true,
		Find: lookup.Each(func(s *lookup.Span) bool {
			ns := cmp.Or(s.GetStartTimeUnixNano(), s.GetEndTimeUnixNano())
			at := time.Unix(0, int64(ns))
			inRange := !at.Before(start.AsTime()) && !at.After(end.AsTime())
			return (ns == 0 || inRange) && s.Encoded.Match(condition)
		}),
	}
	// Without a filter, assembly matches the service and operation without reading any spans.
	if shortest > 0 || longest != 0 || len(q.GetAttributes()) > 0 {
		out.Filters = []filter.Expr{condition}
	}
	if q.GetSearchDepth() > 0 {
		out.Limit = int(q.GetSearchDepth())
	}
	return out, errs.Err()
}

// spanCondition returns the conditions of q other than its time range, or nil if there are none.
func spanCondition(q *gatewayv1.JaegerQuery) filter.Expr {
	var all []filter.Expr
	if name := q.GetServiceName(); name != "" {
		all = append(all, compare(filter.Service, filter.Equal, filter.String(name)))
	}
	if name := q.GetOperationName(); name != "" {
		all = append(all, compare(filter.Name, filter.Equal, filter.String(name)))
	}
	if d := q.GetDurationMin().AsDuration(); d > 0 {
		all = append(all, compare(filter.SpanDuration, filter.GreaterOrEqual, filter.Duration(d)))
	}
	if d := q.GetDurationMax().AsDuration(); d != 0 {
		all = append(all, compare(filter.SpanDuration, filter.LessOrEqual, filter.Duration(d)))
	}

	for _, key := range slices.Sorted(maps.Keys(q.GetAttributes())) {
		all = append(all, tagCondition(key, q.GetAttributes()[key]))
	}
	return filter.AllOf(all...)
}

func compare(i filter.Intrinsic, op filter.Op, v filter.Value) filter.Expr {
	return filter.Comparison{Field: filter.Field{Intrinsic: i}, Op: op, Value: v}
}

// stringTags maps the tags and log fields that Jaeger derives from strings in a span to intrinsics.
var stringTags = map[string]filter.Intrinsic{
	"otel.status_description": filter.StatusMessage, "w3c.tracestate": filter.TraceState,
	"otel.scope.name": filter.ScopeName, "otel.scope.version": filter.ScopeVersion, "event": filter.EventName,
}

// tagCondition matches a tag as text against the attributes in every scope, and against the span
// field that Jaeger displays under the key. As in Jaeger's memory store, error=true and error=false
// refer only to the status.
func tagCondition(key, value string) filter.Expr {
	var all []filter.Expr
	failed, _ := filter.Keyword("error")
	switch keyword, _ := filter.Keyword(strings.ToLower(value)); {
	case key == "error" && value == "true":
		return compare(filter.Status, filter.Equal, failed)
	case key == "error" && value == "false":
		return compare(filter.Status, filter.NotEqual, failed)
	case key == "otel.status_code" && keyword.Type == filter.TypeStatus:
		all = append(all, compare(filter.Status, filter.Equal, keyword))
	case key == "span.kind" && keyword.Type == filter.TypeKind:
		all = append(all, compare(filter.Kind, filter.Equal, keyword))
	case stringTags[key] != "":
		all = append(all, compare(stringTags[key], filter.Equal, filter.String(value)))
	}

	for _, scope := range []filter.Scope{filter.ScopeSpan, filter.ScopeResource, filter.ScopeEvent, filter.ScopeInstrumentation, filter.ScopeLink} {
		all = append(all, filter.Comparison{Field: filter.Field{Scope: scope, Key: key}, Op: filter.Equal, Value: filter.Text(value)})
	}
	return filter.AnyOf(all...)
}

// Summary converts a trace to a Jaeger search result.
func Summary(t *assemblyv1.GetTraceResponse) *gatewayv1.JaegerTraceSummary {
	row := t.GetSummary()
	start := row.GetStartTime().AsTime()
	out := &gatewayv1.JaegerTraceSummary{
		TraceId: row.GetTraceId(), RootServiceName: row.GetRootService(), RootOperationName: row.GetRootOperation(),
		MinStartTimeUnixNano: uint64(start.UnixNano()), MaxEndTimeUnixNano: uint64(start.Add(row.GetDuration().AsDuration()).UnixNano()),
		SpanCount: int32(row.GetSpanCount()), ErrorSpanCount: int32(row.GetErrorCount()),
	}
	services := make(map[string]*gatewayv1.JaegerServiceSummary)

	for s := range lookup.Spans(t) {
		name := s.Note.GetService()
		if services[name] == nil {
			services[name] = &gatewayv1.JaegerServiceSummary{Name: name}
		}
		services[name].SpanCount++
		if s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR {
			services[name].ErrorSpanCount++
		}
		if s.Note.GetPlace() == assemblyv1.SpanPlace_SPAN_PLACE_ORPHAN {
			out.OrphanSpanCount++
		}
	}

	for _, name := range slices.Sorted(maps.Keys(services)) {
		out.Services = append(out.Services, services[name])
	}
	return out
}

// kindOf returns Jaeger's name for the span's kind.
func kindOf(s *tracev1.Span) string {
	if s.GetKind() == tracev1.Span_SPAN_KIND_UNSPECIFIED {
		return "internal"
	}
	return strings.ToLower(strings.TrimPrefix(s.GetKind().String(), "SPAN_KIND_"))
}
