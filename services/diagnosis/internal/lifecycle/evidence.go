package lifecycle

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// lastExport is the time after the end of an incident in which telemetry still describes it: the default export
	// interval of metrics.
	lastExport = time.Minute
	// maxSilence is the time after which an incident that is no longer found resolves even if its services send nothing.
	maxSilence = 10 * time.Minute
)

// CanReplay reports whether an incident should be found anew, because the telemetry from its start was written again.
// That requires that nobody has seen it, and that s still has its evidence.
func CanReplay(record *diagnosisv1.IncidentRecord, written evidence.Range, s *evidence.Snapshot) bool {
	start := fault(record).Start
	isRewritten := written.Start <= start && start < written.End

	// The rest of a long incident is replayed with the next range.
	support := fromProto(record.GetSupport().GetRange())
	isSupported := support.End > s.Range.End && measureSupport(s, support).GetPoints() > 0 || hasSupport(s, record.GetSupport())

	return isRewritten && !isSeen(record) && !s.Partial && isSupported
}

// isSeen reports whether a notification or a user's action may refer to an incident.
func isSeen(record *diagnosisv1.IncidentRecord) bool {
	return record.GetIncident().GetLive() || HasUserInput(record)
}

// isExplainable reports whether the pass may replace the diagnosis of an incident.
func (st *step) isExplainable(old *diagnosisv1.IncidentRecord) bool {
	return !IsPinned(old) && st.coversStart(old) && hasSupport(st.Snapshot, old.GetSupport())
}

func (st *step) coversStart(old *diagnosisv1.IncidentRecord) bool {
	return st.Snapshot.Range.Start <= fault(old).Start
}

// hasNewEvidence reports whether the pass knows more about a resolved incident than its diagnosis did. Otherwise a
// different result is due to the model or to the sample of traces.
func (st *step) hasNewEvidence(old, next *diagnosisv1.IncidentRecord) bool {
	isWritten := st.Written.Duration() > 0 && st.Written.Start <= fault(old).End.Add(lastExport)

	return isWritten || hasMoreSupport(st.Snapshot, old.GetSupport()) || addsChange(next.GetIncident(), old.GetIncident())
}

// showsRecovery reports whether the snapshot has later data in which an alert of an incident would be visible.
func (st *step) showsRecovery(old *diagnosisv1.IncidentRecord, a *alert.Alert) bool {
	s, end := st.Snapshot, a.Range.End
	if s.Partial || st.awaitsHealth(a) {
		return false
	}

	since := evidence.Range{Start: max(end, s.Range.Start), End: s.Complete}
	silence := s.Complete.Sub(end)

	for n := range s.Series {
		series := &s.Series[n]

		from, to := series.Bounds(since)
		if from < to && (silence >= maxSilence || slices.Contains(old.GetIncident().GetServiceIds(), series.Entity)) {
			return true
		}
	}

	return false
}

// awaitsHealth reports whether the test of an alert has not ended, although its last harm precedes the snapshot. Its
// operation is then rarely used, or its harm is expected to return.
func (st *step) awaitsHealth(a *alert.Alert) bool {
	return slices.ContainsFunc(st.Detection.State.Alerts, func(run *detect.Alert) bool {
		isEarlier := run.Range.End <= st.Snapshot.Range.Start && run.Range.Overlaps(a.Range)
		return run.Status != detect.Resolved && isEarlier && run.Owner == a.Owner && string(run.Kind) == a.Kind
	})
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
	if excess > alert.OnsetTolerance {
		return true
	}
	return excess > 0 && report.IsOpen(next.GetIncident())
}

// addsChange reports whether after has a new change that is implicated or coincides with the incident.
func addsChange(after, before *diagnosisv1.Incident) bool {
	during := report.Fault(before)
	during.Start = during.Start.Add(-alert.OnsetTolerance)

	for _, c := range after.GetChanges() {
		if findChange(before, c) != nil {
			continue
		}
		if c.GetImplicated() || during.Contains(evidence.TimeOf(c.GetTime().AsTime())) {
			return true
		}
	}
	return false
}

// findChange returns the change of i with the service, kind and time of c, or nil.
func findChange(i *diagnosisv1.Incident, c *diagnosisv1.Change) *diagnosisv1.Change {
	at := c.GetTime().AsTime()
	for _, o := range i.GetChanges() {
		if o.GetServiceId() == c.GetServiceId() && o.GetKind() == c.GetKind() && o.GetTime().AsTime().Equal(at) {
			return o
		}
	}
	return nil
}
