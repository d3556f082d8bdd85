package detect_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPartialRecoveryKeepsItsAlertOpen(t *testing.T) {
	const trials, end = 100, 50 * minute

	for _, remaining := range []float64{0.06, 0.1} {
		faults := []fault{{from: 10 * minute, to: 13 * minute, failing: 0.9}, {from: 13 * minute, to: end, failing: remaining}}
		routes := []route{{name: "POST /pay", perSecond: 1, failing: 0.001, faults: faults}}

		wrong := 0

		for seed := range uint64(trials) {
			pages := pagesIn(ledger{seed: seed, routes: routes}.periods(end + hour))
			if len(pages) != 1 || pages[0].resolved < end {
				wrong++
			}
		}

		assert.LessOrEqual(t, wrong, 3, "a share of %v still fails", remaining)
	}
}
