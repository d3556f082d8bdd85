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
	// maxEarlyTraces bounds the early keeps per shard and flush, which limits the extra proposals
	// when most traces fail. Other traces are decided when they close.
	earlyTraces = 32
	// maxEarlySpans bounds the size of a trace that is evaluated under the shard lock.
	earlySpans = 256
)

// KeepEarly proposes to keep open traces as soon as an error makes that outcome certain, so that
// other replicas and linked traces follow it even if they close first. The traces stay open and are
// evaluated and counted as usual when they close.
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
