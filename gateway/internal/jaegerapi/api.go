// Package jaegerapi implements the Jaeger query APIs used by Jaeger UI, Grafana's Jaeger data
// source and jaeger.api_v3.QueryService clients.
//
// The methods of API use api_v3 messages. Mount exposes them over HTTP, and the gateway exposes
// them over gRPC.
package jaegerapi

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/rpc"
)

// sampleSize is the number of traces scanned for a service's operations.
const sampleSize = 50

// Assembly is the subset of the assembly client used by this package.
type Assembly interface {
	lookup.Assembly
	GetService(context.Context, *assemblyv1.GetServiceRequest, ...grpc.CallOption) (*assemblyv1.GetServiceResponse, error)
	GetGraph(context.Context, *assemblyv1.GetGraphRequest, ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error)
}

// API serves Jaeger queries. It is safe for concurrent use and returns gRPC status errors.
type API struct {
	Assembly Assembly
	Series   Series
	Now      func() time.Time
}

// Services lists services by name.
func (a *API) Services(ctx context.Context, _ *gatewayv1.JaegerGetServicesRequest) (*gatewayv1.JaegerGetServicesResponse, error) {
	names, err := lookup.Services(ctx, a.Assembly, nil, nil)
	return &gatewayv1.JaegerGetServicesResponse{Services: names}, err
}

// Operations lists the span names in a service's newest traces and the operations in the retained
// span metrics. The latter have no kind and are omitted when filtering by kind.
func (a *API) Operations(ctx context.Context, req *gatewayv1.JaegerGetOperationsRequest) (*gatewayv1.JaegerGetOperationsResponse, error) {
	if req.GetService() == "" {
		return nil, rpc.InvalidArgument("service", "required")
	}

	known := make(map[operation]bool)
	named := make(map[string]bool)
	query := lookup.Query{
		Prefilter: &assemblyv1.SearchTracesRequest{Service: req.GetService()}, Limit: sampleSize, SkipTooLarge: true,
		Find: lookup.Each(func(s *lookup.Span) bool { return s.Note.GetService() == req.GetService() }),
	}
	for hit, err := range lookup.Search(ctx, a.Assembly, query) {
		if err != nil {
			return nil, err
		}

		for s := range hit.Spans() {
			named[s.GetName()] = true
			if kind := kindOf(s.Span); req.GetSpanKind() == "" || req.GetSpanKind() == kind {
				known[operation{s.GetName(), kind}] = true
			}
		}
	}

	counted, err := a.countedOperations(ctx, req.GetService())
	if err != nil {
		return nil, err
	}

	for _, o := range counted {
		if req.GetSpanKind() == "" && !named[o.GetName()] {
			known[operation{o.GetName(), ""}] = true
		}
	}

	operations := slices.SortedFunc(maps.Keys(known), compareOperations)
	resp := new(gatewayv1.JaegerGetOperationsResponse)
	for _, o := range operations {
		resp.Operations = append(resp.Operations, &gatewayv1.JaegerOperation{Name: o.name, SpanKind: o.kind})
	}
	return resp, nil
}

// operation is a span name with its span kind, which may be empty.
type operation struct{ name, kind string }

// compareOperations orders operations by name and then by kind.
func compareOperations(a, b operation) int {
	if c := cmp.Compare(a.name, b.name); c != 0 {
		return c
	}
	return cmp.Compare(a.kind, b.kind)
}

// countedOperations returns the operations in the span metrics of all services with a name.
func (a *API) countedOperations(ctx context.Context, name string) (all []*assemblyv1.Operation, err error) {
	list, err := a.Assembly.ListServices(ctx, &assemblyv1.ListServicesRequest{StartTime: lookup.Earliest()})
	if err != nil {
		return nil, err
	}

	for _, s := range list.GetServices() {
		if s.GetName() != name {
			continue
		}

		resp, err := a.Assembly.GetService(ctx, &assemblyv1.GetServiceRequest{Service: s.GetId(), StartTime: lookup.Earliest()})
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}

		all = append(all, resp.GetOperations()...)
	}
	return all, nil
}

// Dependencies returns the calls in a time range. Jaeger identifies services by name, so the calls
// of all namespaces and environments are added up.
func (a *API) Dependencies(ctx context.Context, req *gatewayv1.JaegerGetDependenciesRequest) (*gatewayv1.JaegerGetDependenciesResponse, error) {
	start, end := req.GetStartTime().AsTime(), req.GetEndTime().AsTime()
	if !start.Before(end) {
		return nil, rpc.InvalidArgument("end_time", fmt.Sprintf("%s, want after the start", end.Format(time.RFC3339)))
	}

	in := &assemblyv1.GetGraphRequest{StartTime: lookup.Earliest(), EndTime: lookup.Including(req.GetEndTime())}
	if start.Unix() > 0 {
		in.StartTime = req.GetStartTime()
	}

	graph, err := a.Assembly.GetGraph(ctx, in)
	if err != nil {
		return nil, err
	}

	resp := new(gatewayv1.JaegerGetDependenciesResponse)
	var last *gatewayv1.JaegerDependency
	for _, e := range graph.GetEdges() { // sorted by client and server name
		if last == nil || last.GetParent() != e.GetClient() || last.GetChild() != e.GetServer() {
			last = &gatewayv1.JaegerDependency{Parent: e.GetClient(), Child: e.GetServer()}
			resp.Dependencies = append(resp.Dependencies, last)
		}

		last.CallCount += e.GetRed().GetRequests()
	}
	return resp, nil
}

// Trace returns one trace.
func (a *API) Trace(ctx context.Context, req *gatewayv1.JaegerGetTraceRequest) (*assemblyv1.GetTraceResponse, error) {
	id, err := lookup.TraceID("trace_id", req.GetTraceId())
	if err != nil {
		return nil, err
	}

	trace, err := a.Assembly.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: id})
	if err == nil && !req.GetRawTraces() {
		lookup.NormalizeSpanIDs(trace)
	}
	return trace, err
}

// Find yields traces with a matching span, newest first. It ends with a *lookup.TooManyError if the
// scan limit is reached.
func (a *API) Find(ctx context.Context, q *gatewayv1.JaegerQuery) iter.Seq2[*assemblyv1.GetTraceResponse, error] {
	return func(yield func(*assemblyv1.GetTraceResponse, error) bool) {
		query, err := translate(q)
		if err != nil {
			yield(nil, err)
			return
		}

		for hit, err := range lookup.Search(ctx, a.Assembly, query) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !q.GetRawTraces() {
				lookup.NormalizeSpanIDs(hit.GetTraceResponse)
			}
			if !yield(hit.GetTraceResponse, nil) {
				return
			}
		}
	}
}

// Mount registers the HTTP handlers under prefix.
func (a *API) Mount(mux *route.Mux, prefix string) {
	a.mountV1(mux, prefix)
	a.mountMonitor(mux, prefix)
	mux.HandleFunc("POST "+prefix+"/api/transform", transform)
	a.mountV3(mux, prefix)
	mux.HandleFunc(prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, status.Errorf(codes.NotFound, "%s %s is not supported, see docs/how-to/web-ui.md#grafana-and-jaeger", r.Method, r.URL.Path))
	})
}
