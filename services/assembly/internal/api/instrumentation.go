package api

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/instrumentation"
	"github.com/triflow/triflow/pkg/security/redact/response"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/history"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tracesample"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	defaultCheckWindow = 15 * time.Minute
	// The sample has runs of consecutive traces from equal parts of the range, so that one fault does not
	// dominate it.
	checkRuns, runTraces = 5, 80
	// Up to maxRareServices services with fewer than rareTraces spans in the runs get that many more traces.
	maxRareServices, rareTraces = 50, 30
	// maxCheckedSpans is the number of spans after which no further search starts.
	maxCheckedSpans = 200_000
)

func (srv *Server) CheckInstrumentation(ctx context.Context, req *assemblyv1.CheckInstrumentationRequest) (*assemblyv1.CheckInstrumentationResponse, error) {
	r, violations := parseRange(req, defaultCheckWindow)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	activity, err := srv.history.Activity(ctx, req.GetService(), r)
	if err != nil {
		return nil, historyStatus(err)
	}

	s := spanSampler{querier: srv.querier, facts: srv.facts, isAdded: map[id.Trace]bool{}}
	if err := s.draw(ctx, activity); err != nil {
		return nil, toStatus(err)
	}

	// A span name that contains an ID may also contain a token.
	return response.Mask(instrumentation.Check(activity.Services, &s.sample)), nil
}

// spanSampler draws the sample of one call to CheckInstrumentation.
type spanSampler struct {
	querier *query.Querier
	facts   tracesample.Facts
	sample  instrumentation.Sample
	isAdded map[id.Trace]bool
	spans   int
}

func (s *spanSampler) draw(ctx context.Context, a history.Activity) error {
	if !a.Start.Before(a.End) {
		return nil
	}

	// The runs include all services, because a call that loses its context continues in another trace.
	length := a.End.Sub(a.Start) / checkRuns
	for i := range checkRuns {
		until := a.End.Add(-time.Duration(i) * length)
		if err := s.addStored(ctx, tracestore.Query{From: until.Add(-length), Until: until}, runTraces); err != nil {
			return err
		}
	}

	if err := s.addDropped(ctx, a); err != nil {
		return err
	}

	searches := 0

	for _, service := range a.Services {
		isRare := service.HasTraces && s.sample.Spans(service.ID) < rareTraces
		if !isRare || searches == maxRareServices {
			continue
		}

		searches++

		q := tracestore.Query{Service: entity.ExactFilter(service.ID), From: a.Start, Until: a.End}
		if err := s.addStored(ctx, q, rareTraces); err != nil {
			return err
		}
	}
	return nil
}

func (s *spanSampler) addStored(ctx context.Context, q tracestore.Query, limit int) error {
	if s.spans >= maxCheckedSpans {
		return nil
	}

	found, err := s.querier.Select(ctx, q, limit, s.isAdded)
	if err != nil {
		return err
	}

	_, err = s.querier.Visit(ctx, found.Traces, func(i int, tv *model.TraceView) {
		for _, span := range s.newSpans(found.Traces[i].ID, tv) {
			span.IsStored = true
			s.sample.Add(span)
		}
	})
	return err
}

// addDropped adds traces that sampling has dropped, because a policy may keep only errors.
func (s *spanSampler) addDropped(ctx context.Context, a history.Activity) error {
	dropped, err := s.querier.Dropped(ctx, query.DroppedQuery{Start: a.Start.UnixMilli(), End: a.End.UnixMilli(), Limit: checkRuns * runTraces})
	if err != nil {
		return err
	}

	for _, t := range dropped {
		tv, err := s.querier.ViewDropped(ctx, &t)
		if err != nil {
			return err
		}

		for _, span := range s.newSpans(t.ID, tv) {
			s.sample.Add(span)
		}
	}
	return nil
}

// newSpans returns the spans of a trace, unless it has returned them before.
func (s *spanSampler) newSpans(trace id.Trace, tv *model.TraceView) []*instrumentation.Span {
	if s.isAdded[trace] || len(tv.Entries) == 0 {
		return nil
	}

	s.isAdded[trace] = true
	s.spans += len(tv.Entries)

	return tracesample.InstrumentationSpans(trace, tv, s.facts)
}
