package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
)

// isLostTelemetry reports whether all harm of f is inferred from the absence of spans that were lost.
func isLostTelemetry(s *evidence.Snapshot, prepared []series.Prepared, f *owner.Fault) bool {
	for _, share := range f.Shares {
		isAbsence := share.Kind == harm.Unfinished || share.Kind == harm.Missing
		if !isAbsence {
			return false
		}

		r := share.Window.Fault
		if !silence.DropsSpans(s, share.Owner, r) && !silence.IsLost(s, prepared, share.Owner, r) {
			return false
		}
	}
	return true
}

// lostTelemetry returns a run for each set of silences that began together and that none of the other runs explains.
func (f *conditionFinder) lostTelemetry(lost []episode.Episode, others []Incident) (runs []Run) {
	var unexplained []episode.Episode

	for _, e := range lost {
		isExplained := slices.ContainsFunc(others, func(i Incident) bool { return f.explainsSilence(i, e) })
		if !isExplained && !f.beganWithProblem(e) {
			unexplained = append(unexplained, e)
		}
	}

	// Systems without calls between them may share a Collector.
	for _, i := range f.group(unexplained, others, beganWithAny) {
		i.Severity = incident.Info
		i.TelemetryLost = true
		runs = append(runs, i)
	}
	return runs
}

// beganWithProblem reports whether an entity fell silent when its pods got a problem that is an incident of its own.
func (f *conditionFinder) beganWithProblem(e episode.Episode) bool {
	return slices.ContainsFunc(f.snapshot.Problems, func(p evidence.Problem) bool {
		return p.Entity == e.Entity && p.Established && p.Range.Start.Sub(e.Range.Start).Abs() <= baseline.WarmUp
	})
}

func beganWithAny(set []episode.Episode, e episode.Episode) bool {
	return slices.ContainsFunc(set, func(earlier episode.Episode) bool { return episode.BeganTogether(earlier, e) })
}

// explainsSilence reports whether the cause of an incident affects a silent entity, or is called by it.
func (f *conditionFinder) explainsSilence(i Incident, e episode.Episode) bool {
	if len(i.Diagnosis.Causes) == 0 || !i.Window.Fault.Overlaps(e.Range) {
		return false
	}

	cause := i.Diagnosis.Causes[0]
	callsCause := slices.ContainsFunc(f.snapshot.Edges, func(c evidence.Edge) bool { return c.Caller == e.Entity && c.Callee == cause.Entity })
	stoppedWithCallee := callsCause && e.Range.Start.Sub(i.Window.Fault.Start).Abs() <= baseline.Propagation

	return stoppedWithCallee || slices.Contains(cause.Affected, e.Entity)
}
