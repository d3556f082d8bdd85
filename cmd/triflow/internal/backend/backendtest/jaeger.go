package backendtest

import (
	"context"
	"encoding/binary"
	"strings"

	"github.com/jaegertracing/jaeger-idl/model/v1"
	"github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/pkg/otlp"
)

// LoadJaeger sends the spans of a file to the gRPC collector at address, for versions before 1.35,
// which do not receive OTLP.
func LoadJaeger(ctx context.Context, path, address string) error {
	request, err := Read(path, otlp.SignalTraces)
	if err != nil {
		return err
	}

	traces, err := new(ptrace.ProtoUnmarshaler).UnmarshalTraces(request)
	if err != nil {
		return err
	}

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	for _, resource := range traces.ResourceSpans().All() {
		body, err := (&api_v2.PostSpansRequest{Batch: jaegerBatch(resource)}).Marshal()
		if err != nil {
			return err
		}

		// The default codec cannot encode Jaeger's custom types.
		encoded := new(emptypb.Empty)
		encoded.ProtoReflect().SetUnknown(body)
		if err := conn.Invoke(ctx, "/jaeger.api_v2.CollectorService/PostSpans", encoded, new(emptypb.Empty)); err != nil {
			return err
		}
	}
	return nil
}

func jaegerBatch(resource ptrace.ResourceSpans) model.Batch {
	attributes := resource.Resource().Attributes()
	process := &model.Process{ServiceName: otlp.UnknownService}
	if name, ok := attributes.Get("service.name"); ok {
		process.ServiceName = name.Str()
	}
	attributes.Remove("service.name")
	process.Tags = jaegerTags(attributes)

	var spans []*model.Span
	for _, scope := range resource.ScopeSpans().All() {
		for _, span := range scope.Spans().All() {
			spans = append(spans, jaegerSpan(scope.Scope(), span))
		}
	}
	return model.Batch{Process: process, Spans: spans}
}

func jaegerSpan(scope pcommon.InstrumentationScope, span ptrace.Span) *model.Span {
	out := &model.Span{
		TraceID:       jaegerTraceID(span.TraceID()),
		SpanID:        jaegerSpanID(span.SpanID()),
		OperationName: span.Name(),
		StartTime:     span.StartTimestamp().AsTime(),
		Duration:      span.EndTimestamp().AsTime().Sub(span.StartTimestamp().AsTime()),
		Tags: append(jaegerTags(span.Attributes()),
			model.String("span.kind", strings.ToLower(span.Kind().String())), model.String("otel.library.name", scope.Name())),
	}
	if span.Status().Code() == ptrace.StatusCodeError {
		out.Tags = append(out.Tags, model.Bool("error", true), model.String("otel.status_description", span.Status().Message()))
	}
	if !span.ParentSpanID().IsEmpty() {
		out.References = append(out.References, model.NewChildOfRef(out.TraceID, jaegerSpanID(span.ParentSpanID())))
	}

	for _, link := range span.Links().All() {
		out.References = append(out.References, model.NewFollowsFromRef(jaegerTraceID(link.TraceID()), jaegerSpanID(link.SpanID())))
	}

	for _, event := range span.Events().All() {
		fields := append(jaegerTags(event.Attributes()), model.String("event", event.Name()))
		out.Logs = append(out.Logs, model.Log{Timestamp: event.Timestamp().AsTime(), Fields: fields})
	}
	return out
}

func jaegerTraceID(id pcommon.TraceID) model.TraceID {
	return model.NewTraceID(binary.BigEndian.Uint64(id[:8]), binary.BigEndian.Uint64(id[8:]))
}

func jaegerSpanID(id pcommon.SpanID) model.SpanID {
	return model.NewSpanID(binary.BigEndian.Uint64(id[:]))
}

func jaegerTags(attributes pcommon.Map) (tags []model.KeyValue) {
	for key, value := range attributes.All() {
		if value.Type() == pcommon.ValueTypeInt {
			tags = append(tags, model.Int64(key, value.Int()))
		} else {
			tags = append(tags, model.String(key, value.AsString()))
		}
	}
	return tags
}
