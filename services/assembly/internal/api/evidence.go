package api

import (
	"context"
	"fmt"
	"time"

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

	picks, more, err := srv.pickTraces(ctx, req.GetRange(), limit)
	if err != nil {
		return nil, toStatus(err)
	}

	selected := make([]query.Selected, len(picks))
	for i, p := range picks {
		selected[i] = query.Selected{ID: p.ID(), Weight: p.Weight * max(p.Proto.GetAdjustedCount(), 1)}
	}

	resp := &evidencev1.SampleTracesResponse{More: more}
	attributes := tracesample.NewAttributeReader()
	_, err = srv.querier.Visit(ctx, selected, func(i int, tv *model.TraceView) {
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
