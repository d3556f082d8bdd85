package detect_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPartialRecoveryKeepsItsAlertOpen(t *testing.T) {
	const trials, end = 100, 50 * minute

	for _, remaining := range []float64{0.06, 0.1} {
		faults := []fault{{from: 10 * minute, to: 13 * minute, failing: 0.9}, {from: 13 * minute, to: end, failing: remaining}}
		routes := []route{{name: "POST /pay", perSecond: 1, failing: 0.001, faults: faults}}

		wrong := 0

		for seed := range uint64(trials) {
			pages := pagesIn(ledger{seed: seed, routes: routes}.periods(end + minute))
			require.NotEmpty(t, pages)

			if len(pages) > 1 || pages[0].resolved != 0 && pages[0].resolved < end {
				t.Logf("seed %d: %d pages, of which the first resolved at %v", seed, len(pages), pages[0].resolved)

				wrong++
			}
		}

		assert.LessOrEqual(t, wrong, 3, "a share of %v still fails", remaining)
	}
}

func TestAlertResolvesWhenAWrongAddressIsNoLongerCalled(t *testing.T) {
	const fixed = 12 * minute

	faults := []fault{{from: 10 * minute, to: fixed, failing: 1, address: "db-v2"}}
	routes := []route{{name: "GET /order", client: "orders", perSecond: 3, faults: faults}}

	pages := pagesIn(ledger{routes: routes}.periods(fixed + 2*minute))
	require.Len(t, pages, 1)
	assert.Equal(t, "db-v2", pages[0].Owner)
	assert.Greater(t, pages[0].resolved, fixed)
}
