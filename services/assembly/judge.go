package assembly

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// maxGrowth limits a stored trace to this multiple of MaxTraceSpans. Each late fragment reloads the
// trace, so an endless trace would otherwise exhaust memory.
const maxGrowth = 4

// applyDecision keeps or drops the spans of a trace and adds the resulting writes to c.
func (s *Flusher) judge(r ruling, c *Commit) (outcome, error) {
	o := outcome{trace: r.trace.id, parts: r.trace.parts, duplicates: r.trace.duplicates}
	if r.decision.GetVerdict() == samplingv1.Verdict_VERDICT_FORGOTTEN {
		known, err := s.cfg.Decider.recall(r.trace.id, c.Time)
		if err != nil {
			return o, err
		}
		if r.decision = known; known == nil { // treat these spans as a new trace
			r.decision, r.proposed = r.proposed, nil
		}
	}
	if r.decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		return o, s.keep(r, &o, c)
	}
	late := false
	if r.proposed != nil { // a trace without an earlier decision cannot have been dropped
		var err error
		if late, err = s.cfg.Store.Dropped(r.trace.id, c.Time); err != nil {
			return o, err
		}
	}
	o.dropped, o.reason, o.newDropped = uint64(len(r.trace.entries)), reasonSampledOut, !late
	if late {
		o.reason = reasonLateSampledOut
		if r.trace.failed {
			s.cfg.LateErrors.Add(context.Background(), 1)
		}
	}
	c.Dropped = append(c.Dropped, r.trace.id)
	return o, nil
}

// Recall reconstructs the decision on a trace from the store, for when the sampling service is
// unavailable or has expired it. It returns nil for an unknown trace.
func (s *Decider) recall(t id.Trace, now time.Time) (*samplingv1.Decision, error) {
	row, stored, err := s.cfg.Store.Trace(t)
	if errors.Is(err, ErrNotFound) {
		if dropped, err := s.cfg.Store.Dropped(t, now); err != nil || !dropped {
			return nil, err
		}
		return &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP}, nil
	}
	if err != nil {
		return nil, err
	}
	whole, err := openPicture(stored)
	if err != nil {
		return nil, fmt.Errorf("read stored trace %s: %w", t, err)
	}
	d := &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: row.Summary.GetPolicy(), AdjustedCount: row.Summary.GetAdjustedCount()}
	for i := range whole.entries[:min(1, len(whole.entries))] { // all spans carry the same threshold
		if state := threshold.ReadState(whole.view(int32(i)).BytesOf(whole.entries[i].state)); state.Sampled {
			d.Threshold = state.Threshold.String()
		}
	}
	return d, nil
}

// keep adds a fragment to c, omitting spans that are already stored unless the copy is more
// complete.
func (s *Flusher) keep(r ruling, o *outcome, c *Commit) error {
	t := r.trace
	if s.loaded != t { // may still be loaded from inspect
		s.load(t)
	}
	m := merged{whole: &s.pic, fresh: t.entries}
	phase, provisional := assemblyv1.TracePhase_TRACE_PHASE_SETTLED, r.provisional != nil
	key, stored, err := s.place(t, c.Time)
	switch {
	case errors.Is(err, ErrNotFound):
		o.newKept = true
	case err != nil:
		return err
	case int(stored.Summary.GetSpanCount()) > maxGrowth*s.cfg.MaxTraceSpans:
		o.dropped, o.reason = uint64(len(t.entries)), reasonTooLarge
		c.Remarks = append(c.Remarks, Remark{Trace: key, LeftOut: uint32(len(t.entries))})
		return nil
	default:
		phase, provisional = assemblyv1.TracePhase_TRACE_PHASE_AMENDED, stored.Summary.GetProvisional()
		if m, err = s.merge(t, key); err != nil {
			return err
		}
	}
	o.kept = uint64(len(m.fresh) - m.renewed)
	o.duplicates += uint64(m.copies)
	o.conflicting = uint64(m.conflicting)
	conflicting := uint32(t.conflicting) + uint32(m.conflicting)
	if len(m.fresh) == 0 {
		if conflicting > 0 {
			c.Remarks = append(c.Remarks, Remark{Trace: key, Conflicting: conflicting})
		}
		return nil
	}
	s.cfg.SpanMetrics.showExemplars(t.id, &s.pic, t.glance != nil)
	says := sampledBy(r.decision)
	says.Randomness, says.Random = t.randomness, t.follows
	spans := write(&s.out, s.pic.sources, m.fresh, says)
	if spans.Request = s.hold(spans.Request); len(spans.Request) > heldBytes {
		s.out = otlp.Writer{} // release its equally large buffer
	}
	row := summarise(key, m.whole, phase, r.decision)
	row.Summary.Provisional = provisional
	row.noteClocks(s.cfg.Clocks, stored, m.whole, c.Time)
	row.Summary.SettleTime = timestamppb.New(c.Time)
	if stored != nil {
		row.remark(stored.Summary.GetLeftOutSpanCount(), stored.Summary.GetConflictingCopies())
	}
	row.remark(0, conflicting)
	f := Fragment{Trace: key, Row: row, Spans: spans, Renews: m.renewed > 0}
	rewriteID(&f, t.id)
	c.Fragments = append(c.Fragments, f)
	return nil
}
