package rca_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inOtherNamespace returns the ID of the copy of an entity.
func inOtherNamespace(id string) string {
	if id == "" {
		return ""
	}
	return entity.Service{Name: id, Namespace: "other"}.ID()
}

// withCopy returns a snapshot that has s, and other in another namespace. It modifies other.
func withCopy(s, other *evidence.Snapshot) *evidence.Snapshot {
	for i := range other.Entities {
		other.Entities[i].ID = inOtherNamespace(other.Entities[i].ID)
	}

	for i := range other.Series {
		other.Series[i].Entity = inOtherNamespace(other.Series[i].Entity)
	}

	for i := range other.Entries {
		e := &other.Entries[i]
		e.Entity = inOtherNamespace(e.Entity)

		for j := range e.Charges {
			e.Charges[j].Owner = inOtherNamespace(e.Charges[j].Owner)
			e.Charges[j].Client = inOtherNamespace(e.Charges[j].Client)
		}
	}

	both := *s
	both.Series = slices.Concat(s.Series, other.Series)
	both.Entries = slices.Concat(s.Entries, other.Entries)
	both.Entities = slices.Concat(s.Entities, other.Entities)
	slices.SortFunc(both.Entities, func(a, b evidence.Entity) int { return cmp.Compare(a.ID, b.ID) })
	return &both
}

// knownInCopy returns the incident of a fault in the copy.
func knownInCopy(f ledgerFault) incident.Known {
	fault := evidence.Range{Start: windowTime(f.from - 1), End: windowTime(f.to - 1)}
	return incident.Known{
		Window:   symptom.Window{Fault: fault, Baseline: []evidence.Range{{Start: ledgerStart, End: fault.Start}}},
		Ongoing:  f.to == ledgerWindows,
		Entities: []string{inOtherNamespace(f.owner), inOtherNamespace("web")},
	}
}

func TestDisconnectedSystemChangesNoIncidentAndNoRecovery(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		fault, otherFault := drawFault(t, "pay", "orders"), drawFault(t, "pay", "search")

		known := knownInCopy(otherFault)
		if rapid.Bool().Draw(t, "dismissed") {
			known.Dismissed = windowTime(otherFault.from + 6)
		}

		alone := simulate(seed, fault)
		both := withCopy(alone, simulate(seed+1, otherFault))

		want := incidentIn(t, rca.Analyze(alone, rca.Model{}), fault.owner)
		got := incidentIn(t, rca.Analyze(both, rca.Model{}, known), fault.owner)
		require.Equal(t, causeOf(want), causeOf(got))
		require.Equal(t, want.Incident, got.Incident)

		action := rapid.IntRange(fault.from, ledgerWindows-1).Draw(t, "action")
		require.Equal(t, checkRecovery(alone, want, action), checkRecovery(both, got, action))
	})
}

func TestDismissalInAnotherNamespaceDoesNotSplitAnIncident(t *testing.T) {
	bursts := []ledgerFault{
		{account: selfOf("pay"), from: 100, to: 110, failed: 0.5},
		{account: selfOf("pay"), from: 125, to: 135, failed: 0.5},
	}
	s := withCopy(simulate(1, bursts...), simulate(2))

	known := knownInCopy(bursts[0])
	known.Dismissed = windowTime(112)
	require.Len(t, rca.Analyze(s, rca.Model{}, known), 1)

	known.Entities = []string{"pay", "web"}
	require.Len(t, rca.Analyze(s, rca.Model{}, known), 2)
}

func TestIncidentInAnotherNamespaceLeavesTheBaselineOfHealth(t *testing.T) {
	alone := simulate(1)
	addStep(alone, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.Errors}, 0, 0.5)

	// The other incident covers all the time in which pay was healthy.
	otherFault := ledgerFault{account: selfOf("pay"), from: 1, to: ledgerWindows, failed: 0.5}
	both := withCopy(alone, simulate(2, otherFault))
	r := evidence.Range{Start: windowTime(119), End: alone.Range.End}

	require.Subset(t, rca.Health(both, r, rca.Model{}, knownInCopy(otherFault)), rca.Health(alone, r, rca.Model{}))
	require.Equal(t, "pay", rca.Diagnose(both, r, entity.ExactFilter("pay"), rca.Model{}, knownInCopy(otherFault)).Causes[0].Entity)
}
