package assembly

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// maxReasonBytes is the longest reason that the sampling service accepts.
const longestReason = 256

// proposer evaluates the policies of one epoch and proposes the outcomes to the sampling service.
type proposer struct {
	sampling decider
	epoch    uint64 // 0 until the policies are loaded
	// outdated is set when the sampling service reports another epoch.
	outdated bool
	// upgrades is set if a late error span turns a drop into a keep.
	upgrades bool
	set      *policy.Set
	memory   policy.Memory
	trial    *trial // nil without a shadow policy set
	report   report
	// linked maps each trace being evaluated to the decision on its link target.
	led map[id.Trace]*samplingv1.Decision

	span      otlp.Span // reused by policySpans.At
	work      picture   // reused by policySpans.CriticalPath
	traces    []policy.Trace
	spans     []closed
	outcomes  []policy.Outcome
	decisions map[finding]uint32
	latest    finding // caches the last lookup: most traces are dropped for the same reason
	latestAt  uint32
	proposals samplingv1.Proposals
	stand     []*samplingv1.Decision
	// evaluated is the current batch. A retry reuses its outcomes, so that traces count only once.
	judged []*trace
}

// evaluation is the result of evaluating one trace.
type finding struct {
	policy.Outcome
	completeness samplingv1.Completeness
}

// policySpans adapts a live trace to policy.Spans without building a tree.
type closed struct {
	*trace
	owner *proposer
	root  int
}

// Len implements policy.Spans.
func (c *closed) Len() int { return len(c.entries) }

// At implements policy.Spans.
func (c *closed) At(i int) (*otlp.Traces, *otlp.Span) {
	e, s := &c.entries[i], &c.owner.span
	s.Trace, s.ID, s.Parent, s.Start, s.End = c.id, e.id, e.parent, e.start, e.end
	s.Name, s.State, s.Raw, s.Keys, s.Flags = e.name, e.state, e.raw, e.keys, uint32(e.flags)
	s.Resource, s.Scope, s.Kind, s.Status = e.resource, e.scope, e.kind, e.status
	return &c.parts[e.part].batch.view, s
}

// Service implements policy.Spans.
func (c *closed) Service(i int) string {
	e := &c.entries[i]
	return c.parts[e.part].batch.services[e.resource]
}

// Root implements policy.Spans.
func (c *closed) Root() int { return c.root }

// rootOf returns the index of the earliest span without a parent, or -1.
func rootOf(t *trace) int {
	root := -1
	for i := range t.entries {
		if e := &t.entries[i]; e.parent.IsZero() && (root < 0 || e.start < t.entries[root].start) {
			root = i
		}
	}
	return root
}

// CriticalPath implements policy.Spans.
func (c *closed) CriticalPath() time.Duration {
	c.load(&c.owner.work)
	return c.owner.work.worked(c.id)
}

// propose evaluates traces and submits the outcomes. An earlier decision overrides a proposal.
func (p *proposer) propose(ctx context.Context, now time.Time, traces []*trace) ([]ruling, error) {
	if p.epoch == 0 || p.outdated {
		p.judged = nil
		if err := p.read(ctx); err != nil {
			return nil, err
		}
	}
	if err := p.leaders(ctx, traces); err != nil {
		return nil, err
	}
	p.judge(now, traces)
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: &p.proposals})
	if err != nil {
		return nil, err
	}
	rulings := p.rulings(traces)
	if err := replace(rulings, resp.GetEarlier()); err != nil {
		return nil, err
	}
	p.raise(rulings)
	if err := p.upgrade(ctx, rulings); err != nil {
		return nil, err
	}
	p.judged = nil
	p.outdated = resp.GetEpoch() != p.epoch
	return rulings, nil
}

// localResults pairs each trace with its proposed decision.
func (p *proposer) rulings(traces []*trace) []ruling {
	all := make([]ruling, len(traces))
	for i, t := range traces {
		all[i] = ruling{trace: t, decision: p.stand[p.proposals.OutcomeIndexes[i]]}
	}
	return all
}

// applyEarlier replaces proposals with the earlier decisions that override them.
func replace(rulings []ruling, earlier []*samplingv1.EarlierDecision) error {
	for _, e := range earlier {
		if int(e.GetIndex()) >= len(rulings) || e.GetDecision().GetVerdict() == samplingv1.Verdict_VERDICT_UNSPECIFIED {
			return fmt.Errorf("invalid earlier decision: index %d, verdict %v, %d traces proposed", e.GetIndex(), e.GetDecision().GetVerdict(), len(rulings))
		}
		r := &rulings[e.GetIndex()]
		r.proposed, r.decision = r.decision, e.GetDecision()
	}
	return nil
}

// raiseThresholds raises earlier decisions to the upstream sampling threshold, which the deciding
// replica may not have seen.
func (p *proposer) raise(rulings []ruling) {
	for i := range rulings {
		r, least := &rulings[i], p.traces[i].Incoming
		if r.proposed == nil || least == 0 || r.decision.GetVerdict() != samplingv1.Verdict_VERDICT_KEEP {
			continue
		}
		if stands, err := threshold.Parse(r.decision.GetThreshold()); err == nil && stands < least {
			r.decision = proto.CloneOf(r.decision)
			r.decision.Threshold, r.decision.AdjustedCount = least.String(), least.AdjustedCount()
		}
	}
}

// upgrade proposes to keep dropped traces that received a late error span.
func (p *proposer) upgrade(ctx context.Context, rulings []ruling) error {
	if !p.upgrades {
		return nil
	}
	var late []int
	up := &samplingv1.Proposals{Epoch: p.proposals.Epoch, Outcomes: p.proposals.Outcomes, Kind: samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE}
	for i, r := range rulings {
		if r.trace.failed && r.decision.GetVerdict() == samplingv1.Verdict_VERDICT_DROP && r.proposed.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
			late = append(late, i)
			up.TraceIds = append(up.TraceIds, r.trace.id[:]...)
			up.OutcomeIndexes = append(up.OutcomeIndexes, p.proposals.OutcomeIndexes[i])
			up.StartSeconds = append(up.StartSeconds, p.proposals.StartSeconds[i])
		}
	}
	if len(late) == 0 {
		return nil
	}
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: up})
	if err != nil {
		return err
	}
	upgraded := make([]ruling, len(late))
	for i, at := range late {
		keep := proto.CloneOf(rulings[at].proposed)
		keep.Upgraded = true
		upgraded[i] = ruling{trace: rulings[at].trace, decision: keep}
	}
	if err := replace(upgraded, resp.GetEarlier()); err != nil {
		return err
	}
	for i, at := range late {
		rulings[at].decision = upgraded[i].decision
	}
	return nil
}

// evaluate runs the policies and fills p.proposals.
func (p *proposer) judge(now time.Time, traces []*trace) {
	if slices.Equal(p.judged, traces) && p.proposals.Epoch == p.epoch {
		return
	}
	p.judged = append(p.judged[:0], traces...)
	p.traces, p.spans = p.traces[:0], p.spans[:0]
	for _, t := range traces {
		p.spans = append(p.spans, closed{t, p, rootOf(t)})
	}
	q := &p.proposals
	q.Epoch, q.Outcomes = p.epoch, q.Outcomes[:0]
	q.TraceIds, q.OutcomeIndexes, q.StartSeconds = q.TraceIds[:0], q.OutcomeIndexes[:0], q.StartSeconds[:0]
	for i, t := range traces {
		p.traces = append(p.traces, policy.Summarise(t.id, &p.spans[i]))
		if t.linked {
			p.follow(t, &p.traces[i])
		}
	}
	p.outcomes = p.set.Judge(&p.memory, now, p.traces)
	clear(p.decisions)
	p.stand = p.stand[:0]
	for i, t := range traces {
		q.TraceIds = append(q.TraceIds, t.id[:]...)
		o := p.outcomes[i]
		if t.follows {
			o = p.heeded(t, o)
		}
		if t.early != "" {
			o.Reason = strings.ToValidUTF8(o.Reason[:min(len(o.Reason), longestReason-len(t.early))], "") + t.early
		}
		q.OutcomeIndexes = append(q.OutcomeIndexes, p.place(finding{o, t.completeness()}))
		q.StartSeconds = append(q.StartSeconds, t.startSeconds())
	}
	p.report.see(p)
	p.trial.see(now, p, traces)
}

// intern returns the index of an evaluation among the proposed outcomes, adding it if necessary.
func (p *proposer) place(o finding) uint32 {
	if len(p.stand) > 0 && o == p.latest {
		return p.latestAt
	}
	at, known := p.decisions[o]
	if p.latest, p.latestAt = o, at; known {
		return at
	}
	at = uint32(len(p.stand))
	p.decisions[o], p.latestAt = at, at
	d := &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP, Policy: o.Policy, Reason: o.Reason, Epoch: p.epoch, Completeness: o.completeness}
	if o.Matched {
		d.Threshold = o.Threshold.String()
	}
	if o.Keep {
		d.Verdict, d.AdjustedCount = samplingv1.Verdict_VERDICT_KEEP, o.Threshold.AdjustedCount()
	}
	p.stand = append(p.stand, d)
	p.proposals.Outcomes = append(p.proposals.Outcomes, &samplingv1.Outcome{
		Verdict: d.Verdict, Policy: d.Policy, Reason: d.Reason, Threshold: d.Threshold, Completeness: d.Completeness,
	})
	return at
}

// loadPolicies fetches and compiles the active policy set.
func (p *proposer) read(ctx context.Context) error {
	resp, err := p.sampling.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return fmt.Errorf("read policies: %w", err)
	}
	m := resp.GetPolicySet()
	p.set, _ = policy.Compile(m) // unknown rules match nothing
	p.epoch, p.upgrades = m.GetEpoch(), m.GetUpgradeLateErrors()
	p.trial = p.trial.next(m.GetTrial())
	return nil
}
