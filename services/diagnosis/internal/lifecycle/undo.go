package lifecycle

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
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
// overlaps the range, and belongs in Pass.Stored.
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

// linkUndone moves each new incident that follows the undo of a remediation into the incident of that remediation.
func (st *step) linkUndone() {
	for _, added := range st.grouping.Incidents[len(st.Stored):] {
		n := slices.IndexFunc(st.Stored, func(old *diagnosisv1.IncidentRecord) bool { return st.recursIn(old, added) })
		if n < 0 {
			continue
		}

		for _, m := range added.Members {
			m.Link = "the harm has returned after the remediation was undone"
		}

		g := st.grouping.Incidents[n]
		g.Members = append(g.Members, added.Members...)
		added.Members = nil

		if g.IsOpen() {
			g.Resolved = 0
		}
	}

	st.grouping.Explain(st.explain)
}

// recursIn reports whether some alerts are the return of the harm of an incident, after its remediation was undone.
func (st *step) recursIn(old *diagnosisv1.IncidentRecord, added *group.Incident) bool {
	found := st.grouping.Findings[added]

	// An incident that a user has closed would hide the harm.
	if found == nil || len(old.GetRemediations()) == 0 || old.GetManualEnd() != 0 || old.GetIncident().GetDisposition() != nil {
		return false
	}

	hasKey := slices.ContainsFunc(loadGroup(old).Members, func(own *group.Member) bool {
		return slices.ContainsFunc(added.Members, func(m *group.Member) bool { return own.Key == m.Key })
	})

	for _, c := range report.Diagnosis(st.Snapshot, found.Diagnosis).GetChanges() {
		if !c.GetImplicated() && !hasKey {
			continue
		}

		for _, e := range incidentreport.Edits(c) {
			if undoesRemediationOf(old, e) && timeOf(e.GetTime()) < found.Window.Fault.End {
				return true
			}
		}
	}

	return false
}

// addUndos adds each undo in the snapshot to a record, and the first edit that supersedes it. Alerts do not
// suffice, because the harm may not return until a pod starts.
func (st *step) addUndos(record *diagnosisv1.IncidentRecord) {
	if len(record.GetRemediations()) == 0 {
		return
	}

	i := record.GetIncident()
	undo := incidentreport.UndoneRevert(i)

	for n := range st.Snapshot.Edits {
		e := &st.Snapshot.Edits[n]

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
