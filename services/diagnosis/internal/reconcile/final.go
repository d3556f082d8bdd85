package reconcile

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// isFinal reports whether an incident is resolved and the pass has no new telemetry for it. A different
// result is then due to the model or to the sample of traces.
func (r *reconciler) isFinal(old *diagnosisv1.IncidentRecord) bool {
	if report.IsOpen(old.GetIncident()) || hasMoreSupport(r.Snapshot, old.GetSupport()) {
		return false
	}
	if r.Written.Duration() == 0 {
		return true
	}
	// Later data may still refine a recent incident, unless feedback would affect the result.
	return r.Written.Start > fault(old).End && (r.isEstablished(old) || r.HasFeedback)
}

// isRefuted reports whether new telemetry explains why an incident was not found again: there is more
// of its time, or its symptoms were the start of a longer fault. Notifications link to a live
// incident, so it is never refuted.
func (r *reconciler) isRefuted(old *diagnosisv1.IncidentRecord) bool {
	if old.GetIncident().GetLive() {
		return false
	}
	continues := func(f *diagnosisv1.IncidentRecord) bool {
		return fault(f).Start.Sub(fault(old).Start).Abs() <= onsetTolerance && outlasts(f, old)
	}
	merged := r.Written.Duration() > 0 && !r.HasFeedback && slices.ContainsFunc(r.found, continues)
	return merged || hasMoreSupport(r.Snapshot, old.GetSupport())
}

// hasMoreSupport reports whether s has telemetry that was missing from an earlier measurement.
func hasMoreSupport(s *evidence.Snapshot, earlier *diagnosisv1.IncidentRecord_Support) bool {
	now := completeSupport(s, fromProto(earlier.GetRange()))
	return now.GetPoints() > earlier.GetPoints() || now.GetSpans() && !earlier.GetSpans() || now.GetLogs() && !earlier.GetLogs()
}

// outlasts reports whether the symptoms of next continue after those of old.
func outlasts(next, old *diagnosisv1.IncidentRecord) bool {
	excess := fault(next).End.Sub(fault(old).End)
	return excess > onsetTolerance || excess > 0 && report.IsOpen(next.GetIncident())
}

// addsChange reports whether after has a new change that is implicated or coincides with the incident.
func addsChange(after, before *diagnosisv1.Incident) bool {
	during := report.Fault(before)
	during.Start = during.Start.Add(-onsetTolerance)
	return slices.ContainsFunc(after.GetChanges(), func(c *diagnosisv1.Change) bool {
		at := c.GetTime().AsTime()
		listed := slices.ContainsFunc(before.GetChanges(), func(o *diagnosisv1.Change) bool {
			return o.GetServiceId() == c.GetServiceId() && o.GetKind() == c.GetKind() && o.GetTime().AsTime().Equal(at)
		})
		return !listed && (c.GetImplicated() || during.Contains(evidence.TimeOf(at)))
	})
}
