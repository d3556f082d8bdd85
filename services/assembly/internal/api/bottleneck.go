package api

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/critical"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

const (
	// maxBottlenecks bounds the response.
	maxBottlenecks = 200
	// defaultMinShare is the share of critical path time that makes an operation a bottleneck.
	defaultMinShare = 0.05
)

func (srv *Server) GetBottlenecks(ctx context.Context, req *assemblyv1.GetBottlenecksRequest) (*assemblyv1.GetBottlenecksResponse, error) {
	var violations rpc.Violations
	q := parseSubquery(&violations, "traces", req.GetTraces())
	limit := parseMaxTraces(&violations, req.GetMaxTraces())
	share := cmp.Or(req.GetSlowest(), 0.05)
	if !(share > 0 && share < 1) { // also rejects NaN
		violations.Add("slowest", fmt.Sprintf("must be greater than 0 and less than 1, got %v", share))
	}

	minShare := defaultMinShare
	if req.MinShare != nil {
		minShare = req.GetMinShare()
	}
	if !(minShare >= 0 && minShare <= 1) {
		violations.Add("min_share", fmt.Sprintf("must be between 0 and 1, got %v", minShare))
	}

	if err := violations.Err(); err != nil {
		return nil, err
	}

	found, err := srv.querier.Select(ctx, q, limit, nil)
	if err != nil {
		return nil, toStatus(err)
	}

	durations := make([]critical.Bottlenecks, len(found.Traces))
	for i, t := range found.Traces {
		durations[i] = critical.Bottlenecks{Duration: float64(t.Duration), Weight: t.Weight}
	}

	slow := critical.Slowest(durations, share)

	resp := &assemblyv1.GetBottlenecksResponse{Traces: &assemblyv1.TraceSet{More: found.More}, Slow: new(assemblyv1.TraceSet)}
	var shares critical.Aggregator[pathGroup]
	all, err := srv.querier.Visit(ctx, found.Traces, func(i int, tv *model.TraceView) {
		t := found.Traces[i]
		shares.Add(critical.Find(tv.Tree, tv.Links(t.ID)), t.Weight, slow[i], func(span int32) pathGroup { return pathGroupOf(tv, span) })
		resp.Traces.Traces++
		resp.Traces.AdjustedCount += t.Weight
		if slow[i] {
			resp.Slow.Traces++
			resp.Slow.AdjustedCount += t.Weight
			if prev := resp.GetSlowDuration(); prev == nil || t.Duration < prev.AsDuration() {
				resp.SlowDuration = durationpb.New(t.Duration)
			}
		}
	})
	if err != nil {
		return nil, toStatus(err)
	}

	resp.Traces.More = found.More || !all

	var list []critical.Bottleneck[pathGroup]
	for _, b := range shares.List() {
		if max(b.All.Share, b.Slow.Share) < minShare {
			continue
		}

		list = append(list, b)
	}

	resp.More = len(list) > maxBottlenecks
	for _, b := range list[:min(len(list), maxBottlenecks)] {
		resp.Bottlenecks = append(resp.Bottlenecks, &assemblyv1.Bottleneck{
			Service: entity.ServiceName(b.Key.service), ServiceId: b.Key.service, TransitTo: b.Key.transitTo,
			Operation: b.Key.operation, Share: b.All.Share, SlowShare: b.Slow.Share, RestShare: b.Rest.Share,
			Difference: b.Difference, Low: b.Low, High: b.High, SlowTime: roundedDuration(b.Slow.Mean), RestTime: roundedDuration(b.Rest.Mean),
		})
	}

	return resp, nil
}
