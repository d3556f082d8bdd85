package assembly

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// SimulatedTrace is the result of SimulatePolicies for one trace.
type SimulatedTrace struct {
	ID id.Trace
	// Spans excludes invalid and duplicate spans.
	Spans int
	// Decision is shared between traces and has no trace ID.
	Decision *samplingv1.Decision
	// SampledUpstream is set if the trace carries a non-zero sampling threshold.
	SampledUpstream bool
	// EndSpread is the time between the first and the last span end. If it exceeds
	// Config.TraceIdleTimeout, a Service may decide the trace before it is complete.
	EndSpread time.Duration
}

// SimulatePolicies decides the traces in OTLP requests with the code that a Service uses, as if
// they arrived at their recorded pace from now on. Results are in order of first appearance.
func SimulatePolicies(set *samplingv1.PolicySet, requests [][]byte, now time.Time) ([]SimulatedTrace, error) {
	traces, err := livetraces.Collect(requests)
	if err != nil {
		return nil, err
	}

	decided := decision.Simulate(set, traces, now)
	results := make([]SimulatedTrace, len(traces))
	var view model.TraceView
	for i, t := range traces {
		t.Load(&view)
		results[i] = SimulatedTrace{
			ID: t.ID, Spans: len(t.Entries), Decision: decided[t.ID], SampledUpstream: view.Upstream().Threshold != 0,
			EndSpread: endSpread(t.Entries),
		}
	}
	return results, nil
}

// endSpread returns the time between the first and the last end of entries, which must not be empty.
func endSpread(entries []model.Entry) time.Duration {
	first, last := entries[0].End, entries[0].End
	for i := range entries {
		first = min(first, entries[i].End)
		last = max(last, entries[i].End)
	}
	return time.Duration(last - first)
}
