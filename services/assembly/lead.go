package assembly

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// LinkTarget returns the first other trace that t links to. It returns false if t was sampled
// upstream or carries explicit randomness, because it cannot follow another trace's decision then.
func (t *trace) lead() (leader id.Trace, ok bool) {
	if !t.linked {
		return leader, false
	}
	for i := range t.entries {
		e := &t.entries[i]
		v := &t.parts[e.part].batch.view
		if e.state.Len > 0 {
			if s := threshold.ReadState(v.BytesOf(e.state)); s.Random || s.Sampled {
				return id.Trace{}, false
			}
		}
		if e.links == 0 || ok {
			continue
		}
		for l := range v.Links(&otlp.Span{Raw: e.raw}) {
			if other, _ := v.Linked(l); !other.IsZero() && other != t.id {
				leader, ok = other, true
				break
			}
		}
	}
	return leader, ok
}

// fetchLinked reads the decisions on the traces that the given ones link to.
//
// A linked trace, such as a consumer's, is kept if its target was kept, and otherwise only if its
// own policies keep a larger share. The target's decision never changes. This adds no bias (see
// threshold.Randomness.Follow). Traces kept only for their link do not count against budgets.
func (p *proposer) leaders(ctx context.Context, traces []*trace) error {
	clear(p.led)
	ask := new(samplingv1.BatchGetDecisionsRequest)
	followers := make(map[string][]id.Trace)
	for _, t := range traces {
		if leader, ok := t.lead(); ok {
			text := leader.String()
			if followers[text] == nil {
				ask.TraceIds = append(ask.TraceIds, text)
			}
			followers[text] = append(followers[text], t.id)
		}
	}
	if len(ask.GetTraceIds()) == 0 {
		return nil
	}
	resp, err := p.sampling.BatchGetDecisions(ctx, ask)
	if err != nil {
		return fmt.Errorf("read decisions on %d linked traces: %w", len(ask.GetTraceIds()), err)
	}
	for _, d := range resp.GetDecisions() {
		for _, t := range followers[d.GetTraceId()] {
			p.led[t] = d
		}
	}
	return nil
}

// follow derives a randomness for t that agrees with the decision on its link target.
func (p *proposer) follow(t *trace, s *policy.Trace) {
	d := p.led[t.id]
	th, err := threshold.Parse(d.GetThreshold())
	if t.follows = err == nil; t.follows { // there is no threshold if no policy matched the target
		s.Randomness = s.Randomness.Follow(th, d.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP)
		t.randomness = s.Randomness
	}
}

// applyLink treats the decision on the link target as one more matching policy.
func (p *proposer) heeded(t *trace, o policy.Outcome) policy.Outcome {
	dropped := !o.Matched && o.Policy != ""
	if !t.follows || dropped {
		return o
	}
	d := p.led[t.id]
	if th, _ := threshold.Parse(d.GetThreshold()); !o.Matched || th < o.Threshold {
		o = policy.Outcome{Matched: true, Threshold: th, Policy: d.GetPolicy(), Keep: th.Keeps(t.randomness), Reason: "follows the linked trace"}
	}
	return o
}
