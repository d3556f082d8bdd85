package assembly

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// earlyTraces is how many traces of a shard are kept early in a turn; others are decided when they close. When all fail, that spares
	// sampling most of the second proposals.
	earlyTraces = 32
	// earlySpans is how many spans such a trace may have: a push to the shard waits while they are looked at.
	earlySpans = 256
)

// keepEarly has sampling agree to keep open traces, as soon as an error makes that certain. So another node that has spans of such a
// trace, and a trace that is linked to it, follow the keep, though they may close first. Nothing else changes: its spans are gathered
// until it closes, and it is judged and counted then, when what was agreed stands.
func (s *Service) keepEarly(ctx context.Context) error {
	p, now := &s.settler.proposer, s.deps.Now()
	q := &samplingv1.Proposals{Epoch: p.epoch}
	var outcomes []policy.Outcome
	able := p.epoch != 0 && !p.outdated && p.set.Settles(now)
	for i := range s.shards {
		s.shards[i].settled(p, now, able, func(t *trace, o policy.Outcome) {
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
	}
	if len(outcomes) == 0 || s.settler.refused != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: q})
	if err != nil {
		return fmt.Errorf("keep %d traces early: %w", len(q.GetOutcomeIndexes()), err)
	}
	p.outdated = p.outdated || resp.GetEpoch() != p.epoch
	return nil
}

// settled gives the traces that failed since the last turn, are still open, and will be kept whatever else comes; none if the policies
// are not able to tell.
func (s *shard) settled(p *proposer, now time.Time, able bool, found func(*trace, policy.Outcome)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !able {
		s.failed = s.failed[:0]
		return
	}
	for i := range s.failed {
		at, open := s.index.find(&s.slots, &s.failed[i])
		if !open || s.slots.progress(at).spans > earlySpans {
			continue
		}
		t := s.slots.look(at, new(trace))
		spans := closed{t, p, rootOf(t)}
		summary := policy.Summarise(t.id, &spans)
		if o, settled := p.set.Settled(&summary, now); settled {
			found(t, o)
		}
	}
	s.failed = s.failed[:0]
}
