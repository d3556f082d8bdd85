package decision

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
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// maxReasonBytes is the longest reason that the sampling service accepts.
const maxReasonBytes = 256

const strandedReason = "an unavailable ingestion instance may hold more spans of the trace"

// proposer evaluates the policies of one tenant and proposes the outcomes to the sampling service.
type proposer struct {
	sampling SamplingClient
	tenant   string
	lastUsed time.Time
	epoch    uint64 // 0 until the policies are loaded
	// outdated is set when the sampling service reports another epoch.
	outdated bool
	// upgrades is set if a late error span turns a drop into a keep.
	upgrades bool
	set      *policy.Set
	memory   policy.State
	shadow   *shadowSet // nil without a shadow policy set
	report   trafficReport
	// keepOpenedBefore is Config.KeepOpenedBefore.
	keepOpenedBefore func() int64
	// linked maps each trace being evaluated to the decision on its link target.
	linked map[id.Trace]*samplingv1.Decision

	span         otlp.Span       // reused by policySpans.At
	view         model.TraceView // reused by policySpans.CriticalPath
	traces       []policy.Trace
	spans        []policySpans
	outcomes     []policy.Outcome
	outcomeIndex map[evaluation]uint32
	last         evaluation // caches the last lookup: most traces are dropped for the same reason
	lastIndex    uint32
	proposals    samplingv1.Proposals
	decisions    []*samplingv1.Decision
	// evaluated is the current batch. A retry reuses its outcomes, so that traces count only once.
	evaluated []*livetraces.Trace
}

func newProposer(sampling SamplingClient, owner string, now time.Time) *proposer {
	return &proposer{
		sampling: sampling, tenant: owner, lastUsed: now,
		outcomeIndex: make(map[evaluation]uint32),
		linked:       make(map[id.Trace]*samplingv1.Decision),
		report:       trafficReport{started: now, since: now, roots: make(map[string]*samplingv1.RootTraffic)},
	}
}

// evaluation is the result of evaluating one trace.
type evaluation struct {
	policy.Outcome
	completeness samplingv1.Completeness
}

// policySpans adapts a live trace to policy.Spans without building a tree.
type policySpans struct {
	*livetraces.Trace
	owner *proposer
	root  int
}

// Len implements policy.Spans.
func (ps *policySpans) Len() int { return len(ps.Entries) }

// At implements policy.Spans.
func (ps *policySpans) At(i int) (*otlp.Traces, *otlp.Span) {
	e, s := &ps.Entries[i], &ps.owner.span
	s.Trace, s.ID, s.Parent, s.Start, s.End = ps.ID, e.ID, e.Parent, e.Start, e.End
	s.Name, s.TraceState, s.Raw, s.Keys, s.Flags = e.Name, e.State, e.Raw, e.Keys, uint32(e.Flags)
	s.Resource, s.Scope, s.Kind, s.Status = e.Resource, e.Scope, e.Kind, e.Status
	return &ps.Parts[e.Part].Batch.View, s
}

// Service implements policy.Spans.
func (ps *policySpans) Service(i int) string {
	e := &ps.Entries[i]
	return ps.Parts[e.Part].Batch.Resources[e.Resource].Service.Name
}

// ServiceID implements policy.Spans.
func (ps *policySpans) ServiceID(i int) string {
	e := &ps.Entries[i]
	return ps.Parts[e.Part].Batch.Resources[e.Resource].ServiceID
}

// Root implements policy.Spans.
func (ps *policySpans) Root() int { return ps.root }

// rootOf returns the index of the earliest span without a parent, or -1.
func rootOf(t *livetraces.Trace) int {
	root := -1
	for i := range t.Entries {
		if e := &t.Entries[i]; e.Parent.IsZero() && (root < 0 || e.Start < t.Entries[root].Start) {
			root = i
		}
	}
	return root
}

// CriticalPath implements policy.Spans.
func (ps *policySpans) CriticalPath() time.Duration {
	ps.Load(&ps.owner.view)
	return ps.owner.view.CriticalPathTime(ps.ID)
}

// propose evaluates traces and submits the outcomes. An earlier decision overrides a proposal.
func (p *proposer) propose(ctx context.Context, now time.Time, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	if p.epoch == 0 || p.outdated {
		p.evaluated = nil
		if err := p.loadPolicies(ctx); err != nil {
			return nil, err
		}
	}
	if err := p.fetchLinked(ctx, traces); err != nil {
		return nil, err
	}
	p.evaluate(now, traces)
	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: &p.proposals})
	if err != nil {
		return nil, err
	}

	decided := p.localResults(traces)
	if err := applyEarlier(decided, resp.GetEarlier()); err != nil {
		return nil, err
	}
	p.raiseThresholds(decided)
	if err := p.upgrade(ctx, decided); err != nil {
		return nil, err
	}

	p.outdated = resp.GetEpoch() != p.epoch
	return decided, nil
}

// localResults pairs each trace with its proposed decision.
func (p *proposer) localResults(traces []*livetraces.Trace) []DecidedTrace {
	all := make([]DecidedTrace, len(traces))
	for i, t := range traces {
		all[i] = DecidedTrace{Trace: t, Decision: p.decisions[p.proposals.OutcomeIndexes[i]]}
	}
	return all
}

// applyEarlier replaces proposals with the earlier decisions that override them.
func applyEarlier(decided []DecidedTrace, earlier []*samplingv1.EarlierDecision) error {
	for _, e := range earlier {
		if int(e.GetIndex()) >= len(decided) || e.GetDecision().GetVerdict() == samplingv1.Verdict_VERDICT_UNSPECIFIED {
			return fmt.Errorf("invalid earlier decision: index %d, verdict %v, %d traces proposed", e.GetIndex(), e.GetDecision().GetVerdict(), len(decided))
		}

		r := &decided[e.GetIndex()]
		r.Proposed, r.Decision = r.Decision, e.GetDecision()
	}
	return nil
}

// raiseThresholds raises earlier decisions to the upstream sampling threshold, which the deciding
// replica may not have seen.
func (p *proposer) raiseThresholds(decided []DecidedTrace) {
	for i := range decided {
		r, upstream := &decided[i], p.traces[i].Incoming
		if r.Proposed == nil || upstream == 0 || r.Decision.GetVerdict() != samplingv1.Verdict_VERDICT_KEEP {
			continue
		}
		if current, err := threshold.Parse(r.Decision.GetThreshold()); err == nil && current < upstream {
			r.Decision = proto.CloneOf(r.Decision)
			r.Decision.Threshold, r.Decision.AdjustedCount = upstream.String(), upstream.AdjustedCount()
		}
	}
}

// upgrade proposes to keep dropped traces that received a late error span.
func (p *proposer) upgrade(ctx context.Context, decided []DecidedTrace) error {
	if !p.upgrades {
		return nil
	}
	var late []int
	upgrades := &samplingv1.Proposals{Epoch: p.proposals.Epoch, Outcomes: p.proposals.Outcomes, Kind: samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE}
	for i, r := range decided {
		if r.Trace.Failed && r.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_DROP && r.Proposed.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
			late = append(late, i)
			upgrades.TraceIds = append(upgrades.TraceIds, r.Trace.ID[:]...)
			upgrades.OutcomeIndexes = append(upgrades.OutcomeIndexes, p.proposals.OutcomeIndexes[i])
			upgrades.StartSeconds = append(upgrades.StartSeconds, p.proposals.StartSeconds[i])
		}
	}
	if len(late) == 0 {
		return nil
	}

	resp, err := p.sampling.Decide(ctx, &samplingv1.DecideRequest{Proposals: upgrades})
	if err != nil {
		return err
	}

	upgraded := make([]DecidedTrace, len(late))
	for i, at := range late {
		keep := proto.CloneOf(decided[at].Proposed)
		keep.Upgraded = true
		upgraded[i] = DecidedTrace{Trace: decided[at].Trace, Decision: keep}
	}
	if err := applyEarlier(upgraded, resp.GetEarlier()); err != nil {
		return err
	}

	for i, at := range late {
		decided[at].Decision = upgraded[i].Decision
	}
	return nil
}

// evaluate runs the policies and fills p.proposals.
func (p *proposer) evaluate(now time.Time, traces []*livetraces.Trace) {
	if slices.Equal(p.evaluated, traces) && p.proposals.Epoch == p.epoch {
		return
	}

	p.evaluated = append(p.evaluated[:0], traces...)
	p.traces, p.spans = p.traces[:0], p.spans[:0]
	for _, t := range traces {
		p.spans = append(p.spans, policySpans{t, p, rootOf(t)})
	}

	q := &p.proposals
	q.Epoch, q.Outcomes = p.epoch, q.Outcomes[:0]
	q.TraceIds, q.OutcomeIndexes, q.StartSeconds = q.TraceIds[:0], q.OutcomeIndexes[:0], q.StartSeconds[:0]

	for i, t := range traces {
		p.traces = append(p.traces, policy.Summarize(t.ID, &p.spans[i]))
		if t.Linked {
			p.follow(t, &p.traces[i])
		}
	}

	p.outcomes = p.set.Evaluate(&p.memory, now, p.traces)
	clear(p.outcomeIndex)
	p.decisions = p.decisions[:0]
	var keepBefore int64
	if p.keepOpenedBefore != nil {
		keepBefore = p.keepOpenedBefore()
	}

	for i, t := range traces {
		q.TraceIds = append(q.TraceIds, t.ID[:]...)
		o := p.outcomes[i]
		if t.Follows {
			o = p.applyLink(t, o)
		}
		if dropPolicy := !o.Matched && o.Policy != ""; t.Opened < keepBefore && !dropPolicy {
			o = policy.Outcome{Keep: true, Matched: true, Threshold: p.traces[i].Incoming, Reason: strandedReason}
		}
		if t.EarlyReason != "" {
			o.Reason = strings.ToValidUTF8(o.Reason[:min(len(o.Reason), maxReasonBytes-len(t.EarlyReason))], "") + t.EarlyReason
		}

		q.OutcomeIndexes = append(q.OutcomeIndexes, p.intern(evaluation{o, t.Completeness()}))
		q.StartSeconds = append(q.StartSeconds, t.StartSeconds())
	}
	p.report.observe(p)
	p.shadow.observe(now, p, traces)
}

// intern returns the index of an evaluation among the proposed outcomes, adding it if necessary.
func (p *proposer) intern(o evaluation) uint32 {
	if len(p.decisions) > 0 && o == p.last {
		return p.lastIndex
	}

	at, known := p.outcomeIndex[o]
	if p.last, p.lastIndex = o, at; known {
		return at
	}

	at = uint32(len(p.decisions))
	p.outcomeIndex[o], p.lastIndex = at, at
	d := &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP, Policy: o.Policy, Reason: o.Reason, Epoch: p.epoch, Completeness: o.completeness}
	if o.Matched {
		d.Threshold = o.Threshold.String()
	}
	if o.Keep {
		d.Verdict, d.AdjustedCount = samplingv1.Verdict_VERDICT_KEEP, o.Threshold.AdjustedCount()
	}

	p.decisions = append(p.decisions, d)
	p.proposals.Outcomes = append(p.proposals.Outcomes, &samplingv1.Outcome{
		Verdict: d.Verdict, Policy: d.Policy, Reason: d.Reason, Threshold: d.Threshold, Completeness: d.Completeness,
	})
	return at
}

// loadPolicies fetches and compiles the active policy set.
func (p *proposer) loadPolicies(ctx context.Context) error {
	resp, err := p.sampling.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return fmt.Errorf("read policies: %w", err)
	}
	p.setPolicies(resp.GetPolicySet())
	return nil
}

func (p *proposer) setPolicies(m *samplingv1.PolicySet) {
	p.set, _ = policy.Compile(m) // unknown rules match nothing
	p.epoch, p.upgrades = m.GetEpoch(), m.GetUpgradeLateErrors()
	p.shadow = p.shadow.update(m.GetShadow())
}
