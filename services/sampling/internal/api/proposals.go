package api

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
func parseProposals(m *samplingv1.Proposals) (*decide.Proposals, []id.Trace, error) {
	n := len(m.GetTraceIds()) / decide.TraceBytes
	var violations rpc.Violations
	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			violations.Add("proposals."+field, fmt.Sprintf(format, args...))
		}
	}
	check(len(m.GetTraceIds())%decide.TraceBytes == 0 && n >= 1 && n <= MaxTraces, "trace_ids", "must hold 1 to %d IDs of %d bytes, got %d bytes", MaxTraces, decide.TraceBytes, len(m.GetTraceIds()))
	check(len(m.GetOutcomeIndexes()) == n, "outcome_indexes", "must have one element per trace, got %d for %d traces", len(m.GetOutcomeIndexes()), n)
	check(len(m.GetStartSeconds()) == n, "start_seconds", "must have one element per trace, got %d for %d traces", len(m.GetStartSeconds()), n)
	check(len(m.GetOutcomes()) <= decide.MaxOutcomes, "outcomes", "%d outcomes exceed the limit of %d", len(m.GetOutcomes()), decide.MaxOutcomes)
	check(m.GetEpoch() > 0, "epoch", "must be the epoch of the evaluated policy set, got 0")
	check(m.GetKind() >= 0 && m.GetKind() <= samplingv1.ProposalKind_PROPOSAL_KIND_UPGRADE, "kind", "must be 0 or 1, got %d", m.GetKind())
	if err := violations.Err(); err != nil {
		return nil, nil, err
	}

	p := &decide.Proposals{
		Kind: decide.Kind(m.GetKind()), Epoch: m.GetEpoch(), Outcomes: make([]decide.Outcome, len(m.GetOutcomes())),
		Traces: m.GetTraceIds(), OutcomeIndexes: m.GetOutcomeIndexes(), Starts: m.GetStartSeconds(),
	}
	for i, o := range m.GetOutcomes() {
		parseOutcome(o, &p.Outcomes[i], func(ok bool, field, format string, args ...any) {
			check(ok, fmt.Sprintf("outcomes[%d].%s", i, field), format, args...)
		})
	}

	traces := make([]id.Trace, n)
	for i := range traces {
		copy(traces[i][:], p.Traces[i*decide.TraceBytes:])
		if traces[i] == (id.Trace{}) {
			check(false, "trace_ids", "trace ID %d must not be zero", i)
		}
		if idx := p.OutcomeIndexes[i]; int(idx) >= len(p.Outcomes) {
			check(false, fmt.Sprintf("outcome_indexes[%d]", i), "index %d is out of range for %d outcomes", idx, len(p.Outcomes))
		}
	}
	return p, traces, violations.Err()
}

func parseOutcome(m *samplingv1.Outcome, o *decide.Outcome, check func(ok bool, field, format string, args ...any)) {
	v := m.GetVerdict()
	check(v == samplingv1.Verdict_VERDICT_KEEP || v == samplingv1.Verdict_VERDICT_DROP, "verdict", "must be KEEP or DROP, got %v", v)
	check(len(m.GetPolicy()) <= maxPolicyBytes, "policy", "%d bytes exceed the limit of %d", len(m.GetPolicy()), maxPolicyBytes)
	check(len(m.GetReason()) <= maxReasonBytes, "reason", "%d bytes exceed the limit of %d", len(m.GetReason()), maxReasonBytes)
	completeness := m.GetCompleteness()
	check(completeness >= 0 && completeness < decide.MaxCompleteness, "completeness", "%d is outside the range 0 to %d", completeness, decide.MaxCompleteness-1)
	*o = decide.Outcome{Keep: v == samplingv1.Verdict_VERDICT_KEEP, Policy: m.GetPolicy(), Reason: m.GetReason(), Completeness: uint8(completeness)}
	if text := m.GetThreshold(); text != "" {
		var err error
		o.Threshold, err = threshold.Parse(text)
		o.Matched = true
		check(err == nil, "threshold", "%v", err)
	}
}

// pickProposals returns the proposals at the given ascending indexes.
func pickProposals(p *decide.Proposals, indexes []int) *decide.Proposals {
	if len(indexes) == p.Len() {
		return p
	}

	part := &decide.Proposals{Tenant: p.Tenant, Kind: p.Kind, Epoch: p.Epoch, Outcomes: p.Outcomes, OutcomeIndexes: pick(p.OutcomeIndexes, indexes), Starts: pick(p.Starts, indexes)}
	part.Traces = make([]byte, 0, len(indexes)*decide.TraceBytes)
	for _, idx := range indexes {
		part.Traces = append(part.Traces, p.Traces[idx*decide.TraceBytes:(idx+1)*decide.TraceBytes]...)
	}
	return part
}

// pick returns the elements of list at the given ascending indexes.
func pick[T any](list []T, indexes []int) []T {
	if len(indexes) == len(list) {
		return list
	}

	picked := make([]T, len(indexes))
	for i, idx := range indexes {
		picked[i] = list[idx]
	}
	return picked
}
