package seriesapi

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// AddIncrements implements anomalyv1.SeriesServiceServer.
func (srv *Server) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) (*anomalyv1.AddIncrementsResponse, error) {
	if in.GetSource() == "" {
		return nil, rpc.InvalidArgument("source", "must not be empty")
	}
	if err := srv.store.AddIncrements(ctx, in); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &anomalyv1.AddIncrementsResponse{}, nil
}

// ReadIncrements implements anomalyv1.SeriesServiceServer.
func (srv *Server) ReadIncrements(ctx context.Context, in *anomalyv1.ReadIncrementsRequest) (*anomalyv1.ReadIncrementsResponse, error) {
	var violations rpc.Violations
	if n := len(in.GetSelectors()); n < 1 || n > maxSelectors {
		violations.Add("selectors", fmt.Sprintf("must have 1 to %d entries, got %d", maxSelectors, n))
	}
	matchers, err := srv.store.ParseSelectors(in.GetSelectors())
	violations.Check("selectors", err)
	violations.Check("start_time", in.GetStartTime().CheckValid())
	violations.Check("end_time", in.GetEndTime().CheckValid())
	q := metricstore.IncrementQuery{Matchers: matchers, Start: in.GetStartTime().AsTime(), End: in.GetEndTime().AsTime(), Step: in.GetStep().AsDuration()}
	if q.End.Before(q.Start) {
		violations.Add("end_time", "must not be before start_time")
	}
	if q.Step < 0 || q.Step%eventtime.Step != 0 {
		violations.Add("step", fmt.Sprintf("must be a positive multiple of %v, got %v", eventtime.Step, q.Step))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, metricstore.MaxTimeout)
	defer cancel()
	series, err := srv.store.ReadIncrements(ctx, q)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	return &anomalyv1.ReadIncrementsResponse{Series: series}, nil
}
