package snapshot

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
)

func TestLedgerIsProvisionalUntilItsRevision(t *testing.T) {
	series := func(name, operation, revised string, values ...float64) *Series {
		labels := map[string]string{spanseries.Service: "proxy", spanseries.SpanName: operation, spanseries.Revised: revised}

		return &Series{Series: evidence.Series{Name: name, Attributes: labels, Times: []evidence.Time{5000, 10_000}, Values: values}}
	}

	// The requests of the first window are revised after 20 s, and those of the second after 50 s.
	ledger := []*Series{
		series(spanseries.Entries, "GET /cart", "", 100, 100),
		series(spanseries.Entries, "GET /cart", spanseries.True, 2, 3),
		series(spanseries.Provisional(spanseries.Entries), "GET", "", 2, 3),
		series(spanseries.ProvisionalSeconds, "GET", "", 2*20, 3*50),
	}

	for asOf, want := range map[evidence.Time]map[string]float64{
		24_999: {"GET": 5, "GET /cart": 200},
		25_000: {"GET": 3, "GET /cart": 202},
		60_000: {"GET /cart": 205},
		0:      {"GET /cart": 205},
	} {
		s := Build(&Input{Ledger: ledger, AsOf: asOf})

		requests := map[string]float64{}
		for _, e := range s.Entries {
			requests[e.Operation] = e.Sum(e.Requests, evidence.Range{End: 10_000})
		}

		assert.Equal(t, want, requests, "as of %d", asOf)
		assert.Equal(t, []evidence.Range{{Start: 5000, End: 25_000}, {Start: 10_000, End: 60_000}}, s.Revisions)
	}
}
