package api

import (
	"context"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/reservoir"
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

	sample, err := srv.selectSample(ctx, req)
	if err != nil {
		return nil, err
	}

	resp := &evidencev1.SampleTracesResponse{}
	converter := tracesample.NewConverter(srv.facts)
	attributes := tracesample.NewAttributeReader()
	isAdded := map[id.Trace]bool{}

	add := func(trace id.Trace, weight float64, tv *model.TraceView, isDropped bool) {
		if until := req.GetUntil(); until > 0 {
			tv.Truncate(uint64(until) * uint64(time.Millisecond))
		}

		// A late error can cause a dropped trace to be stored.
		if len(tv.Entries) == 0 || isAdded[trace] {
			return
		}

		converted := converter.Convert(trace, weight, tv)
		converted.Dropped = isDropped

		if req.GetWithAttributes() {
			attributes.AddTo(converted, tv)
		}

		isAdded[trace] = true
		resp.Traces = append(resp.Traces, converted)
	}

	_, err = srv.querier.Visit(ctx, sample.stored, func(i int, tv *model.TraceView) { add(sample.stored[i].ID, sample.stored[i].Weight, tv, false) })
	if err != nil {
		return nil, toStatus(err)
	}

	for _, t := range sample.dropped {
		tv, err := srv.querier.ViewDropped(ctx, &t)
		if err != nil {
			return nil, toStatus(err)
		}

		add(t.ID, t.Weight, tv, true)
	}
	return resp, nil
}

// traceSample lists the traces of a response.
type traceSample struct {
	stored  []query.Selected
	dropped []reservoir.Trace
}

// selectSample returns a sample of the stored and the dropped traces.
func (srv *Server) selectSample(ctx context.Context, req *evidencev1.SampleTracesRequest) (s traceSample, err error) {
	q := query.DroppedQuery{Start: req.GetRange().GetStart(), End: req.GetRange().GetEnd(), Limit: int(req.GetLimit())}

	if s.dropped, err = srv.querier.Dropped(ctx, q); err != nil {
		return s, toStatus(err)
	}

	if err := srv.addStored(ctx, &s, req.GetRange(), q.Limit); err != nil {
		return s, toStatus(err)
	}
	return s, nil
}

// addStored adds stored traces to a sample, and thins its dropped ones. Each kind gets half of limit if it needs that.
func (srv *Server) addStored(ctx context.Context, s *traceSample, r *evidencev1.Range, limit int) error {
	q := tracestore.Query{From: time.UnixMilli(r.GetStart() + 1), Until: time.UnixMilli(r.GetEnd() + 1), Limit: sampleCandidates}

	newest, err := srv.querier.SearchStored(ctx, q)
	if err != nil {
		return err
	}

	var failed tracestore.Page

	total := float64(len(newest.Traces))
	if newest.Cursor != "" && total > 0 { // extrapolate to the part of the range that was not listed
		first, last := newest.Traces[len(newest.Traces)-1].Start(), newest.Traces[0].Start()
		total *= max(1, float64(last.Sub(q.From))/float64(max(last.Sub(first), time.Millisecond)))
		q.Status, q.Limit = assemblyv1.StatusFilter_STATUS_FILTER_ERROR, failedCandidates

		if failed, err = srv.querier.SearchStored(ctx, q); err != nil {
			return err
		}
	}

	s.dropped = reservoir.Thin(s.dropped, max(limit/2, limit-len(newest.Traces)))

	for _, p := range tracesample.Select(newest.Traces, failed.Traces, total, limit-len(s.dropped)) {
		// The adjusted count stands for the dropped traces, unless the sample has those too.
		if len(s.dropped) == 0 {
			p.Weight *= max(p.Proto.GetAdjustedCount(), 1)
		}

		s.stored = append(s.stored, query.Selected{ID: p.ID(), Weight: p.Weight})
	}
	return nil
}
