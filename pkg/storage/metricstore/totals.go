package metricstore

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

// DerivedSeries is a series written by AddIncrements. Its methods take ranges (start, end] in Unix
// milliseconds and are not safe for concurrent use.
type DerivedSeries struct {
	pointdb.Series
	reader *pointdb.Reader
}

// ViewDerived calls view with the series that match any of the sets, in the order of their positions on
// disk. They are valid during the call. It is cheaper than ReadIncrements for callers that need no buckets.
func (s *Store) ViewDerived(ctx context.Context, sets [][]*labels.Matcher, view func([]DerivedSeries) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	t := s.tenant(tenant.FromContext(ctx))
	if t == nil {
		return view(nil)
	}

	r, err := t.derived.NewReader()
	if err != nil {
		return err
	}

	selected := t.derived.SelectInStorageOrder(sets...)
	found := make([]DerivedSeries, len(selected))
	for i, series := range selected {
		found[i] = DerivedSeries{series, r}
	}
	return errors.Join(view(found), r.Close())
}

// Increased reports whether the series increased in the range.
func (s DerivedSeries) Increased(start, end int64) bool {
	return s.reader.HasPoints(s.Series, start, end)
}

// Last returns the time of the last increase in the range, or start if there is none.
func (s DerivedSeries) Last(start, end int64) int64 {
	if sums := s.reader.Sums(s.Series, start, end, 0); len(sums) > 0 {
		return sums[len(sums)-1].Time
	}
	return start
}

// Sums returns the positive increment of each window in the range, without buckets. The result is valid until the
// next call on any series of the view.
func (s DerivedSeries) Sums(start, end int64) []pointdb.Sum {
	return s.reader.Sums(s.Series, start, end, 1)
}

// AddTo adds the increments in the range to windows, without their buckets. It does not allocate if
// windows has enough capacity.
func (s DerivedSeries) AddTo(windows *spanseries.Windows, start, end int64) {
	sums := s.Sums(start, end)
	if len(sums) == 0 {
		return
	}

	*windows = slices.Grow(*windows, max(0, len(sums)-len(*windows)))
	class := spanseries.Classify(s.Labels.Get)
	for _, sum := range sums {
		windows.Ensure(sum.Time).AddSum(class, sum.Count, sum.Total)
	}
}

// Histograms yields the time and the increment of each window in the range, if the series is a histogram with
// spanseries.Schema. A histogram is valid until the next iteration. Loops must not be nested.
func (s DerivedSeries) Histograms(start, end int64) iter.Seq2[int64, *histogram.FloatHistogram] {
	return func(yield func(int64, *histogram.FloatHistogram) bool) {
		for p := range s.reader.Points(s.Series, start, end, 1) {
			if p.H != nil && !yield(p.Time, p.H) {
				return
			}
		}
	}
}
