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

// defaultLimit is the default number of search results.
const defaultLimit = 100

// translate converts q to an assembly prefilter and an exact span predicate.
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
	prefilter := &assemblyv1.SearchTracesRequest{
		Service: q.GetServiceName(), Operation: q.GetOperationName(), MinDuration: q.GetDurationMin(), StartTime: start, EndTime: end,
	}
	for _, key := range slices.Sorted(maps.Keys(q.GetAttributes())) {
		switch value := q.GetAttributes()[key]; {
		case key == "error" && value == "true", key == "otel.status_code" && value == "ERROR":
			prefilter.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
		case !syntheticTags[key]:
			prefilter.Attribute = append(prefilter.Attribute, key+"="+value)
		}
	}
	limit := defaultLimit
	if q.GetSearchDepth() > 0 {
		limit = int(q.GetSearchDepth())
	}
	return lookup.Query{Prefilter: prefilter, Limit: limit, Find: lookup.Each(func(s *lookup.Span) bool {
		duration := s.Note.GetDuration().AsDuration()
		return (prefilter.GetService() == "" || s.Note.GetService() == prefilter.GetService()) &&
			(prefilter.GetOperation() == "" || s.GetName() == prefilter.GetOperation()) &&
			duration >= shortest && (longest == 0 || duration <= longest) && hasTags(s, q.GetAttributes())
	})}, errs.Err()
}

// syntheticTags are Jaeger tags derived from span fields rather than attributes.
var syntheticTags = map[string]bool{
	"error": true, "span.kind": true, "otel.status_code": true, "otel.status_description": true, "w3c.tracestate": true,
	"otel.scope.name": true, "otel.scope.version": true,
}

// hasTags reports whether each wanted tag is on the span or its process.
func hasTags(s *lookup.Span, want map[string]string) bool {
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
