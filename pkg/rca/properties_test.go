package rca_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// drawFault returns failures or a delay of one of the services, which lasts for at least a minute.
func drawFault(t *rapid.T, services ...string) ledgerFault {
	f := ledgerFault{account: selfOf(rapid.SampledFrom(services).Draw(t, "service")), from: rapid.IntRange(60, 200).Draw(t, "from")}
	f.to = min(ledgerWindows, f.from+rapid.IntRange(12, 150).Draw(t, "windows"))

	if rapid.Bool().Draw(t, "fails") {
		f.failed = rapid.Float64Range(0.1, 0.45).Draw(t, "failed")
	} else {
		f.addedSeconds = rapid.Float64Range(0.11, 3).Draw(t, "seconds")
	}
	return f
}

func TestIncidentIsOngoingWhileItsHarmContinues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lasting := drawFault(t, "pay")
		lasting.to = ledgerWindows
		other := drawFault(t, "orders", "search")

		found := incidentIn(t, rca.Analyze(simulate(rapid.Uint64().Draw(t, "seed"), lasting, other), rca.Model{}), "pay")
		require.True(t, found.Ongoing)
		require.Equal(t, windowTime(ledgerWindows-1), found.Window.Fault.End)
	})
}

func TestUnrelatedFaultChangesNeitherCauseNorImpact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed, fault := rapid.Uint64().Draw(t, "seed"), drawFault(t, "pay", "orders")
		want := incidentIn(t, rca.Analyze(simulate(seed, fault), rca.Model{}), fault.owner)
		got := incidentIn(t, rca.Analyze(simulate(seed, fault, drawFault(t, "search", "ads")), rca.Model{}), fault.owner)

		require.Equal(t, causeOf(want), causeOf(got))
		require.Equal(t, want.Window.Fault, got.Window.Fault)
		require.Equal(t, want.Severity, got.Severity)

		// The harm refers to the ledger, which has both faults.
		want.Impact.Worst = nil
		got.Impact.Worst = nil
		require.Equal(t, want.Impact, got.Impact)
	})
}

func TestPartsOfTheOwnersAddUpToTheChart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fault := drawFault(t, "pay")
		found := incidentIn(t, rca.Analyze(simulate(rapid.Uint64().Draw(t, "seed"), fault, drawFault(t, "orders")), rca.Model{}), "pay")
		total, parts := found.Impact.Series, found.Impact.Worst.SeriesByOwner()
		require.Contains(t, parts, "pay")
		require.Equal(t, total.Signal == evidence.Latency, total.Unit == "s")

		for i, want := range total.Values {
			var sum float64
			for _, part := range parts {
				sum += part.Values[i]
			}

			require.InDelta(t, want, sum, 1e-9)
		}
	})
}

func TestSeverityDependsOnlyOnHarm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed, fault := rapid.Uint64().Draw(t, "seed"), drawFault(t, "pay")
		fault.failed = rapid.SampledFrom([]float64{0.1, 0.4}).Draw(t, "share")
		fault.addedSeconds = 0
		want := rca.Analyze(simulate(seed, fault), rca.Model{})

		fault.account = rapid.SampledFrom([]account{selfOf("orders"), callTo("pay"), query}).Draw(t, "account")
		s := simulate(seed, fault)
		if rapid.Bool().Draw(t, "deployed") {
			s.Changes = []evidence.Change{{Time: windowTime(fault.from - 1), Kind: evidence.Deploy, Entity: "orders", Version: "2"}}
		}

		got := rca.Analyze(s, rca.Model{})
		require.Len(t, got, 1)
		require.Equal(t, want[0].Severity, got[0].Severity)
	})
}
