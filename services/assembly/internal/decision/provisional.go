package decision

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// reconcileBatch is the number of provisional decisions read at once.
const reconcileBatch = 4096

// decideProvisionally applies the last known policies. It returns nil until the outage has lasted
// for ProvisionalAfter. Late spans follow the stored decision.
func (dc *Decider) decideProvisionally(ctx context.Context, now time.Time, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	if now.Sub(dc.outageStart) < dc.cfg.ProvisionalAfter || !dc.hasPolicies() {
		return nil, nil
	}

	var all []DecidedTrace
	for _, b := range dc.splitByTenant(traces, now) {
		decided, err := dc.decideLocally(ctx, b.proposer, now, b.traces)
		if err != nil {
			return nil, err
		}

		all = append(all, decided...)
	}
	return all, nil
}

// hasPolicies reports whether the policies of any tenant have been loaded.
func (dc *Decider) hasPolicies() bool {
	for _, p := range dc.proposers {
		if p.set != nil {
			return true
		}
	}
	return false
}

// decideLocally decides the traces of one tenant. If its policies were never loaded, it keeps all
// traces, because waiting would block the other tenants.
func (dc *Decider) decideLocally(ctx context.Context, p *proposer, now time.Time, traces []*livetraces.Trace) ([]DecidedTrace, error) {
	if p.set == nil {
		keepAll := &samplingv1.Policy{Name: "policies-unavailable", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}}
		p.setPolicies(&samplingv1.PolicySet{Epoch: 1, Policies: []*samplingv1.Policy{keepAll}})
		p.outdated = true
	}

	keys := make([]model.TraceKey, len(traces))
	for i, t := range traces {
		keys[i] = t.Key()
	}

	stored, err := dc.cfg.Store.PrefetchCommitted(ctx, keys)
	if err != nil {
		return nil, err
	}
	p.evaluate(now, traces)
	decided := p.localResults(traces)
	for i := range decided {
		r := &decided[i]
		known, err := dc.Recall(ctx, stored, r.Trace.Key(), now)
		if err != nil {
			return nil, err
		}
		if known != nil {
			r.Proposed, r.Decision = r.Decision, known
			continue
		}

		r.Provisional = p.encodeProposal(i)
	}

	p.evaluated = nil
	return decided, nil
}

// encodeProposal encodes the proposal for trace i. A keep is proposed as an upgrade, so that it
// wins over another replica's drop.
func (p *proposer) encodeProposal(i int) []byte {
	q := &p.proposals
	one := &samplingv1.Proposals{
		Epoch: q.Epoch, Outcomes: q.Outcomes[q.OutcomeIndexes[i] : q.OutcomeIndexes[i]+1], OutcomeIndexes: []uint32{0},
		TraceIds: q.TraceIds[16*i : 16*(i+1)], StartSeconds: q.StartSeconds[i : i+1],
	}
	if one.Outcomes[0].GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		one.Kind = samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE
	}

	b, _ := proto.Marshal(one) // the strings come from a valid message
	return b
}

// reconcile submits all stored provisional decisions in batches.
func (dc *Decider) reconcile(ctx context.Context) error {
	for dc.unreconciled {
		waiting, err := dc.cfg.Store.Provisional(reconcileBatch)
		if err != nil {
			return err
		}

		dc.unreconciled = len(waiting) > 0
		byTenant := map[string][]tracestore.Provisional{}
		for _, w := range waiting {
			byTenant[w.Tenant] = append(byTenant[w.Tenant], w)
		}

		for owner, own := range byTenant {
			if err := dc.reconcileTenant(tenant.NewContext(ctx, owner), own); err != nil {
				return err
			}
		}
	}
	return nil
}

// reconcileTenant submits provisional decisions of the tenant of ctx.
func (dc *Decider) reconcileTenant(ctx context.Context, waiting []tracestore.Provisional) error {
	all, err := groupProposals(waiting)
	if err != nil {
		return err
	}

	for _, q := range all {
		if err := dc.submitProvisional(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// groupProposals combines decisions into one proposal per epoch and kind.
func groupProposals(waiting []tracestore.Provisional) (all []*samplingv1.Proposals, err error) {
	type groupKey struct {
		epoch uint64
		kind  samplingv1.ProposalKind
	}
	type outcome struct {
		groupKey
		verdict                   samplingv1.Verdict
		policy, reason, threshold string
		completeness              samplingv1.Completeness
	}
	proposals, outcomes := make(map[groupKey]*samplingv1.Proposals), make(map[outcome]uint32)

	for _, w := range waiting {
		one := new(samplingv1.Proposals)
		if err := proto.Unmarshal(w.Proposal, one); err != nil {
			return nil, fmt.Errorf("read provisional decision on trace %s: %w", w.Trace, err)
		}

		group := groupKey{one.GetEpoch(), one.GetKind()}
		q := proposals[group]
		if q == nil {
			q = &samplingv1.Proposals{Epoch: group.epoch, Kind: group.kind}
			proposals[group] = q
			all = append(all, q)
		}

		o := one.GetOutcomes()[0]
		key := outcome{group, o.GetVerdict(), o.GetPolicy(), o.GetReason(), o.GetThreshold(), o.GetCompleteness()}
		at, known := outcomes[key]
		if !known {
			at = uint32(len(q.Outcomes))
			outcomes[key], q.Outcomes = at, append(q.Outcomes, o)
		}

		q.OutcomeIndexes, q.StartSeconds = append(q.OutcomeIndexes, at), append(q.StartSeconds, one.GetStartSeconds()...)
		q.TraceIds = append(q.TraceIds, w.Trace[:]...)
	}
	return all, nil
}

// submitProvisional proposes decisions that were already applied. It reports conflicts and updates
// the thresholds of traces that another decision kept first.
func (dc *Decider) submitProvisional(ctx context.Context, q *samplingv1.Proposals) error {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	resp, err := dc.cfg.Sampling.Decide(call, &samplingv1.DecideRequest{Proposals: q})
	if err != nil {
		return fmt.Errorf("reconcile %d provisional decisions: %w", len(q.GetOutcomeIndexes()), err)
	}
	var kept []model.TraceKey
	var decisions []*samplingv1.Decision // parallel to kept
	for _, e := range resp.GetEarlier() {
		at := e.GetIndex()
		if int(at) >= len(q.GetOutcomeIndexes()) {
			return fmt.Errorf("reconcile provisional decisions: index %d out of range for %d proposals", at, len(q.GetOutcomeIndexes()))
		}

		r := control.DecisionInfo{Provisional: true, Final: ControlVerdict(e.GetDecision()), Proposed: control.Drop}
		if q.GetOutcomes()[q.GetOutcomeIndexes()[at]].GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
			r.Proposed = control.Keep
		}

		t := id.Trace(q.GetTraceIds()[16*at:])
		if cause, detail := r.Conflict(); cause != "" {
			dc.cfg.ReportFault(control.Fault{Tenant: tenant.FromContext(ctx), Cause: cause, Trace: t, Detail: detail}, dc.cfg.Now())
		}
		if r.Proposed == control.Keep && r.Final == control.Keep {
			kept, decisions = append(kept, model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t}), append(decisions, e.GetDecision())
		}
	}

	stored, err := dc.cfg.Store.PrefetchCommitted(ctx, kept)
	if err != nil {
		return err
	}
	var amended []tracestore.Fragment
	for i, t := range kept {
		f, err := amend(ctx, stored, t, decisions[i])
		if errors.Is(err, tracestore.ErrNotFound) { // deleted by retention
			continue
		}
		if err != nil {
			return err
		}

		amended = append(amended, f)
	}

	traces := make([]model.TraceKey, len(q.GetOutcomeIndexes()))
	for i := range traces {
		traces[i] = model.TraceKey{Tenant: tenant.FromContext(ctx), ID: id.Trace(q.GetTraceIds()[16*i:])}
	}
	return dc.cfg.Store.MarkReconciled(ctx, dc.cfg.Now(), traces, amended)
}

// amend rewrites a stored trace with the threshold of d, so that all replicas agree on it.
func amend(ctx context.Context, stored tracestore.Getter, t model.TraceKey, d *samplingv1.Decision) (tracestore.Fragment, error) {
	summary, view, err := tracestore.ReadView(ctx, stored, t)
	if err != nil {
		return tracestore.Fragment{}, err
	}
	if len(view.Entries) == 0 { // corrupt spans
		return tracestore.Fragment{}, tracestore.ErrNotFound
	}

	state := model.SamplingState(t.ID, view.Upstream(), d)
	state.Preserve = false // the stored threshold was provisional
	spans := model.Encode(new(otlp.Writer), view.Sources, view.Entries, state)
	summary.Proto.Policy, summary.Proto.AdjustedCount, summary.Proto.Provisional = d.GetPolicy(), d.GetAdjustedCount(), false
	return tracestore.Fragment{Trace: t.ID, Summary: summary, Spans: spans, ReplacesAll: true}, nil
}
