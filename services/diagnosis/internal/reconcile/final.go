package reconcile

import (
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
	if r.Written.Start <= fault(old).End {
		return false
	}
	// Later data may still refine a recent incident, unless feedback would affect the result.
	return r.isEstablished(old) || r.HasFeedback
}

// isRefuted reports whether new telemetry explains why an incident was not found again: there is more
// of its time, or its symptoms were the start of a longer fault. Notifications link to a live
// incident, so it is never refuted.
func (r *reconciler) isRefuted(old *diagnosisv1.IncidentRecord) bool {
	if old.GetIncident().GetLive() {
		return false
	}

	if r.Written.Duration() > 0 && !r.HasFeedback {
		for _, f := range r.found {
			sameOnset := fault(f).Start.Sub(fault(old).Start).Abs() <= onsetTolerance
			if sameOnset && outlasts(f, old) {
				return true
			}
		}
	}
	return hasMoreSupport(r.Snapshot, old.GetSupport())
}

// hasMoreSupport reports whether s has telemetry that was missing from an earlier measurement.
func hasMoreSupport(s *evidence.Snapshot, earlier *diagnosisv1.IncidentRecord_Support) bool {
	now := completeSupport(s, fromProto(earlier.GetRange()))
	gainedSpans := now.GetSpans() && !earlier.GetSpans()
	gainedLogs := now.GetLogs() && !earlier.GetLogs()
	return now.GetPoints() > earlier.GetPoints() || gainedSpans || gainedLogs
}

// outlasts reports whether the symptoms of next continue after those of old.
func outlasts(next, old *diagnosisv1.IncidentRecord) bool {
	excess := fault(next).End.Sub(fault(old).End)
	if excess > onsetTolerance {
		return true
	}
	return excess > 0 && report.IsOpen(next.GetIncident())
}

// addsChange reports whether after has a new change that is implicated or coincides with the incident.
func addsChange(after, before *diagnosisv1.Incident) bool {
	during := report.Fault(before)
	during.Start = during.Start.Add(-onsetTolerance)

	for _, c := range after.GetChanges() {
		if listsChange(before, c) {
			continue
		}
		if c.GetImplicated() || during.Contains(evidence.TimeOf(c.GetTime().AsTime())) {
			return true
		}
	}
	return false
}

// listsChange reports whether i has a change with the service, kind and time of c.
func listsChange(i *diagnosisv1.Incident, c *diagnosisv1.Change) bool {
	at := c.GetTime().AsTime()
	for _, o := range i.GetChanges() {
		if o.GetServiceId() == c.GetServiceId() && o.GetKind() == c.GetKind() && o.GetTime().AsTime().Equal(at) {
			return true
		}
	}
	return false
}
