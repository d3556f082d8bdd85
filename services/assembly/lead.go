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

// A trace that is linked to another one, as that of a consumer is to the producer's, follows it: if the first was kept, so is the
// second, and a share of the rest only as far as its own policies keep more. Who goes from one to the other finds both or
// neither. What was decided about the first is not changed by the second, as its spans are gone by then.
//
// It costs no bias: threshold.Randomness.Follow says why. Budgets do not count what is kept for that reason alone.

// lead gives the trace that t follows: that of the first link to another one. A trace that was sampled before, or has a randomness of
// its own, follows nobody.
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

// leaders asks what was decided about the traces that others follow.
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

// follow gives a trace the randomness by which it agrees with the one that it follows.
func (p *proposer) follow(t *trace, s *policy.Trace) {
	d := p.led[t.id]
	th, err := threshold.Parse(d.GetThreshold())
	if t.follows = err == nil; t.follows { // else no policy matched that one
		s.Randomness = s.Randomness.Follow(th, d.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP)
		t.randomness = s.Randomness
	}
}

// heeded is an outcome once what was decided about the trace that t follows is taken for one more policy that matches.
func (p *proposer) heeded(t *trace, o policy.Outcome) policy.Outcome {
	dropped := !o.Matched && o.Policy != ""
	if !t.follows || dropped {
		return o
	}
	d := p.led[t.id]
	if th, _ := threshold.Parse(d.GetThreshold()); !o.Matched || th < o.Threshold {
		o = policy.Outcome{Matched: true, Threshold: th, Policy: d.GetPolicy(), Keep: th.Keeps(t.randomness), Reason: "as the trace that it is linked to"}
	}
	return o
}
