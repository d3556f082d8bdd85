package ingestion

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

type server struct {
	ingestionv1.UnimplementedIngestionServiceServer
	s *Service
}

// Register registers the ingestion and attestation gRPC services.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	ingestionv1.RegisterIngestionServiceServer(r, &server{s: s})
	ingestionv1.RegisterWitnessServiceServer(r, &witnessServer{s: s})
}

func (v *server) GetLedger(context.Context, *ingestionv1.GetLedgerRequest) (*ingestionv1.GetLedgerResponse, error) {
	out := &ingestionv1.GetLedgerResponse{}
	for _, st := range v.s.streams {
		out.Signals = append(out.Signals, st.Ledger())
	}
	out.Refused = v.s.unrouted.list()
	return out, nil
}

func (v *server) ListSenders(_ context.Context, req *ingestionv1.ListSendersRequest) (*ingestionv1.ListSendersResponse, error) {
	var errs rpc.Violations
	size, err := pagination.Size(req.GetPageSize(), 100, 1000)
	errs.Check("page_size", err)
	cursor, err := pagination.Decode(req, req.GetPageToken())
	errs.Check("page_token", err)
	if err := errs.Err(); err != nil {
		return nil, err
	}
	found, next, err := v.s.senders.List(v.s.deps.Now(), senderstats.Query{
		Signal: req.GetSignal(), Tenant: req.GetTenant(), Service: req.GetService(), Cursor: cursor, Limit: size,
	})
	if err != nil {
		return nil, rpc.InvalidArgument("page_token", err.Error())
	}
	for _, sender := range found {
		v.s.peers.fillQuality(sender.GetSignal(), sender.GetService(), sender.GetQuality())
	}
	return &ingestionv1.ListSendersResponse{Senders: found, NextPageToken: pagination.Encode(req, next), Forgotten: v.s.senders.Evicted()}, nil
}

func (v *server) ListQuality(_ context.Context, req *ingestionv1.ListQualityRequest) (*ingestionv1.ListQualityResponse, error) {
	out := &ingestionv1.ListQualityResponse{}
	for _, f := range v.s.ServiceStats(1000, req.GetSignal(), req.GetService()) {
		out.Services = append(out.Services, &ingestionv1.ServiceQuality{
			Signal: f.Signal, Service: f.Service, Items: f.Items, Ahead: f.Ahead, Lag: f.Lag, Quality: f.Quality,
		})
	}
	return out, nil
}

func (v *server) ListTenants(context.Context, *ingestionv1.ListTenantsRequest) (*ingestionv1.ListTenantsResponse, error) {
	out := &ingestionv1.ListTenantsResponse{Together: v.s.deps.Redis != nil}
	for _, u := range v.s.admission.Usage(v.s.deps.Now()) {
		out.Tenants = append(out.Tenants, tenantOf(u))
	}
	return out, nil
}

func tenantOf(u admission.Usage) *ingestionv1.Tenant {
	t := &ingestionv1.Tenant{
		Name: u.Name, RequestsPerSecond: u.Limit.RequestsPerSecond, ItemsPerSecond: u.Limit.ItemsPerSecond, BytesPerSecond: u.Limit.BytesPerSecond,
		InFlightBytes: uint64(u.InFlight), InFlightShareBytes: uint64(u.Share), Accepted: u.Accepted,
		RecentBytes: u.Recent,
	}
	for _, r := range u.Rejected {
		t.Refused = append(t.Refused, &ingestionv1.RefusedCount{Reason: r.Reason.String(), Items: r.Items})
	}
	return t
}

func (v *server) ListDestinations(context.Context, *ingestionv1.ListDestinationsRequest) (*ingestionv1.ListDestinationsResponse, error) {
	out := &ingestionv1.ListDestinationsResponse{}
	for _, st := range v.s.streams {
		out.Destinations = append(out.Destinations, st.Status())
	}
	for _, st := range v.s.streams {
		for _, rt := range st.Routes() {
			out.Destinations = append(out.Destinations, rt.Status())
		}
	}
	return out, nil
}

func (v *server) GetDataFlow(context.Context, *ingestionv1.GetDataFlowRequest) (*ingestionv1.GetDataFlowResponse, error) {
	nodes, edges := v.s.dataFlow()
	v.s.rates.update(v.s.deps.Now(), edges)
	return &ingestionv1.GetDataFlowResponse{Nodes: nodes, Edges: edges}, nil
}

func (v *server) ListLiveSettings(context.Context, *ingestionv1.ListLiveSettingsRequest) (*ingestionv1.ListLiveSettingsResponse, error) {
	out := &ingestionv1.ListLiveSettingsResponse{}
	for _, set := range v.s.settings {
		state, _ := set.Status()
		out.Settings = append(out.Settings, state)
	}
	return out, nil
}

func (v *server) ListFaults(_ context.Context, req *ingestionv1.ListFaultsRequest) (*ingestionv1.ListFaultsResponse, error) {
	var errs rpc.Violations
	size, err := pagination.Size(req.GetPageSize(), 100, 1000)
	errs.Check("page_size", err)
	cursor, err := pagination.Decode(req, req.GetPageToken())
	errs.Check("page_token", err)
	if err := errs.Err(); err != nil {
		return nil, err
	}
	found, next, err := v.s.faults.List(fault.Query{Class: req.GetClass(), Cursor: cursor, Limit: size})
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
