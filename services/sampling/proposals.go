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

// readProposals checks proposals and gives them as the log takes them, and their traces. They share the memory of m.
func readProposals(m *samplingv1.Proposals) (*decide.Proposals, []id.Trace, error) {
	n := len(m.GetTraceIds()) / decide.TraceBytes
	var faults rpc.Violations
	want := func(ok bool, field, format string, args ...any) {
		if !ok {
			faults.Add("proposals."+field, fmt.Sprintf(format, args...))
		}
	}
	want(len(m.GetTraceIds())%decide.TraceBytes == 0 && n >= 1 && n <= maxTraces, "trace_ids", "%d bytes, want 1 to %d times %d", len(m.GetTraceIds()), maxTraces, decide.TraceBytes)
	want(len(m.GetOutcomeIndexes()) == n, "outcome_indexes", "%d, want %d, one a trace", len(m.GetOutcomeIndexes()), n)
	want(len(m.GetStartSeconds()) == n, "start_seconds", "%d, want %d, one a trace", len(m.GetStartSeconds()), n)
	want(len(m.GetOutcomes()) <= decide.MaxOutcomes, "outcomes", "%d, want at most %d", len(m.GetOutcomes()), decide.MaxOutcomes)
	want(m.GetEpoch() > 0, "epoch", "0, want that of the policies they were judged by")
	want(m.GetKind() >= 0 && m.GetKind() <= samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE, "kind", "%d, want 0 or 1", m.GetKind())
	if err := faults.Err(); err != nil {
		return nil, nil, err
	}
	p := &decide.Proposals{
		Kind: decide.Kind(m.GetKind()), Epoch: m.GetEpoch(), Outcomes: make([]decide.Outcome, len(m.GetOutcomes())),
		Traces: m.GetTraceIds(), Of: m.GetOutcomeIndexes(), Starts: m.GetStartSeconds(),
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
			want(false, "trace_ids", "trace %d is all zero", i)
		}
		if at := p.Of[i]; int(at) >= len(p.Outcomes) {
			want(false, fmt.Sprintf("outcome_indexes[%d]", i), "%d, want one of %d outcomes", at, len(p.Outcomes))
		}
	}
	return p, traces, faults.Err()
}

func readOutcome(m *samplingv1.Outcome, o *decide.Outcome, want func(ok bool, field, format string, args ...any)) {
	v := m.GetVerdict()
	want(v == samplingv1.Verdict_VERDICT_KEEP || v == samplingv1.Verdict_VERDICT_DROP, "verdict", "%v, want KEEP or DROP", v)
	want(len(m.GetPolicy()) <= maxPolicyBytes, "policy", "%d bytes, want at most %d", len(m.GetPolicy()), maxPolicyBytes)
	want(len(m.GetReason()) <= maxReasonBytes, "reason", "%d bytes, want at most %d", len(m.GetReason()), maxReasonBytes)
	whole := m.GetCompleteness()
	want(whole >= 0 && whole < decide.MaxCompleteness, "completeness", "%d, want 0 to %d", whole, decide.MaxCompleteness-1)
	*o = decide.Outcome{Keep: v == samplingv1.Verdict_VERDICT_KEEP, Policy: m.GetPolicy(), Reason: m.GetReason(), Completeness: uint8(whole)}
	if text := m.GetThreshold(); text != "" {
		var err error
		o.Threshold, err = threshold.Parse(text)
		o.Weighed = true
		want(err == nil, "threshold", "%v", err)
	}
}

// pickProposals gives a part of p.
func pickProposals(p *decide.Proposals, places []int) *decide.Proposals {
	if len(places) == p.Len() {
		return p
	}
	part := &decide.Proposals{Kind: p.Kind, Epoch: p.Epoch, Outcomes: p.Outcomes, Of: pick(p.Of, places), Starts: pick(p.Starts, places)}
	part.Traces = make([]byte, 0, len(places)*decide.TraceBytes)
	for _, at := range places {
		part.Traces = append(part.Traces, p.Traces[at*decide.TraceBytes:(at+1)*decide.TraceBytes]...)
	}
	return part
}
