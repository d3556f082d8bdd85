package rca_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestLedgerSufficesToFindTheOwner(t *testing.T) {
	for name, owner := range map[string]string{"pay-fails": "pay", "pay-slow": "pay", "orders-down": "orders"} {
		for end := 124; end <= 140; end += 4 {
			s := loadUntil(t, name, end)

			ledger := &evidence.Snapshot{Range: s.Range, Complete: s.Complete, Entries: s.Entries}
			state := detect.NewState()
			state.Advance(ledger, s.Range.End, nil)

			require.Equal(t, []string{owner}, rca.FindSuspects(ledger, state, rca.Model{}).Causes, "%s until window %d", name, end)
		}
	}
}

func TestSuspectsNeedNoDetail(t *testing.T) {
	s := &evidence.Snapshot{Range: evidence.Range{Start: 600_000, End: 900_000}, Complete: 900_000}

	for id, last := range map[string]evidence.Time{"silent": 840_000, "deployed": 900_000, "healthy": 900_000} {
		items := evidence.Series{Entity: id, Source: evidence.Spans, Signal: evidence.Items}

		for at := evidence.Time(5000); at <= last; at += 5000 {
			items.Times = append(items.Times, at)
			items.Values = append(items.Values, 1)
		}

		s.Series = append(s.Series, items)
	}

	s.Changes = []evidence.Change{{Time: 300_000, Kind: evidence.Deploy, Entity: "healthy"}, {Time: 700_000, Kind: evidence.Deploy, Entity: "deployed"}}
	s.Problems = []evidence.Problem{{
		Problem: kube.Problem{Reason: kube.CrashLoop, Established: true}, Entity: "crashing", Range: evidence.Range{Start: 800_000, End: 900_000},
	}}

	want := rca.Suspects{Causes: []string{"silent", "crashing"}, Others: []string{"deployed"}}
	require.Equal(t, want, rca.FindSuspects(s, detect.NewState(), rca.Model{}))
}

func TestNeighborhoodHasTheIncidentsOfTheWholeLedger(t *testing.T) {
	s := loadUntil(t, "pay-fails", 140)
	want := rca.Analyze(s, rca.Model{})
	require.Len(t, want, 1)

	distant := s.Entries[0]
	distant.Entity = "distant"
	distant.Charges = nil
	s.Entries = slices.Insert(s.Entries, 0, distant)
	s.Omitted = []string{"distant"}

	state := detect.NewState()
	state.Advance(s, s.Range.End, nil)

	near, err := rca.Neighborhood(s, state)
	require.NoError(t, err)
	require.Equal(t, s.Entries[1:], near.Entries)
	require.Len(t, detect.Resume(near).Profiles, len(near.Entries))

	got := rca.Analyze(near, rca.Model{})
	require.Len(t, got, 1)
	require.Equal(t, want[0].Window, got[0].Window)
	require.Equal(t, want[0].Impact.Summary, got[0].Impact.Summary)
	require.Equal(t, want[0].Diagnosis.Causes[0].Title, got[0].Diagnosis.Causes[0].Title)
}
