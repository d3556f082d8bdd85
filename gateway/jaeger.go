package gateway

import (
	"context"
	"iter"

	"connectrpc.com/connect"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/gateway/internal/jaegerapi"
	"github.com/triflow/triflow/gateway/internal/route"
)

// mountQueryService serves jaeger.api_v3.QueryService over Connect, gRPC and gRPC-Web.
func mountQueryService(mux *route.Mux, api *jaegerapi.API) {
	const service = "/jaeger.api_v3.QueryService/" // see also queryServiceFile
	handleUnary(mux, service+"GetServices", api.Services)
	handleUnary(mux, service+"GetOperations", api.Operations)
	handleUnary(mux, service+"GetDependencies", api.Dependencies)
	handleStream(mux, service+"GetTrace", func(ctx context.Context, req *gatewayv1.JaegerGetTraceRequest) iter.Seq2[*tracev1.TracesData, error] {
		return func(yield func(*tracev1.TracesData, error) bool) {
			trace, err := api.Trace(ctx, req)
			yield(&tracev1.TracesData{ResourceSpans: trace.GetResourceSpans()}, err)
		}
	})
	handleStream(mux, service+"FindTraces", findTraces(api, func(t *assemblyv1.GetTraceResponse) *tracev1.TracesData {
		return &tracev1.TracesData{ResourceSpans: t.GetResourceSpans()}
	}))
	handleStream(mux, service+"FindTraceSummaries", findTraces(api, func(t *assemblyv1.GetTraceResponse) *gatewayv1.JaegerFindTraceSummariesResponse {
		return &gatewayv1.JaegerFindTraceSummariesResponse{Summaries: []*gatewayv1.JaegerTraceSummary{jaegerapi.Summary(t)}}
	}))
}

// queryServiceFile describes jaeger.api_v3.QueryService for reflection. Its messages have the same
// encoding as Jaeger's, but other names.
func queryServiceFile() *descriptorpb.FileDescriptorProto {
	const unary, stream = false, true
	method := func(name string, in, out proto.Message, streams bool) *descriptorpb.MethodDescriptorProto {
		return &descriptorpb.MethodDescriptorProto{
			Name: &name, ServerStreaming: &streams,
			InputType: new("." + string(proto.MessageName(in))), OutputType: new("." + string(proto.MessageName(out))),
		}
	}
	find, traces := new(gatewayv1.JaegerFindTracesRequest), new(tracev1.TracesData)
	return &descriptorpb.FileDescriptorProto{
		Name: new("jaeger/api_v3/query_service.proto"), Package: new("jaeger.api_v3"), Syntax: new("proto3"),
		Dependency: []string{find.ProtoReflect().Descriptor().ParentFile().Path(), traces.ProtoReflect().Descriptor().ParentFile().Path()},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("QueryService"), Method: []*descriptorpb.MethodDescriptorProto{
			method("GetServices", new(gatewayv1.JaegerGetServicesRequest), new(gatewayv1.JaegerGetServicesResponse), unary),
			method("GetOperations", new(gatewayv1.JaegerGetOperationsRequest), new(gatewayv1.JaegerGetOperationsResponse), unary),
			method("GetDependencies", new(gatewayv1.JaegerGetDependenciesRequest), new(gatewayv1.JaegerGetDependenciesResponse), unary),
			method("GetTrace", new(gatewayv1.JaegerGetTraceRequest), traces, stream),
			method("FindTraces", find, traces, stream),
			method("FindTraceSummaries", find, new(gatewayv1.JaegerFindTraceSummariesResponse), stream),
		}}},
	}
}

// findTraces returns a search handler that converts each result.
func findTraces[Out any](api *jaegerapi.API, convert func(*assemblyv1.GetTraceResponse) *Out) func(context.Context, *gatewayv1.JaegerFindTracesRequest) iter.Seq2[*Out, error] {
	return func(ctx context.Context, req *gatewayv1.JaegerFindTracesRequest) iter.Seq2[*Out, error] {
		return func(yield func(*Out, error) bool) {
			for trace, err := range api.Find(ctx, req.GetQuery()) {
				if !yield(convert(trace), err) {
					return
				}
			}
		}
	}
}

// handleUnary registers a unary method implemented by the gateway.
func handleUnary[In, Out any](mux *route.Mux, procedure string, call func(context.Context, *In) (*Out, error)) {
	mux.Handle("POST "+procedure, connect.NewUnaryHandler(procedure, func(ctx context.Context, req *connect.Request[In]) (*connect.Response[Out], error) {
		out, err := call(ctx, req.Msg)
		if err != nil {
			return nil, toConnectError(err)
		}
		return connect.NewResponse(out), nil
	}, connect.WithReadMaxBytes(maxBodyBytes)))
}

// handleStream registers a server-streaming method. The stream ends at the first error.
func handleStream[In, Out any](mux *route.Mux, procedure string, call func(context.Context, *In) iter.Seq2[*Out, error]) {
	mux.Handle("POST "+procedure, connect.NewServerStreamHandler(procedure, func(ctx context.Context, req *connect.Request[In], to *connect.ServerStream[Out]) error {
		for out, err := range call(ctx, req.Msg) {
			if err != nil {
				return toConnectError(err)
			}
			if err := to.Send(out); err != nil {
				return err
			}
		}
		return nil
	}, connect.WithReadMaxBytes(maxBodyBytes)))
}
