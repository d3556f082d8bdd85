package assembly

import (
	"context"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// maxEarlyTraces bounds the early keeps per shard and flush, which limits the extra proposals
	// when most traces fail. Other traces are decided when they close.
	earlyTraces = 32
	// maxEarlySpans bounds the size of a trace that is evaluated under the shard lock.
	earlySpans = 256
)

// KeepEarly proposes to keep open traces as soon as an error makes that outcome certain, so that
// other replicas and linked traces follow it even if they close first. The traces stay open and are
// evaluated and counted as usual when they close.
func (s *Decider) keepEarly(ctx context.Context, live *Buffer) error {
	p, now := &s.proposer, s.cfg.Now()
	q := &samplingv1.Proposals{Epoch: p.epoch}
	var outcomes []policy.Outcome
	if p.epoch == 0 || p.outdated || !p.set.Settles(now) {
		live.DrainFailed(nil)
		return nil
	}
	live.DrainFailed(func(t *trace) {
		summary := policy.Summarise(t.id, &closed{t, p, rootOf(t)})
		o, certain := p.set.Settled(&summary, now)
		if !certain {
			return
		}
		at := slices.Index(outcomes, o)
		if at < 0 {
			at, outcomes = len(outcomes), append(outcomes, o)
			q.Outcomes = append(q.Outcomes, &samplingv1.Outcome{
				Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: o.Policy, Reason: o.Reason, Threshold: o.Threshold.String(),
			})
		}
		q.TraceIds, q.OutcomeIndexes = append(q.TraceIds, t.id[:]...), append(q.OutcomeIndexes, uint32(at))
		q.StartSeconds = append(q.StartSeconds, t.startSeconds())
	})
	if len(outcomes) == 0 || s.lastErr != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: q})
	if err != nil {
		return fmt.Errorf("keep %d traces early: %w", len(q.GetOutcomeIndexes()), err)
	}
	p.outdated = p.outdated || resp.GetEpoch() != p.epoch
	return nil
}

// DrainFailed visits the small open traces that received their first error since the last call.
// visit runs under a shard lock and must not retain the trace. A nil visit discards them.
func (b *Buffer) DrainFailed(visit func(*trace)) {
	for i := range b.shards {
		b.shards[i].drainFailed(visit)
	}
}

func (s *shard) drainFailed(visit func(*trace)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := 0; visit != nil && i < len(s.failed); i++ {
		if at, open := s.index.find(&s.slots, &s.failed[i]); open && s.slots.progress(at).spans <= earlySpans {
			visit(s.slots.look(at, new(trace)))
		}
	}
	s.failed = s.failed[:0]
}
