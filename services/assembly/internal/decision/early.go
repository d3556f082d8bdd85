package decision

import (
	"context"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

// KeepEarly proposes to keep live traces as soon as an error makes that outcome certain, so that
// other replicas and linked traces follow it even if they close first. The traces stay open and are
// evaluated and counted as usual when they close.
func (dc *Decider) KeepEarly(ctx context.Context, live *livetraces.Buffer) error {
	p, now := &dc.proposer, dc.cfg.Now()
	q := &samplingv1.Proposals{Epoch: p.epoch}
	var outcomes []policy.Outcome
	if p.epoch == 0 || p.outdated || !p.set.CanDecideEarly(now) {
		live.DrainFailed(nil)
		return nil
	}
	live.DrainFailed(func(t *livetraces.Trace) {
		summary := policy.Summarize(t.ID, &policySpans{t, p, rootOf(t)})
		o, certain := p.set.EvaluateEarly(&summary, now)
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
		q.TraceIds, q.OutcomeIndexes = append(q.TraceIds, t.ID[:]...), append(q.OutcomeIndexes, uint32(at))
		q.StartSeconds = append(q.StartSeconds, t.StartSeconds())
	})
	if len(outcomes) == 0 || dc.lastErr != nil {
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
