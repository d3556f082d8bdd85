package rca_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// inOtherNamespace returns the ID of the copy of an entity.
func inOtherNamespace(id string) string {
	if id == "" {
		return ""
	}
	return entity.Service{Name: id, Namespace: "other"}.ID()
}

// withCopy returns a snapshot that has s, and other without its traces in another namespace.
// It modifies other.
func withCopy(s, other *evidence.Snapshot) *evidence.Snapshot {
	for i := range other.Entities {
		other.Entities[i].ID = inOtherNamespace(other.Entities[i].ID)
	}

	for i := range other.Series {
		other.Series[i].Entity = inOtherNamespace(other.Series[i].Entity)
		other.Series[i].Peer = inOtherNamespace(other.Series[i].Peer)
	}

	for i := range other.Edges {
		other.Edges[i].Caller = inOtherNamespace(other.Edges[i].Caller)
		other.Edges[i].Callee = inOtherNamespace(other.Edges[i].Callee)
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
	both.Edges = slices.Concat(s.Edges, other.Edges)
	both.Series = slices.Concat(s.Series, other.Series)
	both.Entries = slices.Concat(s.Entries, other.Entries)
	both.Entities = slices.Concat(s.Entities, other.Entities)
	slices.SortFunc(both.Entities, func(a, b evidence.Entity) int { return cmp.Compare(a.ID, b.ID) })
	return &both
}

// knownInCopy returns the incident of a fault of pay in the windows [from, to) of the copy.
func knownInCopy(from, to int) incident.Known {
	return incident.Known{
		Window:   evidence.Window{Fault: windowRange(from, to), Baseline: []evidence.Range{windowRange(0, from)}},
		Ongoing:  to == ledgerWindows,
		Entities: []string{inOtherNamespace("pay"), inOtherNamespace("web")},
	}
}

func TestDisconnectedSystemChangesNoIncidentAndNoRecovery(t *testing.T) {
	const end = 270

	others := map[string]incident.Known{"pay-fails": knownInCopy(120, 240), "bursts": knownInCopy(100, 132)}

	for _, name := range []string{"pay-fails", "pay-slow"} {
		alone := loadUntil(t, name, end)
		want := incidentIn(t, rca.Analyze(alone, rca.Model{}), "pay")

		for otherName, known := range others {
			both := withCopy(alone, loadUntil(t, otherName, end))

			for _, dismissed := range []evidence.Time{0, windowTime(108), windowTime(126)} {
				known.Dismissed = dismissed

				got := incidentIn(t, rca.Analyze(both, rca.Model{}, known), "pay")
				require.Equal(t, causeOf(want), causeOf(got))
				require.Equal(t, want.Incident, got.Incident)

				for _, action := range []int{200, 240} {
					require.Equal(t, checkRecovery(alone, want, action), checkRecovery(both, got, action))
				}
			}
		}
	}
}

func TestDismissalInAnotherNamespaceDoesNotSplitAnIncident(t *testing.T) {
	const end = 170

	s := withCopy(loadUntil(t, "bursts", end), loadUntil(t, "consumer-stops", end))

	known := knownInCopy(100, 106)
	known.Dismissed = windowTime(108)
	require.Len(t, rca.Analyze(s, rca.Model{}, known), 1)

	known.Entities = []string{"pay", "web"}
	require.Len(t, rca.Analyze(s, rca.Model{}, known), 2)
}

func TestIncidentInAnotherNamespaceLeavesTheBaselineOfHealth(t *testing.T) {
	alone := loadHealthy(t)
	addStep(alone, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.Errors}, 0, 0.5)

	// The other incident covers all the time in which pay was healthy.
	known := knownInCopy(1, ledgerWindows)
	both := withCopy(alone, load(t, "pay-fails"))
	r := evidence.Range{Start: windowTime(119), End: alone.Range.End}

	require.Subset(t, rca.Detect(both, rca.Model{}, known).Health(r), rca.Detect(alone, rca.Model{}).Health(r))
}
