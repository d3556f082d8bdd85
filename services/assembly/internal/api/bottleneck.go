package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/bottleneck"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

const (
	// maxBottlenecks bounds the response.
	maxBottlenecks = 200
	// defaultMinShare is the share of critical path time that makes an operation a bottleneck.
	defaultMinShare = 0.05
)

func (v *Server) GetBottlenecks(ctx context.Context, req *assemblyv1.GetBottlenecksRequest) (*assemblyv1.GetBottlenecksResponse, error) {
	var faults rpc.Violations
	q := parseSubquery(&faults, "traces", req.GetTraces())
	most := parseMaxTraces(&faults, req.GetMaxTraces())
	share := cmp.Or(req.GetSlowest(), 0.05)
	if !(share > 0 && share < 1) { // also rejects NaN
		faults.Add("slowest", fmt.Sprintf("must be greater than 0 and less than 1, got %v", share))
	}
	least := defaultMinShare
	if req.MinShare != nil {
		least = req.GetMinShare()
	}
	if !(least >= 0 && least <= 1) {
		faults.Add("min_share", fmt.Sprintf("must be between 0 and 1, got %v", least))
	}
	if err := faults.Err(); err != nil {
		return nil, err
	}
	found, err := v.querier.Select(ctx, q, most, nil)
	if err != nil {
		return nil, toStatus(err)
	}
	durations := make([]bottleneck.Trace, len(found.Traces))
	for i, t := range found.Traces {
		durations[i] = bottleneck.Trace{Duration: float64(t.Duration), Weight: t.Weight}
	}
	slow := bottleneck.Slowest(durations, share)
	resp := &assemblyv1.GetBottlenecksResponse{Traces: &assemblyv1.TraceSet{More: found.More}, Slow: new(assemblyv1.TraceSet)}
	var tally bottleneck.Tally[flame.Frame]
	all, err := v.querier.Visit(ctx, found.Traces, func(i int, p *model.TraceView) {
		t := found.Traces[i]
		tally.Add(critical.Find(p.Tree, p.Links(t.ID)), t.Weight, slow[i], func(span int32) flame.Frame {
			if span == tree.None {
				return flame.Frame{}
			}
			return p.Frame(span)
		})
		resp.Traces.Traces++
		resp.Traces.AdjustedCount += t.Weight
		if slow[i] {
			resp.Slow.Traces++
			resp.Slow.AdjustedCount += t.Weight
			if was := resp.GetSlowDuration(); was == nil || t.Duration < was.AsDuration() {
				resp.SlowDuration = durationpb.New(t.Duration)
			}
		}
	})
	if err != nil {
		return nil, toStatus(err)
	}
	resp.Traces.More = found.More || !all
	list := slices.DeleteFunc(tally.List(), func(b bottleneck.Bottleneck[flame.Frame]) bool { return max(b.All.Share, b.Slow.Share) < least })
	resp.More = len(list) > maxBottlenecks
	for _, b := range list[:min(len(list), maxBottlenecks)] {
		resp.Bottlenecks = append(resp.Bottlenecks, &assemblyv1.Bottleneck{
			Service: b.Key.Service, Operation: b.Key.Operation, Share: b.All.Share, SlowShare: b.Slow.Share, RestShare: b.Rest.Share,
			Difference: b.Difference, Low: b.Low, High: b.High, SlowTime: roundedDuration(b.Slow.Mean), RestTime: roundedDuration(b.Rest.Mean),
		})
	}
	return resp, nil
}
