package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/history"
)

// defaultStatsWindow is the default range of service statistics.
const defaultStatsWindow = time.Minute

func (srv *Server) ListServices(ctx context.Context, req *assemblyv1.ListServicesRequest) (*assemblyv1.ListServicesResponse, error) {
	r, violations := parseRange(req, defaultStatsWindow)
	violations.Check("view", checkView(req.GetView()))

	if err := violations.Err(); err != nil {
		return nil, err
	}

	services, err := srv.history.Services(ctx, r, req.GetView())
	if err != nil {
		return nil, historyStatus(err)
	}
	return &assemblyv1.ListServicesResponse{Services: services}, nil
}

func (srv *Server) GetGraph(ctx context.Context, req *assemblyv1.GetGraphRequest) (*assemblyv1.GetGraphResponse, error) {
	r, violations := parseRange(req, defaultStatsWindow)
	violations.Check("view", checkView(req.GetView()))

	if err := violations.Err(); err != nil {
		return nil, err
	}

	resp, err := srv.history.Graph(ctx, r, req.GetView())
	return resp, historyStatus(err)
}

func (srv *Server) GetService(ctx context.Context, req *assemblyv1.GetServiceRequest) (*assemblyv1.GetServiceResponse, error) {
	r, violations := parseRange(req, defaultStatsWindow)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	resp, err := srv.history.Service(ctx, req.GetService(), r)
	return resp, serviceStatus(err, req.GetService())
}

func (srv *Server) ListCharges(ctx context.Context, req *assemblyv1.ListChargesRequest) (*assemblyv1.ListChargesResponse, error) {
	r, violations := parseRange(req, defaultStatsWindow)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	resp, err := srv.history.Charges(ctx, history.ChargeQuery{
		Range: r, Service: req.GetService(), Owner: req.GetOwner(),
		AllEntries: pagination.IsRequested(req), // the gateway selects the page
	})
	return resp, serviceStatus(err, req.GetService())
}

func checkView(view assemblyv1.StatisticsView) error {
	if _, ok := assemblyv1.StatisticsView_name[int32(view)]; !ok {
		return fmt.Errorf("must be a value of StatisticsView, got %d", view)
	}
	return nil
}

// serviceStatus is like historyStatus for a query that names a service.
func serviceStatus(err error, service string) error {
	switch {
	case errors.Is(err, history.ErrNotFound):
		return rpc.NotFound("service", service)
	case errors.Is(err, history.ErrAmbiguous):
		return rpc.InvalidArgument("service", err.Error())
	}
	return historyStatus(err)
}

// historyStatus keeps the status code of an error from the metric store. It returns nil for nil.
func historyStatus(err error) error {
	if s, ok := status.FromError(err); ok {
		return s.Err()
	}
	return toStatus(err)
}

// rangeRequest is a request with the fields of ListServicesRequest.
type rangeRequest interface {
	GetWindow() *durationpb.Duration
	GetStartTime() *timestamppb.Timestamp
	GetEndTime() *timestamppb.Timestamp
}

func parseRange(req rangeRequest, defaultWindow time.Duration) (r history.Range, violations rpc.Violations) {
	r.Start, r.End = parseInterval(&violations, req.GetStartTime(), req.GetEndTime())
	r.Window = req.GetWindow().AsDuration()
	switch {
	case req.GetWindow() == nil:
		r.Window = defaultWindow
	case req.GetStartTime() != nil:
		violations.Add("window", "must not be combined with start_time")
	case r.Window < time.Second:
		violations.Add("window", fmt.Sprintf("must be at least 1s, got %v", r.Window))
	}
	return r, violations
}
