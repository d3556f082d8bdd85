package api

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

func (srv *Server) ListServices(ctx context.Context, req *assemblyv1.ListServicesRequest) (*assemblyv1.ListServicesResponse, error) {
	g, err := srv.graph(ctx, req.GetWindow(), "")
	if err != nil {
		return nil, err
	}
	return &assemblyv1.ListServicesResponse{Services: g.services}, nil
}

func (srv *Server) GetGraph(ctx context.Context, req *assemblyv1.GetGraphRequest) (*assemblyv1.GetGraphResponse, error) {
	g, err := srv.graph(ctx, req.GetWindow(), "")
	if err != nil {
		return nil, err
	}
	return &assemblyv1.GetGraphResponse{Services: g.services, Edges: g.edges}, nil
}

func (srv *Server) GetService(ctx context.Context, req *assemblyv1.GetServiceRequest) (*assemblyv1.GetServiceResponse, error) {
	g, err := srv.graph(ctx, req.GetWindow(), req.GetService())
	if err != nil {
		return nil, err
	}
	resp := &assemblyv1.GetServiceResponse{Operations: g.operations}
	for _, s := range g.services {
		if s.GetName() == req.GetService() {
			resp.Service = s
		}
	}
	if resp.Service == nil {
		return nil, rpc.NotFound("service", req.GetService())
	}
	for _, e := range g.edges {
		if e.GetServer() == req.GetService() {
			resp.Callers = append(resp.Callers, e)
		}
		if e.GetClient() == req.GetService() {
			resp.Callees = append(resp.Callees, e)
		}
	}
	return resp, nil
}

type graph struct {
	services   []*assemblyv1.Service
	edges      []*assemblyv1.Edge
	operations []*assemblyv1.Operation // of the requested service
}

// graph returns the service graph over a window, with the operations of service if it is not empty.
func (srv *Server) graph(ctx context.Context, window *durationpb.Duration, service string) (g graph, err error) {
	span, err := parseWindow(window, srv.now())
	if err != nil {
		return g, err
	}
	r, err := srv.querier.Stats(ctx, span, service)
	if err != nil {
		return g, toStatus(err)
	}
	for i := range r.Nodes {
		n := &r.Nodes[i]
		g.services = append(g.services, &assemblyv1.Service{
			Name: n.Name, Kind: query.NodeKind(n.Kind), Red: redProto(&n.Stats, span), LastSeenTime: timestamppb.New(model.Time(n.Last)),
		})
	}
	for i := range r.Edges {
		e := &r.Edges[i]
		g.edges = append(g.edges, &assemblyv1.Edge{
			Client: e.Client, Server: e.Server, Asynchronous: e.Asynchronous*2 > e.Requests, Red: redProto(&e.Stats, span),
		})
	}
	for i := range r.Operations[:min(len(r.Operations), 500)] {
		o := &r.Operations[i]
		g.operations = append(g.operations, &assemblyv1.Operation{Name: o.Name, WaitsByDesign: o.LongRunning, Red: redProto(&o.Stats, span)})
	}
	return g, nil
}

func redProto(f *red.Stats, span red.Window) *assemblyv1.Red {
	out := &assemblyv1.Red{
		Rate: float64(f.Requests) / span.Seconds(), Requests: f.Requests,
		MeanConcurrency: f.Load.Mean, PeakConcurrency: f.Load.Peak, Utilisation: f.Load.Utilisation,
	}
	if f.Requests == 0 {
		return out
	}
	out.ErrorRatio = float64(f.Errors) / float64(f.Requests)
	out.P50, out.P90, out.P99 = quantile(f, 0.5), quantile(f, 0.9), quantile(f, 0.99)
	return out
}

func quantile(f *red.Stats, q float64) *durationpb.Duration {
	ns, ok := f.Duration.Quantile(q)
	if !ok {
		return nil
	}
	return durationpb.New(time.Duration(ns))
}
