package metricstore

import (
	"context"
	"errors"
	"iter"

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

// Last returns the end of the last window with an increase. It usually reads nothing from disk if the series has no
// later one.
func (s DerivedSeries) Last(start, end int64) (at int64, ok bool) {
	return s.reader.Last(s.Series, start, end)
}

// AddWithBuckets adds the increments in the range to windows, with the buckets from which quantiles are computed.
func (s DerivedSeries) AddWithBuckets(windows *spanseries.Windows, start, end int64) {
	s.addPoints(windows, s.reader.Points(s.Series, start, end, 1))
}

// AddWithoutBuckets is like AddWithBuckets for callers that need no quantiles.
func (s DerivedSeries) AddWithoutBuckets(windows *spanseries.Windows, start, end int64) {
	s.addPoints(windows, s.reader.PointsWithoutBuckets(s.Series, start, end))
}

func (s DerivedSeries) addPoints(windows *spanseries.Windows, points iter.Seq[pointdb.Point]) {
	var class spanseries.Class
	classified := false
	for p := range points {
		if !classified { // many series have no points in a short range
			class = spanseries.Classify(s.Labels.Get)
			classified = true
		}

		totals := windows.Ensure(p.Time)
		if p.H == nil {
			totals.AddSum(class, p.F, 0)
		} else if totals.AddSum(class, p.H.Count, p.H.Sum) {
			totals.Durations.AddNativeBuckets(p.H)
		}
	}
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
