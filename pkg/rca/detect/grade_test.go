package detect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/harm"
)

func TestRequestsThatAreAbandonedAfterAnUnusualWaitHaveFailed(t *testing.T) {
	const from, to = 10 * minute, 10*minute + 40*time.Second

	pages := func(f fault) []*period {
		return pagesIn(ledger{routes: []route{{name: "GET /", perSecond: 2, faults: []fault{f}}}}.periods(hour))
	}

	assert.Empty(t, pages(fault{from: from, to: to, slower: 20}), "a brief stall")
	assert.Empty(t, pages(fault{from: from, to: to, isAbandoned: true}), "users who leave at the usual time")

	timeouts := pages(fault{from: from, to: to, slower: 20, isAbandoned: true})
	require.Len(t, timeouts, 1)
	assert.Equal(t, harm.Critical, timeouts[0].Severity)
}

func TestSlowDependencyOfARouteWithManyFeaturesRaisesAnAlert(t *testing.T) {
	delay := fault{from: 3 * minute, to: 6 * minute, cacheDelay: 900 * time.Millisecond}

	for seed := range uint64(10) {
		healthy := ledger{seed: seed, routes: []route{{name: "GET", perSecond: 2.5, spread: 1.5}}}
		assert.Empty(t, healthy.periods(6*minute), "seed %d", seed)

		faulty := ledger{seed: seed, routes: []route{{name: "GET", perSecond: 2.5, spread: 1.5, faults: []fault{delay}}}}
		periods := faulty.periods(6 * minute)

		require.Len(t, periods, 1, "seed %d", seed)
		assert.Equal(t, "cache", periods[0].Owner)
		assert.Less(t, periods[0].opened, delay.from+minute, "seed %d", seed)
	}
}
