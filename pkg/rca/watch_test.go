package rca_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestLedgerSufficesToFindTheOwner(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		service := rapid.SampledFrom([]string{"ads", "orders", "pay"}).Draw(t, "service")
		fault := ledgerFault{account: selfOf(service), from: ledgerWindows - rapid.IntRange(4, 20).Draw(t, "windows"), to: ledgerWindows}

		if rapid.Bool().Draw(t, "fails") {
			fault.failed = rapid.Float64Range(0.2, 0.9).Draw(t, "failed")
		} else {
			fault.addedSeconds = rapid.Float64Range(0.2, 2).Draw(t, "added")
		}

		s := simulate(rapid.Uint64().Draw(t, "seed"), fault)

		faults := rca.Locate(&evidence.Snapshot{Range: s.Range, Complete: s.Complete, Entries: s.Entries})
		require.Len(t, faults, 1)
		require.Equal(t, service, faults[0].Owner)
		require.True(t, faults[0].Ongoing)
	})
}
