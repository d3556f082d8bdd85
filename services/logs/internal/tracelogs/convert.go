package tracelogs

import (
	"encoding/hex"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/correlate"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/body"
)

// stackTraceKey is not used for keywords, because all failures of one kind share their frames.
const stackTraceKey = "exception.stacktrace"

var methods = [...]logsv1.MatchMethod{
	correlate.ByTraceID:       logsv1.MatchMethod_MATCH_METHOD_TRACE_ID,
	correlate.ByTraceIDInText: logsv1.MatchMethod_MATCH_METHOD_TRACE_ID_IN_TEXT,
	correlate.ByInstance:      logsv1.MatchMethod_MATCH_METHOD_INSTANCE_AND_TIME,
	correlate.ByService:       logsv1.MatchMethod_MATCH_METHOD_SERVICE_AND_TIME,
	correlate.ByKeywords:      logsv1.MatchMethod_MATCH_METHOD_KEYWORDS,
}

func toRecord(r *logsv1.LogRecord) correlate.Record {
	text := []string{r.GetBody()}
	for _, a := range r.GetAttributes() {
		if a.GetKey() != stackTraceKey {
			text = append(text, a.GetKey()+"="+body.Text(a.GetValue()))
		}
	}
	return correlate.Record{
		Entity:  correlate.Entity{Service: r.GetServiceId(), Instance: r.GetInstance()},
		TraceID: r.GetTraceId(), SpanID: r.GetSpanId(), Time: r.GetTime().AsTime(), Text: strings.Join(text, " "),
		Error: r.GetSeverityNumber() >= int32(otlplogsv1.SeverityNumber_SEVERITY_NUMBER_ERROR),
	}
}

// toTrace omits spans without a start time. found may be nil.
func toTrace(traceID string, found *assemblyv1.GetTraceResponse) correlate.Trace {
	t := correlate.Trace{ID: traceID}
	for _, resource := range found.GetResourceSpans() {
		e := toEntity(resource.GetResource().GetAttributes())
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				if int64(s.GetStartTimeUnixNano()) > 0 {
					t.Spans = append(t.Spans, toSpan(e, s))
				}
			}
		}
	}
	return t
}

func toEntity(attributes []*commonv1.KeyValue) correlate.Entity {
	r := entity.FromAttributes(func(key string) string {
		for _, a := range attributes {
			if a.GetKey() == key {
				return body.Text(a.GetValue())
			}
		}
		return ""
	})
	return correlate.Entity{Service: r.Service.ID(), Instance: r.Instance}
}

func toSpan(e correlate.Entity, s *tracev1.Span) correlate.Span {
	text := appendValues([]string{s.GetStatus().GetMessage()}, s.GetAttributes())
	for _, event := range s.GetEvents() {
		text = appendValues(text, event.GetAttributes())
	}

	start := int64(s.GetStartTimeUnixNano())
	return correlate.Span{
		Entity: e, ID: hex.EncodeToString(s.GetSpanId()), Text: strings.Join(text, " "),
		Start: time.Unix(0, start), End: time.Unix(0, max(start, int64(s.GetEndTimeUnixNano()))),
		Failed:   s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR,
		Outgoing: s.GetKind() == tracev1.Span_SPAN_KIND_CLIENT || s.GetKind() == tracev1.Span_SPAN_KIND_PRODUCER,
	}
}

func appendValues(text []string, attributes []*commonv1.KeyValue) []string {
	for _, a := range attributes {
		if a.GetKey() != stackTraceKey {
			text = append(text, body.Text(a.GetValue()))
		}
	}
	return text
}
