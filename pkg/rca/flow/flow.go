// Package flow finds symptoms in individual requests: where traces spend additional time, where
// their errors originate and where they first leave their usual code path.
//
// Every symptom is reduced to a sequence of trials, one per trace, that either show it or do not.
// State detects changed code paths by comparing the trials with profiles. Observe explains a given fault by
// comparing its trials with earlier ones. Both use Fisher's exact test, which is valid for a few requests.
// See docs/decisions/0065-request-flow-analysis.md.
//
// The functions are deterministic, do not modify the snapshot and are safe for concurrent use.
package flow

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Threshold is the significance from which an episode justifies an incident.
const Threshold = runSignificance

// A baseline with fewer than minBaselineTraces is extended to all earlier time: requests during another
// incident are a better reference than none. More than maxBaselineTraces add cost but almost no precision.
const minBaselineTraces, maxBaselineTraces = 30, 1500

// Observe compares the traces and logs of w.Fault with those of w.Baseline. The result includes
// symptoms that were measured and are absent, and may have several observations of one symptom.
func Observe(s *evidence.Snapshot, w symptom.Window) []symptom.Observation {
	isSelected := selectTraces(s, w)

	x := newIndex(s)
	x.with(filter(x.includeRejections(s.Traces), func(t evidence.Trace) bool { return isSelected(t.Start) }))

	return slices.Concat(
		x.observeDelays(w),
		x.observeErrorOrigins(w),
		x.observeCalls(w),
		x.observePaths(w),
		observeErrorLogs(s, w),
	)
}

// selectTraces returns a filter for the start times of the traces to compare.
func selectTraces(s *evidence.Snapshot, w symptom.Window) func(evidence.Time) bool {
	baseline := filter(s.Traces, func(t evidence.Trace) bool { return inBaseline(w, t.Start) })
	if len(baseline) < minBaselineTraces {
		return func(t evidence.Time) bool { return t <= w.Fault.End || inBaseline(w, t) }
	}

	oldest := baseline[max(0, len(baseline)-maxBaselineTraces)].Start
	return func(t evidence.Time) bool { return w.Fault.Contains(t) || t >= oldest && inBaseline(w, t) }
}

func inBaseline(w symptom.Window, t evidence.Time) bool {
	return !w.Fault.Contains(t) && w.InBaseline(t)
}
