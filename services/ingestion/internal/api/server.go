// Package api implements the gRPC API of the ingestion service.
package api

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/attestation"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/receiver"
	"github.com/triflow/triflow/services/ingestion/internal/router"
	"github.com/triflow/triflow/services/ingestion/internal/runtimecfg"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// Deps holds the components that the API reports on.
type Deps struct {
	Now          func() time.Time
	Receiver     *receiver.Receiver
	Router       *router.Router
	Admission    *admission.Controller
	Senders      *senderstats.Tracker
	Faults       *fault.Registry
	Settings     []*runtimecfg.Setting
	Queues       [3]*queue.Queue       // by signal
	Attestor     *attestation.Attestor // optional
	Assembly     AssemblyClient        // optional
	Sampling     SamplingClient        // optional
	GlobalLimits bool                  // tenant limits are shared through Redis

	// AcceptsAnonymousSenders is true if other hosts can send without credentials.
	AcceptsAnonymousSenders bool
}

// Server implements the ingestion gRPC service. It is safe for concurrent use.
type Server struct {
	ingestionv1.UnimplementedIngestionServiceServer
	deps        Deps
	tenants     *tenant.Map[*tenantState]
	sharedRates edgeRates // of the view with cluster access
}

// tenantState holds the statistics that are sampled for each tenant.
type tenantState struct {
	rates edgeRates
	peers atomic.Pointer[peerStats]
}

// view is the part of the statistics that a caller may read.
type view struct {
	tenant string
	shared bool // includes components that all tenants share
}

func viewOf(ctx context.Context) view {
	return view{tenant: tenant.FromContext(ctx), shared: tenant.HasClusterAccess(ctx)}
}

// New returns a Server.
func New(deps Deps) *Server {
	return &Server{deps: deps, tenants: tenant.NewMap(func() *tenantState { return new(tenantState) })}
}

// SampleRates snapshots the data flow counters when due, so that the first GetDataFlow call already
// has rates. Call it periodically.
func (s *Server) SampleRates(now time.Time) {
	sample := func(v view, rates *edgeRates) {
		if rates.due(now) {
			_, edges := s.dataFlow(v)
			rates.update(now, edges)
		}
	}
	sample(view{tenant: tenant.Default, shared: true}, &s.sharedRates)

	for _, name := range s.deps.Router.Tenants() {
		sample(view{tenant: name}, &s.tenants.Get(name).rates)
	}
}

// GetLedger returns the item counters of each signal.
func (s *Server) GetLedger(ctx context.Context, _ *ingestionv1.GetLedgerRequest) (*ingestionv1.GetLedgerResponse, error) {
	out, v := &ingestionv1.GetLedgerResponse{}, viewOf(ctx)
	for _, st := range s.deps.Router.Streams() {
		l := st.TenantLedger(v.tenant)
		if !v.shared {
			l.WalBytes = 0
		}

		l.Requests, l.Rejected = s.deps.Receiver.Counts(st.Signal).Tenant(v.tenant)
		out.Signals = append(out.Signals, l)
	}

	_, out.Rejected = s.deps.Receiver.Unrouted().Tenant(v.tenant)
	return out, nil
}

// ListSenders returns a page of senders, most recently active first.
func (s *Server) ListSenders(ctx context.Context, req *ingestionv1.ListSendersRequest) (*ingestionv1.ListSendersResponse, error) {
	var errs rpc.Violations
	size, cursor := pagination.Parse(&errs, req, 100, 1000)
	if err := errs.Err(); err != nil {
		return nil, err
	}

	v := viewOf(ctx)
	found, next, err := s.deps.Senders.List(s.deps.Now(), senderstats.Query{
		Signal: req.GetSignal(), Tenant: v.tenant, Shared: v.shared && req.GetTenant() == "", Service: req.GetService(), Cursor: cursor, Limit: size,
	})
	if err != nil {
		return nil, rpc.InvalidArgument("page_token", err.Error())
	}

	for _, sender := range found {
		s.fillQuality(v.tenant, sender.GetSignal(), sender.GetServiceId(), sender.GetQuality())
	}
	return &ingestionv1.ListSendersResponse{Senders: found, NextPageToken: pagination.Encode(req, next), Evicted: s.deps.Senders.Evicted(v.tenant)}, nil
}

// ListQuality returns the data quality of the busiest services.
func (s *Server) ListQuality(ctx context.Context, req *ingestionv1.ListQualityRequest) (*ingestionv1.ListQualityResponse, error) {
	out := &ingestionv1.ListQualityResponse{}
	q := senderstats.Query{Tenant: tenant.FromContext(ctx), Signal: req.GetSignal(), Service: req.GetService(), Limit: 1000}
	for _, f := range s.ServiceStats(q) {
		out.Services = append(out.Services, &ingestionv1.ServiceQuality{
			Signal: f.Signal, Service: entity.ServiceName(f.Service), ServiceId: f.Service,
			Items: f.Items, FutureItems: f.FutureItems, Lag: f.Lag, Quality: f.Quality,
		})
	}
	return out, nil
}

// ListTenants returns the limits and usage of the caller's tenant, or of all tenants.
func (s *Server) ListTenants(ctx context.Context, req *ingestionv1.ListTenantsRequest) (*ingestionv1.ListTenantsResponse, error) {
	out := &ingestionv1.ListTenantsResponse{GlobalLimits: s.deps.GlobalLimits}
	v := viewOf(ctx)
	listsAll := v.shared && req.GetAllTenants()
	for _, u := range s.deps.Admission.Usage(s.deps.Now()) {
		if listsAll || u.Name == v.tenant {
			out.Tenants = append(out.Tenants, u.Tenant)
		}
	}
	return out, nil
}

// ListDestinations returns the consuming services, followed by the external destinations.
func (s *Server) ListDestinations(context.Context, *ingestionv1.ListDestinationsRequest) (*ingestionv1.ListDestinationsResponse, error) {
	out := &ingestionv1.ListDestinationsResponse{}
	for _, st := range s.deps.Router.Streams() {
		out.Destinations = append(out.Destinations, st.Status())
	}

	for _, st := range s.deps.Router.Streams() {
		for _, rt := range st.Routes() {
			out.Destinations = append(out.Destinations, rt.Status())
		}
	}
	return out, nil
}

// GetDataFlow returns the data flow graph with current rates.
func (s *Server) GetDataFlow(ctx context.Context, _ *ingestionv1.GetDataFlowRequest) (*ingestionv1.GetDataFlowResponse, error) {
	v, rates := viewOf(ctx), &s.sharedRates
	if !v.shared {
		rates = &s.tenants.Peek(v.tenant).rates
	}

	nodes, edges := s.dataFlow(v)
	rates.update(s.deps.Now(), edges)
	return &ingestionv1.GetDataFlowResponse{Nodes: nodes, Edges: edges}, nil
}

// ListRuntimeConfigs returns the state of the reloadable settings.
func (s *Server) ListRuntimeConfigs(context.Context, *ingestionv1.ListRuntimeConfigsRequest) (*ingestionv1.ListRuntimeConfigsResponse, error) {
	out := &ingestionv1.ListRuntimeConfigsResponse{AcceptsAnonymousSenders: s.deps.AcceptsAnonymousSenders}
	for _, set := range s.deps.Settings {
		state, _ := set.Status()
		out.Settings = append(out.Settings, state)
	}
	return out, nil
}

// ListFaults returns a page of detected faults, newest first.
func (s *Server) ListFaults(ctx context.Context, req *ingestionv1.ListFaultsRequest) (*ingestionv1.ListFaultsResponse, error) {
	var errs rpc.Violations
	size, cursor := pagination.Parse(&errs, req, 100, 1000)
	if err := errs.Err(); err != nil {
		return nil, err
	}

	v := viewOf(ctx)
	found, next, err := s.deps.Faults.List(fault.Query{Tenant: v.tenant, Shared: v.shared, Class: req.GetClass(), Cursor: cursor, Limit: size})
	if err != nil {
		return nil, rpc.InvalidArgument("page_token", err.Error())
	}

	out := &ingestionv1.ListFaultsResponse{NextPageToken: pagination.Encode(req, next)}
	for _, f := range found {
		out.Faults = append(out.Faults, &ingestionv1.Fault{
			Class: f.Class, Kind: f.Kind, Subject: f.Subject, Signal: f.Signal, Count: f.Count, Items: f.Items, Text: f.Text,
			FirstTime: timestamppb.New(f.First), LastTime: timestamppb.New(f.Last),
		})
	}
	return out, nil
}

// DeleteSamples discards the samples of a tenant's rejected items and the faults that quote them. It also removes
// the delivered requests of the signal from the WAL.
func (s *Server) DeleteSamples(ctx context.Context, req *ingestionv1.DeleteSamplesRequest) (*ingestionv1.DeleteSamplesResponse, error) {
	s.deps.Senders.DeleteSamples(tenant.FromContext(ctx), req.GetSignal())
	s.deps.Faults.Delete(tenant.FromContext(ctx), req.GetSignal())

	for i, q := range s.deps.Queues {
		if queue.ProtoSignal(otlp.Signal(i)) != req.GetSignal() {
			continue
		}
		if err := q.WAL().Purge(ctx); err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
	}

	return &ingestionv1.DeleteSamplesResponse{}, nil
}
