package flush

import (
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/otlp"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// maxGrowth limits a stored trace to this multiple of MaxTraceSpans. Each late fragment reloads the
// trace, so an endless trace would otherwise exhaust memory.
const maxGrowth = 4

// applyDecision keeps or drops the spans of a trace and adds the resulting writes to c.
func (s *Flusher) applyDecision(r decision.DecidedTrace, c *tracestore.Commit) (checkpoint.Outcome, error) {
	o := checkpoint.Outcome{Trace: r.Trace.ID, Parts: r.Trace.Parts, Duplicates: r.Trace.Duplicates}
	if r.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_FORGOTTEN {
		known, err := s.cfg.Decider.Recall(r.Trace.ID, c.Time)
		if err != nil {
			return o, err
		}
		if r.Decision = known; known == nil { // treat these spans as a new trace
			r.Decision, r.Proposed = r.Proposed, nil
		}
	}
	if r.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		return o, s.keep(r, &o, c)
	}
	late := false
	if r.Proposed != nil { // a trace without an earlier decision cannot have been dropped
		var err error
		if late, err = s.cfg.Store.Dropped(r.Trace.ID, c.Time); err != nil {
			return o, err
		}
	}
	o.Dropped, o.Reason, o.NewDropped = uint64(len(r.Trace.Entries)), checkpoint.ReasonSampledOut, !late
	if late {
		o.Reason = checkpoint.ReasonLateSampledOut
		if r.Trace.Failed {
			s.cfg.LateErrors.Add(context.Background(), 1)
		}
	}
	c.Dropped = append(c.Dropped, r.Trace.ID)
	return o, nil
}

// keep adds a fragment to c, omitting spans that are already stored unless the copy is more
// complete.
func (s *Flusher) keep(r decision.DecidedTrace, o *checkpoint.Outcome, c *tracestore.Commit) error {
	t := r.Trace
	if s.loaded != t { // may still be loaded from inspect
		s.load(t)
	}
	m := mergeResult{view: &s.view, fresh: t.Entries}
	phase, provisional := assemblyv1.TracePhase_TRACE_PHASE_SETTLED, r.Provisional != nil
	key, stored, err := s.storageID(t, c.Time)
	switch {
	case errors.Is(err, tracestore.ErrNotFound):
		o.NewKept = true
	case err != nil:
		return err
	case int(stored.Proto.GetSpanCount()) > maxGrowth*s.cfg.MaxTraceSpans:
		o.Dropped, o.Reason = uint64(len(t.Entries)), checkpoint.ReasonTooLarge
		c.Annotations = append(c.Annotations, tracestore.Annotation{Trace: key, Truncated: uint32(len(t.Entries))})
		return nil
	default:
		phase, provisional = assemblyv1.TracePhase_TRACE_PHASE_AMENDED, stored.Proto.GetProvisional()
		if m, err = s.merge(t, key); err != nil {
			return err
		}
	}
	o.Kept = uint64(len(m.fresh) - m.replaced)
	o.Duplicates += uint64(m.copies)
	o.Conflicting = uint64(m.conflicting)
	conflicting := uint32(t.Conflicting) + uint32(m.conflicting)
	if len(m.fresh) == 0 {
		if conflicting > 0 {
			c.Annotations = append(c.Annotations, tracestore.Annotation{Trace: key, Conflicting: conflicting})
		}
		return nil
	}
	s.cfg.SpanMetrics.RecordExemplars(t.ID, &s.view, t.Quality != nil)
	says := model.SamplingState(r.Decision)
	says.Randomness, says.Random = t.Randomness, t.Follows
	spans := model.Encode(&s.out, s.view.Sources, m.fresh, says)
	if spans.Request = s.retain(spans.Request); len(spans.Request) > MaxRoundBytes {
		s.out = otlp.Writer{} // release its equally large buffer
	}
	row := model.Summarize(key, m.view, phase, r.Decision)
	row.Proto.Provisional = provisional
	row.SetClocks(s.cfg.Clocks, stored, m.view, c.Time)
	row.Proto.SettleTime = timestamppb.New(c.Time)
	if stored != nil {
		row.Annotate(stored.Proto.GetLeftOutSpanCount(), stored.Proto.GetConflictingCopies())
	}
	row.Annotate(0, conflicting)
	f := tracestore.Fragment{Trace: key, Summary: row, Spans: spans, ReplacesSome: m.replaced > 0}
	rewriteID(&f, t.ID)
	c.Fragments = append(c.Fragments, f)
	return nil
}
