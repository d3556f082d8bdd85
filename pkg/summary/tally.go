package summary

import (
	"math"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
)

// Tally holds some observations of one row and window before they are added to an Accumulator. Its buckets may be finer than
// the buckets of a row, so that other histograms can be derived from it. It is not safe for concurrent use.
type Tally struct {
	// Histogram must have at least the scale Scale.
	Histogram exphist.Histogram[float64]

	micros float64
	exampleTrace
}

// Observe is like Accumulator.Observe. s must be the same in all calls, and is nil if the observations belong to no row.
func (t *Tally) Observe(s *Series, nanos uint64, weight float64, trace id.Trace) {
	t.Histogram.Add(nanos, weight)
	t.micros += weightedMicros(nanos, weight)

	if s != nil && !math.Signbit(weight) {
		t.offer(trace, nanos, s.traits.prefersLongest)
	}
}

// AddTally has the effect of a call of Observe for each observation of t.
func (a *Accumulator) AddTally(s *Series, window int64, t *Tally) {
	r := a.row(s, window)
	r.micros += t.micros
	r.offer(t.example, t.exampleNanos, r.traits.prefersLongest)

	lowest := exphist.Index(minNanos, Scale)
	if t.Histogram.Zero != 0 {
		a.addBucket(r, lowest, t.Histogram.Zero)
	}

	for i, weight := range t.Histogram.Buckets {
		if weight != 0 {
			a.addBucket(r, max(lowest, (t.Histogram.First+i)>>(t.Histogram.Scale-Scale)), weight)
		}
	}
}
