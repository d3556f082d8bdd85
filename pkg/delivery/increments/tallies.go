package increments

import (
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/summary"
)

// Views names the row of a summary and the histograms that count the same duration. Each may be nil.
type Views struct {
	Row        *summary.Series
	Histograms [2]*Series
}

// Tallies counts each duration once, and derives all of its views from that count. The zero value is ready to use. It is not
// safe for concurrent use.
type Tallies struct {
	all   []tally
	byKey map[tallyKey]int
}

type tallyKey struct {
	Views
	window int64
}

type tally struct {
	tallyKey
	summary.Tally
	nanos float64
}

// Observe counts a duration, unless it has no views. A negative weight retracts an earlier observation. trace may be zero.
func (ts *Tallies) Observe(views Views, windowEnd int64, nanos uint64, weight float64, trace id.Trace) {
	if views == (Views{}) {
		return
	}
	if ts.byKey == nil {
		ts.byKey = map[tallyKey]int{}
	}

	key := tallyKey{Views: views, window: windowEnd}

	i, found := ts.byKey[key]
	if !found {
		i = len(ts.all)
		ts.byKey[key] = i
		ts.all = append(ts.all, tally{tallyKey: key})
		ts.all[i].Histogram.Scale = spanseries.Schema
	}

	t := &ts.all[i]
	t.Observe(views.Row, nanos, weight, trace)
	t.nanos += weighted(nanos, weight)
}

// Flush moves the counts to the accumulators of their views.
func (ts *Tallies) Flush(sums *Accumulator, rows *summary.Accumulator) {
	for i := range ts.all {
		t := &ts.all[i]

		if t.Row != nil {
			rows.AddTally(t.Row, t.window, &t.Tally)
		}

		for _, s := range t.Histograms {
			if s != nil {
				sums.addTally(s, t)
			}
		}
	}

	*ts = Tallies{}
}

func (a *Accumulator) addTally(s *Series, t *tally) {
	w := a.window(s, t.window)
	w.nanos += t.nanos

	// Even an empty bucket marks the window as a histogram.
	w.count += t.Histogram.Zero
	a.addBucket(w, zeroBucket, t.Histogram.Zero)

	for i, weight := range t.Histogram.Buckets {
		if weight != 0 {
			w.count += weight
			a.addBucket(w, t.Histogram.First+i, weight)
		}
	}
}
