package report

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// IsUndo reports whether an edit has undone a remediation, other than as a part of its plan.
func IsUndo(e kube.Edit) bool {
	return !e.UndoneRevert.IsZero() && e.Manager != kube.RemediationManager
}

// RemediationTimes returns the times at which the latest remediations of i started or ended, oldest first.
func RemediationTimes(i *diagnosisv1.Incident) (times []time.Time) {
	for _, e := range eventsOf(i, remediated) {
		times = append(times, e.GetTime().AsTime())
	}
	return times
}

// AddUndo adds an edit that has undone a remediation to the changes and the timeline of i, unless it is listed.
func AddUndo(i *diagnosisv1.Incident, edit *diagnosisv1.Change) {
	description := incidentreport.Author(edit) + " undid the revert of " + incidentreport.Object(edit.GetObject()).String()
	addEdit(i, edit, "It undid the revert.", text(description))
}

// AddEditAfterUndo is like AddUndo for a later edit of the same fields, which may be the fix.
func AddEditAfterUndo(i *diagnosisv1.Incident, edit *diagnosisv1.Change) {
	addEdit(i, edit, "It changed the faulty fields after the revert was undone.", DescribeChange(edit))
}

func addEdit(i *diagnosisv1.Incident, edit *diagnosisv1.Change, assessment, description string) {
	at := edit.GetTime().AsTime()
	isSame := func(c *diagnosisv1.Change) bool {
		return incidentreport.Object(c.GetObject()) == incidentreport.Object(edit.GetObject()) && c.GetTime().AsTime().Equal(at)
	}

	if slices.ContainsFunc(i.GetChanges(), isSame) {
		return
	}

	edit.Assessment = assessment
	i.Changes = append(i.Changes, edit)
	slices.SortStableFunc(i.GetChanges(), func(a, b *diagnosisv1.Change) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })

	setEvents(i, changed, append(eventsOf(i, changed), event(evidence.TimeOf(at), changed, description))...)
}
