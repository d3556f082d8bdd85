package jaegerapi

import (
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
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

// defaultLimit is how many traces a search gives that says nothing.
const defaultLimit = 100

// translate gives what assembly can look for, and a test of the spans for the rest.
func translate(q *gatewayv1.JaegerQuery) (lookup.Query, error) {
	var faults rpc.Violations
	start, end := q.GetStartTimeMin(), q.GetStartTimeMax()
	if start == nil || end == nil {
		faults.Add("query.start_time_min", "both it and query.start_time_max are required")
	} else if !start.AsTime().Before(end.AsTime()) {
		faults.Add("query.start_time_max", fmt.Sprintf("%s, want after query.start_time_min", end.AsTime().Format(time.RFC3339Nano)))
	}
	shortest, longest := q.GetDurationMin().AsDuration(), q.GetDurationMax().AsDuration()
	if longest != 0 && longest < shortest {
		faults.Add("query.duration_max", fmt.Sprintf("%v, want at least query.duration_min", longest))
	}
	if len(q.GetFilter()) > 0 {
		faults.Add("query.filter", "structured filters are experimental in Jaeger and not served here, use the other fields")
	}
	narrow := &assemblyv1.SearchTracesRequest{
		Service: q.GetServiceName(), Operation: q.GetOperationName(), MinDuration: q.GetDurationMin(), StartTime: start, EndTime: end,
	}
	for _, key := range slices.Sorted(maps.Keys(q.GetAttributes())) {
		switch value := q.GetAttributes()[key]; {
		case key == "error" && value == "true", key == "otel.status_code" && value == "ERROR":
			narrow.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
		case !made[key]:
			narrow.Attribute = append(narrow.Attribute, key+"="+value)
		}
	}
	limit := defaultLimit
	if q.GetSearchDepth() > 0 {
		limit = int(q.GetSearchDepth())
	}
	return lookup.Query{Narrow: narrow, Limit: limit, Find: lookup.Each(func(s *lookup.Span) bool {
		took := s.Note.GetDuration().AsDuration()
		return (narrow.GetService() == "" || s.Note.GetService() == narrow.GetService()) &&
			(narrow.GetOperation() == "" || s.GetName() == narrow.GetOperation()) &&
			took >= shortest && (longest == 0 || took <= longest) && tagged(s, q.GetAttributes())
	})}, faults.Err()
}

// made are the tags that a span is shown with and that are no attributes of it.
var made = map[string]bool{
	"error": true, "span.kind": true, "otel.status_code": true, "otel.status_description": true, "w3c.tracestate": true,
	"otel.scope.name": true, "otel.scope.version": true,
}

// tagged tells whether a span has all tags, as it is shown, or its process.
func tagged(s *lookup.Span, want map[string]string) bool {
	if len(want) == 0 {
		return true
	}
	tags := jaeger.SpanTags(s.Span, s.Scope)
	for _, a := range s.Resource.GetAttributes() {
		tags = append(tags, jaeger.TagOf(a))
	}
	for key, value := range want {
		if !slices.ContainsFunc(tags, func(t jaeger.Tag) bool { return t.Key == key && t.Text() == value }) {
			return false
		}
	}
	return true
}

// Summary gives the row of a trace.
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

// kindOf gives the kind of a span as Jaeger says it.
func kindOf(s *tracev1.Span) string {
	if s.GetKind() == tracev1.Span_SPAN_KIND_UNSPECIFIED {
		return "internal"
	}
	return strings.ToLower(strings.TrimPrefix(s.GetKind().String(), "SPAN_KIND_"))
}
