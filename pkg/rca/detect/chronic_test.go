package detect_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
)

// meteredPeriods is like periods for a request metric that is exported every minute.
func (l ledger) meteredPeriods(to time.Duration) []*period {
	l.step = minute
	s := detect.NewState()

	var events []detect.Event

	for end := minute; end <= to; end += minute {
		w := detect.Window{End: monday.Add(end), Metered: l.window(end).Entries}
		for i := range w.Metered {
			w.Metered[i].Metric = "web requests"
			w.Metered[i].Step = minute
		}

		events = append(events, s.Step(w)...)
	}

	return periodsOf(events)
}

func pagesIn(periods []*period) (pages []*period) {
	for _, p := range periods {
		if p.paged != 0 {
			pages = append(pages, p)
		}
	}

	return pages
}

func TestChronicOperationPagesWhenItsRemainingSuccessesStop(t *testing.T) {
	outage := fault{from: hour, to: hour + 20*minute, failing: 1}
	sources := map[string]func(ledger, time.Duration) []*period{"ledger": ledger.periods, "metric": ledger.meteredPeriods}

	for source, periods := range sources {
		for _, failing := range []float64{0.55, 0.8} {
			broken := route{name: "POST /checkout", perSecond: 2, failing: failing, faults: []fault{outage}}

			t.Run(fmt.Sprint(source, " ", failing), func(t *testing.T) {
				for seed := range uint64(seeds) {
					pages := pagesIn(periods(ledger{seed: seed, routes: []route{busy(), broken}}, 2*hour))
					require.Len(t, pages, 1, "seed %d", seed)

					assert.Greater(t, pages[0].paged, outage.from, "seed %d", seed)
					assert.LessOrEqual(t, pages[0].paged, outage.from+6*minute, "seed %d", seed)
					assert.Greater(t, pages[0].resolved, outage.to, "seed %d", seed)
					assert.Less(t, pages[0].resolved, outage.to+20*minute, "seed %d", seed)
				}
			})
		}
	}
}

func TestChronicOperationThatDoesNotWorsenNeverPages(t *testing.T) {
	for _, change := range []float64{0, -0.3, -0.5} {
		broken := route{name: "POST /checkout", perSecond: 2, failing: 0.8, faults: []fault{{from: 10 * minute, to: day, failing: change}}}

		for seed := range uint64(seeds) {
			l := ledger{seed: seed, routes: []route{broken}}

			assert.Empty(t, pagesIn(l.periods(6*hour)), "change %v, seed %d", change, seed)
			assert.Empty(t, pagesIn(l.meteredPeriods(6*hour)), "change %v, seed %d", change, seed)
		}
	}
}
