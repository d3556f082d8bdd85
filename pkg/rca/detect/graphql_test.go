package detect_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOrdinaryHarmWithoutGraphQLOperationDoesNotPage(t *testing.T) {
	for name, unnamed := range map[string]route{
		"frequent failures":      {name: "POST /", perSecond: 0.2, failing: 1},
		"rare failures":          {name: "POST /", perSecond: 0.005, failing: 1},
		"rare hangs":             {name: "POST /", perSecond: 0.005, faults: []fault{{to: day, slower: 50}}},
		"slow anonymous queries": {name: "POST /", perSecond: 0.3, faults: []fault{{to: day, slower: 10}}},
	} {
		routes := []route{unnamed, {name: "POST / [query Cart]", perSecond: 5}}

		for seed := range uint64(seeds) {
			assert.Empty(t, pagesIn(ledger{seed: seed, routes: routes}.periods(3*hour)), "%s, seed %d", name, seed)
		}
	}
}

func TestHarmWithoutGraphQLOperationPagesOnce(t *testing.T) {
	const from, to = hour, hour + 10*minute

	for name, unnamed := range map[string]route{
		"failures": {name: "POST /", perSecond: 0.05, failing: 1, faults: []fault{{from: from, to: to, traffic: 50}}},
		"hangs":    {name: "POST /", perSecond: 1e-9, faults: []fault{{from: from, to: to, traffic: 2.5e9, slower: 50}}},
	} {
		routes := []route{unnamed, {name: "POST / [query Cart]", perSecond: 5, faults: []fault{{from: from, to: to, traffic: 0.5}}}}

		for seed := range uint64(seeds) {
			pages := pagesIn(ledger{seed: seed, routes: routes}.periods(2 * hour))
			require.Len(t, pages, 1, "%s, seed %d", name, seed)

			assert.Less(t, pages[0].paged, from+2*minute, "%s, seed %d", name, seed)
			assert.Greater(t, pages[0].resolved, to, "%s, seed %d", name, seed)
			assert.Less(t, pages[0].resolved, to+5*minute, "%s, seed %d", name, seed)
		}
	}
}
