package metricstore

import "github.com/triflow/triflow/pkg/spanseries"

// AddWithBuckets adds the increments in the range to windows, with the buckets from which quantiles are computed.
func (s DerivedSeries) AddWithBuckets(windows *spanseries.Windows, start, end int64) {
	var class spanseries.Class
	classified := false
	for p := range s.reader.Points(s.Series, start, end, 1) {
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
