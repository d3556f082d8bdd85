package metricstore

import (
	"iter"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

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
