package lifecycle

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxWriteDelay is how far a write of a remediation can be from its event in the timeline. A step can wait for two
	// minutes, and the times are from different clocks.
	maxWriteDelay = 5 * time.Minute
	// maxEvidenceAge is the longest time between the last symptom of an incident and the start of a remediation. It is
	// the upper limit of remediation.max-evidence-age.
	maxEvidenceAge = time.Hour
)

// RemediatedRanges returns a range for each edit in s that has undone a remediation. The incident of that remediation
// overlaps the range.
func RemediatedRanges(s *evidence.Snapshot) (ranges []evidence.Range) {
	for n := range s.Edits {
		if e := &s.Edits[n]; report.IsUndo(e.Edit) {
			written := evidence.TimeOf(e.UndoneRevert)
			ranges = append(ranges, evidence.Range{Start: written.Add(-maxEvidenceAge - maxWriteDelay), End: written.Add(maxWriteDelay)})
		}
	}
	return ranges
}

// undoesRemediationOf reports whether an edit has undone a remediation of an incident.
func undoesRemediationOf(record *diagnosisv1.IncidentRecord, edit *diagnosisv1.Change) bool {
	if edit.GetUndoneRevertTime() == nil || !incidentreport.ConcernsCause(record.GetIncident(), edit) {
		return false
	}

	written := edit.GetUndoneRevertTime().AsTime()

	return slices.ContainsFunc(report.RemediationTimes(record.GetIncident()), func(t time.Time) bool { return t.Sub(written).Abs() <= maxWriteDelay })
}

// AddUndos adds each undo among some edits to a record, and the first edit that supersedes it. Alerts do not
// suffice, because the harm may not return until a pod starts.
func AddUndos(record *diagnosisv1.IncidentRecord, edits []evidence.Edit) {
	if len(record.GetRemediations()) == 0 {
		return
	}

	i := record.GetIncident()
	undo := incidentreport.UndoneRevert(i)

	for n := range edits {
		e := &edits[n]

		isSameObject := undo != nil && e.Object == incidentreport.Object(undo.GetObject())
		if !report.IsUndo(e.Edit) && !isSameObject {
			continue
		}

		switch edit := report.Edit(*e); {
		case undoesRemediationOf(record, edit):
			report.AddUndo(i, edit)
			undo = incidentreport.UndoneRevert(i)
		case isSameObject && incidentreport.Supersedes(edit, undo) && !incidentreport.IsSuperseded(i, undo):
			report.AddEditAfterUndo(i, edit)
		}
	}
}

// FollowsUndo reports whether the harm of a later diagnosis, which lasts until end, has returned because an edit has undone
// a remediation of an incident. Unless hasSameHarm is true, the diagnosis must implicate that edit.
func FollowsUndo(record *diagnosisv1.IncidentRecord, later *diagnosisv1.Incident, end evidence.Time, hasSameHarm bool) bool {
	// An incident that a user has closed would hide the harm.
	if len(record.GetRemediations()) == 0 || record.GetManualEnd() != 0 || record.GetIncident().GetDisposition() != nil {
		return false
	}

	for _, c := range later.GetChanges() {
		if !c.GetImplicated() && !hasSameHarm {
			continue
		}

		for _, e := range incidentreport.Edits(c) {
			if undoesRemediationOf(record, e) && e.GetTime().AsTime().Before(end.UTC()) {
				return true
			}
		}
	}

	return false
}
