package detect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
)

func TestScanRaisesNoAlert(t *testing.T) {
	routes := []route{
		busy(),
		{name: "GET /rare", perSecond: 0.01},
		{name: "GET", perSecond: 4, isUnknown: true, faults: []fault{{from: hour, to: hour + 20*minute}}},
		{name: "GET /.env", perSecond: 0.2, isUnknown: true, faults: []fault{{from: hour, to: hour + 20*minute}}},
	}

	for seed := range uint64(seeds) {
		assert.Empty(t, ledger{seed: seed, routes: routes}.periods(2*hour), "seed %d", seed)
	}
}

func TestRejectionsThatReplaceARoutePage(t *testing.T) {
	const from, to = hour, hour + 20*minute

	routes := []route{
		busy(),
		{name: "GET /orders", perSecond: 1, faults: []fault{{from: from, to: to, traffic: 1e-9}}},
		{name: "GET", perSecond: 1, isUnknown: true, faults: []fault{{from: from, to: to}}},
	}

	for seed := range uint64(seeds) {
		pages := pagesIn(ledger{seed: seed, routes: routes}.periods(2 * hour))
		require.Len(t, pages, 1, "seed %d", seed)

		assert.Less(t, pages[0].paged, from+minute, "seed %d", seed)
		assert.Greater(t, pages[0].resolved, to, "seed %d", seed)
		assert.Less(t, pages[0].resolved, to+5*minute, "seed %d", seed)
	}
}

func TestScanAfterUnroutedFailuresRaisesNoAlert(t *testing.T) {
	state := detect.NewState()

	starting := ledger{routes: []route{busy(), {name: "GET", perSecond: 2, failing: 1}}}
	starting.fold(state, 0, 20*time.Second)

	scanned := ledger{routes: []route{busy(), {name: "GET", perSecond: 4, isUnknown: true, faults: []fault{{from: 10 * minute, to: hour}}}}}
	assert.Empty(t, scanned.fold(state, 20*time.Second, 20*minute))
}
