package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func (srv *Server) ListControlFaults(ctx context.Context, req *assemblyv1.ListControlFaultsRequest) (*assemblyv1.ListControlFaultsResponse, error) {
	q := control.Query{Pattern: req.GetPattern(), Service: req.GetService()}
	var violations rpc.Violations
	q.Limit, q.Cursor = pagination.Parse(&violations, req, 50, 200)
	q.From, q.Until = parseInterval(&violations, req.GetStartTime(), req.GetEndTime())
	if _, ok := assemblyv1.ControlPattern_name[int32(q.Pattern)]; !ok {
		violations.Add("pattern", fmt.Sprintf("must be LOST_SIGNAL, LOOP or CONFLICT, got %d", q.Pattern))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	found, next, err := srv.querier.Faults(ctx, q)
	if errors.Is(err, control.ErrCursor) {
		return nil, rpc.InvalidArgument("page_token", err.Error())
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.ListControlFaultsResponse{Faults: found, NextPageToken: pagination.Encode(req, next)}, nil
}

func (srv *Server) GetControlFlow(ctx context.Context, req *assemblyv1.GetControlFlowRequest) (*assemblyv1.GetControlFlowResponse, error) {
	t, err := id.ParseTrace(req.GetTraceId())
	if err != nil {
		return nil, rpc.InvalidArgument("trace_id", err.Error())
	}

	r, err := srv.querier.Trace(ctx, t)
	if err != nil && !errors.Is(err, tracestore.ErrNotFound) {
		return nil, toStatus(err)
	}

	state := control.StateTerminate // late spans follow the decision
	if r != nil && !r.Stored() {
		state = r.State
	}
	if state == control.StateCreate {
		return controlFlow(state, r, nil), nil
	}

	d, err := srv.lookupDecision(ctx, t)
	if r == nil && d.GetVerdict() != samplingv1.Verdict_VERDICT_DROP {
		return nil, traceNotFound(ctx, t, d, err)
	}
	return controlFlow(state, r, d), nil
}

// controlFlow describes the transitions up to state. r is nil for a dropped trace, and d is nil if
// the decision is unknown.
func controlFlow(state control.State, r *query.Trace, d *samplingv1.Decision) *assemblyv1.GetControlFlowResponse {
	resp := &assemblyv1.GetControlFlowResponse{State: assemblyv1.ControlState(state + 1)}
	moves := [...]*assemblyv1.ControlTransition{{}, {}, {}, {}, {}}
	decided := "kept"
	if r == nil || d.GetVerdict() == samplingv1.Verdict_VERDICT_DROP {
		decided = "dropped"
	}
	if r == nil {
		moves[control.EventExport].Detail = "no spans stored"
	} else {
		s := r.Summary.Proto
		spans, services := s.GetSpanCount(), len(s.GetServiceIds())
		moves[control.EventCreateSpan].Time = timestampOrNil(r.View.Received())
		moves[control.EventCreateSpan].Detail = fmt.Sprintf("spans: %d, services: %d", spans, services)
		moves[control.EventExport].Detail = fmt.Sprintf("spans stored: %d", spans)
		stored := s.GetSettleTime()
		if decideTime := d.GetDecideTime(); decideTime.AsTime().After(stored.AsTime()) {
			stored = decideTime // the decision precedes the flush, whatever the two clocks say
		}

		for _, e := range []control.Event{control.EventPropagate, control.EventExport, control.EventTerminate} {
			moves[e].Time = stored
		}

		for _, f := range control.Flows(r.View.Tree, func(i int32) int { return int(r.View.Entries[i].Links) }) {
			resp.Flows = append(resp.Flows, &assemblyv1.ControlFlow{
				Kind: assemblyv1.FlowKind(f.Kind + 1), Spans: uint32(f.Spans), SpanId: r.View.Entries[f.First].ID.String(),
			})
		}
	}
	if d != nil {
		moves[control.EventSample].Time, decided = d.GetDecideTime(), decided+": "+explainDecision(d)
	}

	moves[control.EventSample].Detail = decided
	for e, m := range moves[:state+1] {
		m.Event = assemblyv1.ControlEvent(e + 1)
		resp.Moves = append(resp.Moves, m)
	}
	return resp
}
