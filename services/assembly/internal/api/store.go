package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func (srv *Server) AggregateTraces(ctx context.Context, req *assemblyv1.AggregateTracesRequest) (*assemblyv1.AggregateTracesResponse, error) {
	q, by, groups, err := parseAggregation(req)
	if err != nil {
		return nil, err
	}

	table, err := srv.querier.Aggregate(ctx, q, by)
	if err != nil {
		return nil, toStatus(err)
	}

	rows, other := table.Top(groups)
	resp := new(assemblyv1.AggregateTracesResponse)
	for _, r := range rows {
		resp.Groups = append(resp.Groups, aggregateGroup(r.Group, by.Values(r.Key)))
	}

	if at := by.KeyIndex(tracestore.ByTime); at >= 0 {
		slices.SortStableFunc(resp.Groups, func(a, b *assemblyv1.AggregateGroup) int {
			return cmp.Compare(a.GetValues()[at], b.GetValues()[at])
		})
	}

	if other.Kept > 0 {
		resp.Other = aggregateGroup(&other, nil)
	}
	return resp, nil
}

func (srv *Server) DeleteTraces(ctx context.Context, req *assemblyv1.DeleteTracesRequest) (*assemblyv1.DeleteTracesResponse, error) {
	if req.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	if req.GetTenant() != tenant.FromContext(ctx) {
		return nil, status.Error(codes.PermissionDenied, "tenant must be the caller's tenant")
	}

	n, err := srv.querier.DeleteTenant(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.DeleteTracesResponse{Traces: n}, nil
}

// parseAggregation validates a request and returns all field violations.
func parseAggregation(req *assemblyv1.AggregateTracesRequest) (q tracestore.Query, by tracestore.Grouping, groups int, err error) {
	var violations rpc.Violations
	q = parseSubquery(&violations, "traces", req.GetTraces())
	groups, err = pagination.Size(req.GetMaxGroups(), 100, tracestore.MaxAggregateGroups)
	violations.Check("max_groups", err)

	by = tracestore.Grouping{Traces: req.GetUnit() == assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES, Step: time.Minute}
	if _, known := assemblyv1.AggregateUnit_name[int32(req.GetUnit())]; !known {
		violations.Add("unit", fmt.Sprintf("must be SPANS or TRACES, got %d", req.GetUnit()))
	}

	by.EmptyValue = req.GetEmptyValue()
	if n := len(by.EmptyValue); n > groupby.MaxEmptyValueBytes {
		violations.Add("empty_value", fmt.Sprintf("must have at most %d bytes, got %d", groupby.MaxEmptyValueBytes, n))
	}

	if n := len(req.GetGroupBy()); n > 4 {
		violations.Add("group_by", fmt.Sprintf("must have at most 4 elements, got %d", n))
	}

	for i, text := range req.GetGroupBy() {
		k, err := tracestore.ParseGroupKey(text)
		if err == nil && by.Traces && k.Field == tracestore.ByKind {
			err = fmt.Errorf("%q applies to spans only", text)
		}
		violations.Check(fmt.Sprintf("group_by[%d]", i), err)

		by.Keys = append(by.Keys, k)
	}
	if req.GetStep() != nil {
		if by.Step = req.GetStep().AsDuration(); by.Step < time.Second || by.Step > 24*time.Hour {
			violations.Add("step", fmt.Sprintf("must be between 1s and 24h, got %v", by.Step))
		}
	}
	return q, by, groups, violations.Err()
}

func aggregateGroup(g *groupby.Group, values []string) *assemblyv1.AggregateGroup {
	quantile := func(q float64) *durationpb.Duration {
		return durationpb.New(model.Duration(uint64(min(g.Quantile(q), 1<<63))))
	}
	return &assemblyv1.AggregateGroup{
		Values: values, Count: g.Count, ErrorRatio: g.Failed / g.Count, Kept: g.Kept,
		P50: quantile(0.5), P90: quantile(0.9), P99: quantile(0.99), Max: durationpb.New(model.Duration(g.Max)),
	}
}
