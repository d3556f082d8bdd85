package decision

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

// fetchLinked reads the decisions on the traces that the given ones link to.
//
// A linked trace, such as a consumer's, is kept if its target was kept, and otherwise only if its
// own policies keep a larger share. The target's decision never changes. This adds no bias (see
// threshold.Randomness.Follow). Traces kept only for their link do not count against budgets.
func (p *proposer) fetchLinked(ctx context.Context, traces []*livetraces.Trace) error {
	clear(p.linked)

	req := new(samplingv1.BatchGetDecisionsRequest)
	followers := make(map[string][]id.Trace)
	for _, t := range traces {
		if target, ok := t.LinkTarget(); ok {
			text := target.String()
			if followers[text] == nil {
				req.TraceIds = append(req.TraceIds, text)
			}

			followers[text] = append(followers[text], t.ID)
		}
	}
	if len(req.GetTraceIds()) == 0 {
		return nil
	}

	resp, err := p.sampling.BatchGetDecisions(ctx, req)
	if err != nil {
		return fmt.Errorf("read decisions on %d linked traces: %w", len(req.GetTraceIds()), err)
	}

	for _, d := range resp.GetDecisions() {
		for _, t := range followers[d.GetTraceId()] {
			p.linked[t] = d
		}
	}
	return nil
}

// follow derives a randomness for t that agrees with the decision on its link target.
func (p *proposer) follow(t *livetraces.Trace, s *policy.Trace) {
	d := p.linked[t.ID]
	th, err := threshold.Parse(d.GetThreshold())
	if t.Follows = err == nil; t.Follows { // there is no threshold if no policy matched the target
		s.Randomness = s.Randomness.Follow(th, d.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP)
		t.Randomness = s.Randomness
	}
}

// applyLink treats the decision on the link target as one more matching policy.
func (p *proposer) applyLink(t *livetraces.Trace, o policy.Outcome) policy.Outcome {
	dropped := !o.Matched && o.Policy != ""
	if !t.Follows || dropped {
		return o
	}

	d := p.linked[t.ID]
	if th, _ := threshold.Parse(d.GetThreshold()); !o.Matched || th < o.Threshold {
		o = policy.Outcome{Matched: true, Threshold: th, Policy: d.GetPolicy(), Keep: th.Keeps(t.Randomness), Reason: "follows the linked trace"}
	}
	return o
}
