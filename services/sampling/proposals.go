package sampling

import (
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

const (
	maxPolicyBytes = 64
	maxReasonBytes = 256
)

// parseProposals validates m and returns the proposals, which alias m, and their trace IDs.
func readProposals(m *samplingv1.Proposals) (*decide.Proposals, []id.Trace, error) {
	n := len(m.GetTraceIds()) / decide.TraceBytes
	var faults rpc.Violations
	want := func(ok bool, field, format string, args ...any) {
		if !ok {
			faults.Add("proposals."+field, fmt.Sprintf(format, args...))
		}
	}
	want(len(m.GetTraceIds())%decide.TraceBytes == 0 && n >= 1 && n <= maxTraces, "trace_ids", "must hold 1 to %d IDs of %d bytes, got %d bytes", maxTraces, decide.TraceBytes, len(m.GetTraceIds()))
	want(len(m.GetOutcomeIndexes()) == n, "outcome_indexes", "must have one element per trace, got %d for %d traces", len(m.GetOutcomeIndexes()), n)
	want(len(m.GetStartSeconds()) == n, "start_seconds", "must have one element per trace, got %d for %d traces", len(m.GetStartSeconds()), n)
	want(len(m.GetOutcomes()) <= decide.MaxOutcomes, "outcomes", "%d outcomes exceed the limit of %d", len(m.GetOutcomes()), decide.MaxOutcomes)
	want(m.GetEpoch() > 0, "epoch", "must be the epoch of the evaluated policy set, got 0")
	want(m.GetKind() >= 0 && m.GetKind() <= samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE, "kind", "must be 0 or 1, got %d", m.GetKind())
	if err := faults.Err(); err != nil {
		return nil, nil, err
	}
	p := &decide.Proposals{
		Kind: decide.Kind(m.GetKind()), Epoch: m.GetEpoch(), Outcomes: make([]decide.Outcome, len(m.GetOutcomes())),
		Traces: m.GetTraceIds(), OutcomeIndexes: m.GetOutcomeIndexes(), Starts: m.GetStartSeconds(),
	}
	for i, o := range m.GetOutcomes() {
		readOutcome(o, &p.Outcomes[i], func(ok bool, field, format string, args ...any) {
			want(ok, fmt.Sprintf("outcomes[%d].%s", i, field), format, args...)
		})
	}
	traces := make([]id.Trace, n)
	for i := range traces {
		copy(traces[i][:], p.Traces[i*decide.TraceBytes:])
		if traces[i] == (id.Trace{}) {
			want(false, "trace_ids", "trace ID %d must not be zero", i)
		}
		if at := p.OutcomeIndexes[i]; int(at) >= len(p.Outcomes) {
			want(false, fmt.Sprintf("outcome_indexes[%d]", i), "index %d is out of range for %d outcomes", at, len(p.Outcomes))
		}
	}
	return p, traces, faults.Err()
}

func readOutcome(m *samplingv1.Outcome, o *decide.Outcome, want func(ok bool, field, format string, args ...any)) {
	v := m.GetVerdict()
	want(v == samplingv1.Verdict_VERDICT_KEEP || v == samplingv1.Verdict_VERDICT_DROP, "verdict", "must be KEEP or DROP, got %v", v)
	want(len(m.GetPolicy()) <= maxPolicyBytes, "policy", "%d bytes exceed the limit of %d", len(m.GetPolicy()), maxPolicyBytes)
	want(len(m.GetReason()) <= maxReasonBytes, "reason", "%d bytes exceed the limit of %d", len(m.GetReason()), maxReasonBytes)
	whole := m.GetCompleteness()
	want(whole >= 0 && whole < decide.MaxCompleteness, "completeness", "%d is outside the range 0 to %d", whole, decide.MaxCompleteness-1)
	*o = decide.Outcome{Keep: v == samplingv1.Verdict_VERDICT_KEEP, Policy: m.GetPolicy(), Reason: m.GetReason(), Completeness: uint8(whole)}
	if text := m.GetThreshold(); text != "" {
		var err error
		o.Threshold, err = threshold.Parse(text)
		o.Matched = true
		want(err == nil, "threshold", "%v", err)
	}
}

// pickProposals returns the proposals at the given ascending indexes.
func pickProposals(p *decide.Proposals, places []int) *decide.Proposals {
	if len(places) == p.Len() {
		return p
	}
	part := &decide.Proposals{Kind: p.Kind, Epoch: p.Epoch, Outcomes: p.Outcomes, OutcomeIndexes: pick(p.OutcomeIndexes, places), Starts: pick(p.Starts, places)}
	part.Traces = make([]byte, 0, len(places)*decide.TraceBytes)
	for _, at := range places {
		part.Traces = append(part.Traces, p.Traces[at*decide.TraceBytes:(at+1)*decide.TraceBytes]...)
	}
	return part
}
