package decision

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

// KeepEarly proposes to keep live traces as soon as an error makes that outcome certain, so that
// other replicas and linked traces follow it even if they close first. The traces stay open and are
// evaluated and counted as usual when they close.
func (dc *Decider) KeepEarly(ctx context.Context, live *livetraces.Buffer) error {
	now := dc.cfg.Now()
	batches := map[string]*earlyBatch{}
	for owner, p := range dc.proposers {
		hasCurrentPolicies := p.epoch != 0 && !p.outdated && now.Sub(p.lastUsed) <= reportIdleTimeout
		if dc.lastErr == nil && hasCurrentPolicies && p.set.CanDecideEarly(now) {
			batches[owner] = &earlyBatch{proposer: p}
		}
	}
	if len(batches) == 0 {
		live.DrainFailed(nil)
		return nil
	}

	live.DrainFailed(func(t *livetraces.Trace) {
		if b := batches[t.Tenant]; b != nil {
			b.add(t, now)
		}
	})

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(maxConcurrentCalls)

	for owner, b := range batches {
		if len(b.outcomes) > 0 {
			group.Go(func() error { return b.submit(tenant.NewContext(ctx, owner)) })
		}
	}
	return group.Wait()
}

// earlyBatch collects the early keeps of one tenant.
type earlyBatch struct {
	proposer  *proposer
	outcomes  []policy.Outcome
	proposals samplingv1.Proposals
}

// add proposes to keep t if that outcome is certain.
func (b *earlyBatch) add(t *livetraces.Trace, now time.Time) {
	summary := policy.Summarize(t.ID, &policySpans{t, b.proposer, rootOf(t)})
	o, certain := b.proposer.set.EvaluateEarly(&summary, now)
	if !certain {
		return
	}

	q, at := &b.proposals, slices.Index(b.outcomes, o)
	if at < 0 {
		at, b.outcomes = len(b.outcomes), append(b.outcomes, o)
		q.Outcomes = append(q.Outcomes, &samplingv1.Outcome{
			Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: o.Policy, Reason: o.Reason, Threshold: o.Threshold.String(),
		})
	}

	q.TraceIds, q.OutcomeIndexes = append(q.TraceIds, t.ID[:]...), append(q.OutcomeIndexes, uint32(at))
	q.StartSeconds = append(q.StartSeconds, t.StartSeconds())
}

func (b *earlyBatch) submit(ctx context.Context) error {
	p := b.proposer
	b.proposals.Epoch = p.epoch
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: &b.proposals})
	if err != nil {
		return fmt.Errorf("keep %d traces early: %w", len(b.proposals.GetOutcomeIndexes()), err)
	}

	p.outdated = resp.GetEpoch() != p.epoch
	return nil
}
