// Package flow finds symptoms in individual requests: where traces spend additional time, where
// their errors originate and where they first leave their usual code path.
//
// Every symptom is reduced to a sequence of trials, one per trace, that either show it or do not.
// Two parts of a sequence are compared with Fisher's exact test, which is valid for a few requests.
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

// Observe compares the traces and logs of w.Fault with those of w.Baseline. The result includes
// symptoms that were measured and are absent, and may have several observations of one symptom.
func Observe(s *evidence.Snapshot, w symptom.Window) []symptom.Observation {
	w = withTraceBaseline(s, w)
	oldest := baselineStart(s, w)
	x := newIndex(s, func(t evidence.Time) bool { return w.Fault.Contains(t) || t >= oldest && inBaseline(w, t) })
	return slices.Concat(
		x.observeDelays(w),
		x.observeErrorOrigins(w),
		x.observeCalls(w),
		x.observePaths(w),
		observeErrorLogs(s, w),
	)
}

// Episodes returns the periods in which requests changed their code path, lost their trace context,
// failed with a new error or were much slower. It needs only a few earlier requests as a baseline.
func Episodes(s *evidence.Snapshot) []symptom.Episode {
	x := newIndex(s, func(evidence.Time) bool { return true })
	return slices.Concat(x.delayEpisodes(), x.errorEpisodes(), x.lostContextEpisodes(), x.pathEpisodes())
}

// withTraceBaseline extends a baseline that has almost no traces to all earlier time. Requests during
// another incident are a better reference than none.
func withTraceBaseline(s *evidence.Snapshot, w symptom.Window) symptom.Window {
	const minTraces = 30
	count := 0
	for i := range s.Traces {
		if inBaseline(w, s.Traces[i].Start) {
			count++
		}
	}
	if count < minTraces && len(s.Traces) > 0 {
		w.Baseline = append(slices.Clone(w.Baseline), evidence.Range{Start: s.Traces[0].Start - 1, End: w.Fault.Start})
	}
	return w
}

// baselineStart limits the baseline to its latest traces. More add cost but almost no precision.
func baselineStart(s *evidence.Snapshot, w symptom.Window) evidence.Time {
	const maxTraces = 1500
	count := 0
	for _, t := range slices.Backward(s.Traces) {
		if inBaseline(w, t.Start) {
			if count++; count == maxTraces {
				return t.Start
			}
		}
	}
	return 0
}

func inBaseline(w symptom.Window, t evidence.Time) bool {
	return !w.Fault.Contains(t) && slices.ContainsFunc(w.Baseline, func(r evidence.Range) bool { return r.Contains(t) })
}
