package rca_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestIncidentIsOngoingWhileItsHarmContinues(t *testing.T) {
	for name, owners := range map[string][]string{"pay-fails": {"pay"}, "pay-slow": {"pay"}, "several-faults": {"ads", database}} {
		for end := 172; end <= ledgerWindows; end += 17 {
			incidents := rca.Analyze(loadUntil(t, name, end), rca.Model{})

			for _, owner := range owners {
				found := incidentIn(t, incidents, owner)
				require.True(t, found.Ongoing, "%s until window %d", name, end)
				require.Equal(t, windowTime(end-1), found.Window.Fault.End, name)
			}
		}
	}
}

func TestUnrelatedFaultChangesNeitherCauseNorImpact(t *testing.T) {
	for _, name := range []string{"pay-fails", "pay-slow", "database-down"} {
		for end := 160; end <= ledgerWindows; end += 40 {
			s := loadUntil(t, name, end)

			alone := rca.Analyze(s, rca.Model{})
			require.Len(t, alone, 1)

			// The other route becomes slow in ads.
			*entryOf(t, s, "GET /search") = *entryOf(t, loadUntil(t, "several-faults", end), "GET /search")

			both := rca.Analyze(s, rca.Model{})
			require.Len(t, both, 2)

			want := alone[0]
			got := incidentIn(t, both, want.Diagnosis.Causes[0].Entity)

			require.Equal(t, causeOf(want), causeOf(got))
			require.Equal(t, want.Window.Fault, got.Window.Fault)
			require.Equal(t, want.Severity, got.Severity)

			// The harm refers to the ledger, which has both faults.
			want.Impact.Worst = nil
			got.Impact.Worst = nil
			require.Equal(t, want.Impact, got.Impact)
		}
	}
}

func TestPartsOfTheOwnersAddUpToTheChart(t *testing.T) {
	for _, name := range []string{"pay-slow", "bursts", "several-faults"} {
		incidents := rca.Analyze(load(t, name), rca.Model{})
		require.NotEmpty(t, incidents)

		for _, found := range incidents {
			total, parts := found.Impact.Series, found.Impact.Worst.SeriesByOwner()
			require.Contains(t, parts, found.Diagnosis.Causes[0].Entity)
			require.Equal(t, total.Signal == evidence.Latency, total.Unit == "s")

			for i, want := range total.Values {
				var sum float64
				for _, part := range parts {
					sum += part.Values[i]
				}

				require.InDelta(t, want, sum, 1e-9)
			}
		}
	}
}
