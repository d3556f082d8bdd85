package follow

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const revertTime = 2 * time.Minute

func paymentFails(start, end time.Duration) harm {
	return harm{service: "web", route: "POST /pay", owner: "payment", start: start, end: end}
}

// newRemediatedFixture has an incident that a revert has resolved.
func newRemediatedFixture(t *testing.T) *fixture {
	t.Helper()

	f := newFixture(t)
	f.run(0, 5*time.Minute, paymentFails(time.Minute, revertTime))

	f.edit(func(r *diagnosisv1.IncidentRecord) {
		r.Remediations = []*diagnosisv1.IncidentRecord_Remediation{{Id: "p", Outcome: &diagnosisv1.ReportOutcomeRequest{Recovered: true, Title: "Revert"}}}
		report.AddRemediationEvent(r.GetIncident(), epoch.Add(revertTime), "Remediation started: Revert")
	})

	return f
}

// edit changes the first incident.
func (f *fixture) edit(change func(*diagnosisv1.IncidentRecord)) {
	require.NoError(f.t, f.db.Edit(tenantName, f.incidents()[0].GetId(), f.deps.Now(), func(r *diagnosisv1.IncidentRecord) error {
		change(r)
		return nil
	}))
}

func undoAt(offset time.Duration) evidence.Edit {
	return evidence.Edit{Entity: "payment", Edit: kube.Edit{
		Time: epoch.Add(offset), Object: kube.Object{Kind: "ConfigMap", Namespace: "shop", Name: "payment"}, Operation: kube.Updated,
		Fields: []kube.FieldChange{{Path: "data.URL", Before: "good", After: "bad"}}, UndoneRevert: epoch.Add(revertTime),
		Source: kube.Source{Tool: kube.Flux}, Released: true,
	}}
}

func TestUndoneRevertWithoutHarmIsSent(t *testing.T) {
	f := newRemediatedFixture(t)

	f.stores.edits = []evidence.Edit{undoAt(6 * time.Minute)}
	f.run(5*time.Minute, 7*time.Minute)
	f.run(7*time.Minute, 8*time.Minute)

	require.Equal(t, []string{"1m30s opened warning payment", "3m0s resolved warning payment", "7m0s revert_undone info payment"}, f.messages())
	require.Contains(t, f.incidents()[0].GetWarnings()[0], "The next pod that starts will read the faulty value.")
	require.Empty(t, history.Describe(f.records()[0]).GetFix())

	fix := undoAt(8 * time.Minute)
	fix.UndoneRevert = time.Time{}

	f.stores.edits = append(f.stores.edits, fix)
	f.run(8*time.Minute, 9*time.Minute)

	require.Equal(t, []string{"Flux undid the revert of ConfigMap shop/payment at 2026-01-02T10:06:00Z."}, f.incidents()[0].GetWarnings())
}

func TestHarmAfterAnUndoneRevert(t *testing.T) {
	for name, test := range map[string]struct {
		modify        func(*fixture, *evidence.Edit)
		wantIncidents int
	}{
		"reopens its incident": {modify: func(*fixture, *evidence.Edit) {}, wantIncidents: 1},
		"of another plan": {
			modify:        func(_ *fixture, e *evidence.Edit) { e.UndoneRevert = epoch.Add(30 * time.Minute) },
			wantIncidents: 2,
		},
		"of another service": {modify: func(_ *fixture, e *evidence.Edit) { e.Entity = "search" }, wantIncidents: 2},
		"whose incident a user has closed": {
			modify: func(f *fixture, _ *evidence.Edit) {
				f.edit(func(r *diagnosisv1.IncidentRecord) { lifecycle.Dismiss(r, &diagnosisv1.UserAction{Actor: "ann"}) })
			},
			wantIncidents: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, undo := newRemediatedFixture(t), undoAt(40*time.Minute)
			test.modify(f, &undo)

			f.stores.edits = []evidence.Edit{undo}
			f.run(40*time.Minute, 42*time.Minute, paymentFails(40*time.Minute, never))

			incidents := f.incidents()
			require.Len(t, incidents, test.wantIncidents)
			require.True(t, report.IsOpen(incidents[len(incidents)-1]))
		})
	}
}
