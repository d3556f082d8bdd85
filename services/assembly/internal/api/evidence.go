package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tracesample"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// A sample is drawn from the newest traces and failed traces of its range, so that its cost does not
// grow with traffic.
const sampleCandidates, failedCandidates = 500, 100

func (srv *Server) SampleTraces(ctx context.Context, req *evidencev1.SampleTracesRequest) (*evidencev1.SampleTracesResponse, error) {
	limit := int(req.GetLimit())
	if limit < 1 || limit > sampleCandidates {
		return nil, rpc.InvalidArgument("limit", fmt.Sprintf("must be between 1 and %d, got %d", sampleCandidates, limit))
	}

	selected, more, err := srv.selectSample(ctx, req)
	if err != nil {
		return nil, err
	}

	resp := &evidencev1.SampleTracesResponse{More: more}
	attributes := tracesample.NewAttributeReader()
	_, err = srv.querier.Visit(ctx, selected, func(i int, tv *model.TraceView) {
		if next := truncateTrace(tv, req.GetUntil()); next != 0 {
			resp.NextEnd = min(cmp.Or(resp.GetNextEnd(), next), next)
		}
		if len(tv.Entries) == 0 {
			return
		}

		trace := tracesample.Convert(selected[i].ID, selected[i].Weight, tv, srv.facts)
		if req.GetWithAttributes() {
			attributes.AddTo(trace, tv)
		}

		resp.Traces = append(resp.Traces, trace)
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return resp, nil
}

// truncateTrace is like TraceView.Truncate in Unix milliseconds. The time 0 keeps all spans.
func truncateTrace(tv *model.TraceView, until int64) (nextEnd int64) {
	const nanosPerMilli = uint64(time.Millisecond)

	if until <= 0 {
		return 0
	}
	return int64(tv.Truncate(uint64(until)*nanosPerMilli) / nanosPerMilli)
}

// selectSample returns the traces that a request names, or else a sample, and whether there are more.
func (srv *Server) selectSample(ctx context.Context, req *evidencev1.SampleTracesRequest) (selected []query.Selected, more bool, err error) {
	if n := len(req.GetTraceIds()); n > int(req.GetLimit()) {
		return nil, false, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have at most %d elements, got %d", req.GetLimit(), n))
	}

	for _, trace := range req.GetTraceIds() {
		if len(trace) != len(id.Trace{}) {
			return nil, false, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have %d bytes each, got %d", len(id.Trace{}), len(trace)))
		}

		selected = append(selected, query.Selected{ID: id.Trace(trace), Weight: 1})
	}

	if len(selected) > 0 {
		return selected, false, nil
	}

	picks, more, err := srv.pickTraces(ctx, req.GetRange(), int(req.GetLimit()))
	if err != nil {
		return nil, false, toStatus(err)
	}

	for _, p := range picks {
		selected = append(selected, query.Selected{ID: p.ID(), Weight: p.Weight * max(p.Proto.GetAdjustedCount(), 1)})
	}
	return selected, more, nil
}

func (srv *Server) pickTraces(ctx context.Context, r *evidencev1.Range, limit int) (picks []tracesample.Pick, more bool, err error) {
	q := tracestore.Query{From: time.UnixMilli(r.GetStart() + 1), Until: time.UnixMilli(r.GetEnd() + 1), Limit: sampleCandidates}
	newest, err := srv.querier.SearchStored(ctx, q)
	if err != nil || len(newest.Traces) == 0 {
		return nil, false, err
	}
	var failed tracestore.Page
	total := float64(len(newest.Traces))
	if newest.Cursor != "" { // extrapolate to the part of the range that was not listed
		first, last := newest.Traces[len(newest.Traces)-1].Start(), newest.Traces[0].Start()
		total *= max(1, float64(last.Sub(q.From))/float64(max(last.Sub(first), time.Millisecond)))
		q.Status, q.Limit = assemblyv1.StatusFilter_STATUS_FILTER_ERROR, failedCandidates
		if failed, err = srv.querier.SearchStored(ctx, q); err != nil {
			return nil, false, err
		}
	}

	picks = tracesample.Select(newest.Traces, failed.Traces, total, limit)
	return picks, float64(len(picks)) < total, nil
}
