package tracesample

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// attributesOf returns the attributes of each span of a service in the zone b.
func attributesOf(t *testing.T, spans ...*tracev1.Span) (bySpan [][]string) {
	service := ServiceSpans("api", spans...)
	service.Resource.Attributes = []*commonv1.KeyValue{
		StringAttr("service.name", "api"), StringAttr("cloud.availability_zone", "b"), StringAttr("process.command_line", "api -p example"),
	}

	tv, err := model.ParseView([]model.Spans{{Request: EncodeRequest(t, service)}})
	require.NoError(t, err)

	trace := NewConverter(noFacts{}).Convert(TraceID(1), 1, tv)
	NewAttributeReader().AddTo(trace, tv)

	for _, s := range trace.GetSpans() {
		var texts []string
		for _, a := range s.GetAttributes() {
			text := a.GetKey() + "=" + a.GetValue()
			if a.GetResource() {
				text = "resource " + text
			}

			texts = append(texts, text)
		}

		bySpan = append(bySpan, texts)
	}
	return bySpan
}

func TestAttributesOmitOutcomesSecretsAndCalls(t *testing.T) {
	header := &commonv1.ArrayValue{Values: []*commonv1.AnyValue{StringAttr("", "ios").GetValue()}}
	server := WithAttrs(NewSpan(1, 1, 0, "GET /", tracev1.Span_SPAN_KIND_SERVER, 0, 10),
		StringAttr("customer.id", "acme"),
		&commonv1.KeyValue{Key: "http.request.header.x-app", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: header}}},
		StringAttr("http.response.status_code", "500"), StringAttr("error.type", "500"), StringAttr("order.status", "failed"),
		StringAttr("user.email", "***"), StringAttr("note", "card ***"), StringAttr("http.request.header.authorization", "example"),
		StringAttr("http.target", "/?user=ann"), StringAttr("body", strings.Repeat("x", maxAttributeBytes+1)))
	withEvent(server, "exception", "exception.type", "KeyError", "handler", "orders")
	withEvent(server, "cart loaded", "currency", "EUR")

	call := WithAttrs(NewSpan(1, 2, 1, "GET", tracev1.Span_SPAN_KIND_CLIENT, 1, 9), StringAttr("server.address", "cart"))

	want := []string{"resource cloud.availability_zone=b", "customer.id=acme", "http.request.header.x-app=ios", "currency=EUR"}
	require.Equal(t, [][]string{want, nil}, attributesOf(t, server, call))
}

func TestFlagEvaluationIsOneAttribute(t *testing.T) {
	s := WithAttrs(NewSpan(1, 1, 0, "GET /", tracev1.Span_SPAN_KIND_SERVER, 0, 10), StringAttr("feature_flag.new-auth", "on"))
	withEvent(s, "feature_flag.evaluation", "feature_flag.key", "tax", "feature_flag.result.variant", "v2", "feature_flag.provider.name", "flagd")
	withEvent(s, "feature_flag", "feature_flag.key", "older", "feature_flag.variant", "off")
	withEvent(s, "feature_flag.evaluation", "feature_flag.key", "limit", "feature_flag.result.value", "10")
	withEvent(s, "feature_flag.evaluation", "feature_flag.key", "failed", "feature_flag.result.value", "10", "feature_flag.result.reason", "error")

	want := []string{"feature_flag.new-auth=on", "feature_flag.tax=v2", "feature_flag.older=off", "feature_flag.limit=10"}
	require.Equal(t, want, attributesOf(t, s)[0][1:])
}

func TestAttributesOfATraceAreLimited(t *testing.T) {
	root := NewSpan(1, 1, 0, "GET /", tracev1.Span_SPAN_KIND_SERVER, 0, 10)
	for i := range maxAttributes {
		WithAttrs(root, StringAttr(fmt.Sprint("a", i), "x"))
	}

	child := WithAttrs(NewSpan(1, 2, 1, "work", tracev1.Span_SPAN_KIND_INTERNAL, 1, 9), StringAttr("b", "x"))

	bySpan := attributesOf(t, root, child)
	require.Len(t, bySpan[0], maxAttributes)
	require.Empty(t, bySpan[1])
}
