package lifecycle

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// timeline applies passes to stored incidents, which it selects as the monitor does.
type timeline []*diagnosisv1.IncidentRecord

func (all *timeline) step(p Pass, edits ...evidence.Edit) []Update {
	p.Snapshot.Range.Start = max(0, p.Snapshot.Range.End-seconds(0, 900).End)
	p.Snapshot.Edits = edits

	for _, r := range *all {
		p.IDs = append(p.IDs, r.GetIncident().GetId())

		if report.IsOpen(r.GetIncident()) || slices.ContainsFunc(append(RemediatedRanges(p.Snapshot), p.Snapshot.Range), fault(r).Overlaps) {
			p.Stored = append(p.Stored, r)
		}
	}

	updates := stepAndDispatch(p)
	for _, u := range updates {
		if n := slices.Index(*all, u.Old); u.Old != nil {
			(*all)[n] = u.New
		} else {
			*all = append(*all, u.New)
		}
	}

	*all = slices.DeleteFunc(*all, func(r *diagnosisv1.IncidentRecord) bool { return r == nil })

	return updates
}

// remediated returns an incident that a revert at 150 s has resolved.
func remediated() timeline {
	var all timeline

	all.step(live(125, ongoing("a", 100, 120)))
	all[0].Remediations = []*diagnosisv1.IncidentRecord_Remediation{{Id: "p", Outcome: &diagnosisv1.ReportOutcomeRequest{Recovered: true, Title: "Revert"}}}
	report.AddRemediationEvent(all[0].GetIncident(), seconds(0, 149).End.UTC(), "Remediation started: Revert")
	all.step(live(200, ended("a", 100, 160)))

	return all
}

func undoAt(second int) evidence.Edit {
	return evidence.Edit{Entity: "a", Edit: kube.Edit{
		Time: seconds(0, second).End.UTC(), Object: kube.Object{Kind: "ConfigMap", Namespace: "shop", Name: "a"}, Operation: kube.Updated,
		Fields: []kube.FieldChange{{Path: "data.URL", Before: "good", After: "bad"}}, UndoneRevert: seconds(0, 150).End.UTC(),
		Source: kube.Source{Tool: kube.Flux}, Released: true,
	}}
}

func after(e evidence.Edit, f rca.Incident) rca.Incident {
	f.Diagnosis.Changes = []result.Change{{Change: evidence.Change{Time: e.At(), Entity: e.Entity, Edit: &e}, Implicated: true}}

	return f
}

func TestUndoneRevertReopensItsIncident(t *testing.T) {
	for name, at := range map[string]int{"first harm is in the snapshot": 420, "first harm precedes the snapshot": 3700} {
		t.Run(name, func(t *testing.T) {
			all, undo := remediated(), undoAt(at)
			require.Equal(t, "Revert", history.Describe(all[0]).GetFix())

			for _, now := range []int{at + 30, at + 35} {
				found := []rca.Incident{after(undo, ongoing("a", at+5, now))}
				if at < 900 {
					found = append(found, ended("a", 100, 160))
				}

				all.step(live(now, found...), undo)
			}

			require.Len(t, all, 1)

			i := report.Public(all[0])
			require.True(t, report.IsOpen(i))
			require.Len(t, i.GetMessages(), 3)
			require.Len(t, i.GetChanges(), 1)
			require.Contains(t, i.GetWarnings()[0], "Flux undid the revert of ConfigMap shop/a")
			require.NotContains(t, i.String(), "another explanation")

			// The harm outlasts the report of the edit, and gets another explanation.
			all.step(live(at+1000, explainedBy("b", ongoing("a", at+5, at+1000))))
			all.step(live(at+1100, explainedBy("b", ended("a", at+5, at+1050))))
			require.Len(t, all, 1)
			require.False(t, report.IsOpen(all[0].GetIncident()))
			require.Empty(t, history.Describe(all[0]).GetFix())
		})
	}
}

func TestUndoneRevertWithoutHarmIsRecorded(t *testing.T) {
	all, undo := remediated(), undoAt(163)

	all.step(live(205), undo)
	require.Empty(t, all.step(live(210), undo))

	i := report.Public(all[0])
	require.False(t, report.IsOpen(i))
	require.Contains(t, i.GetWarnings()[0], "The next pod that starts will read the faulty value.")
	require.Empty(t, history.Describe(all[0]).GetFix())

	fix := undoAt(300)
	fix.UndoneRevert = time.Time{}
	all.step(live(305), undo, fix)
	require.Equal(t, []string{"Flux undid the revert of ConfigMap shop/a at 1970-01-01T00:02:43Z."}, report.Public(all[0]).GetWarnings())
}

func TestOtherHarmAfterRemediationOpensAnIncident(t *testing.T) {
	for name, modify := range map[string]func(*diagnosisv1.IncidentRecord, *evidence.Edit){
		"another revert":  func(_ *diagnosisv1.IncidentRecord, e *evidence.Edit) { e.UndoneRevert = seconds(0, 800).End.UTC() },
		"another service": func(_ *diagnosisv1.IncidentRecord, e *evidence.Edit) { e.Entity = "b" },
		"closed by a user": func(r *diagnosisv1.IncidentRecord, _ *evidence.Edit) {
			Dismiss(r, &diagnosisv1.UserAction{Actor: "ann"})
		},
	} {
		all, undo := remediated(), undoAt(850)
		modify(all[0], &undo)

		all.step(live(880, after(undo, ongoing("a", 855, 880))), undo)
		require.Len(t, all, 2, name)
		require.False(t, report.IsOpen(all[0].GetIncident()), name)
	}
}
