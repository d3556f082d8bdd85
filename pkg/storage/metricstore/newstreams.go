package metricstore

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
)

const (
	// exportJitter is how far the times of the points of one export may differ, in milliseconds.
	exportJitter = 250
	// maxInitialIntervals limits the first total of a new stream to the events that its metric has in
	// this many export intervals. It allows for retries. A larger total may have been filtered until now.
	maxInitialIntervals = 10
)

// metricKey identifies one metric of one resource and scope.
type metricKey struct {
	name     string
	resource uint64
}

func (s *storedStream) metricKey() metricKey {
	_, rest := s.Attributes(s.labels)
	return metricKey{name: s.Name, resource: rest.Hash()}
}

// exportInterval summarizes the streams of a metric that have points at both ends of an interval.
type exportInterval struct {
	start int64 // in Unix ms
	// events adds up their increases in this interval or the preceding one, whichever is larger.
	events float64
}

// withInitialZero returns the points of a cumulative stream with a zero at the preceding export, if
// the stream appeared while its process was already exporting the metric. SDKs create a stream at its
// first event, but most give it the start time of the process.
//
// It uses only stored data, so a restart does not change the result.
func (r *streamReader) withInitialZero(ctx context.Context, stored *storedStream, points []Point) ([]Point, error) {
	exported := points
	if len(points) > 0 && points[0].Count() == 0 { // see writeStart
		exported = points[1:]
	}

	if len(exported) == 0 {
		return points, nil
	}

	first := exported[0]
	if first.Time <= r.Start || !first.IsFinite() || first.Count() == 0 {
		return points, nil
	}

	r.joined = nil // the following reads must not overwrite points

	interval, err := r.intervalEndingAt(stored.metricKey(), first.Time)
	if err != nil {
		return nil, err
	}

	wasStoredCompletely := interval.start > r.tenant.lastLimited.Load()+exportJitter
	isPlausible := first.Count() <= maxInitialIntervals*interval.events

	if !wasStoredCompletely || !isPlausible {
		return points, nil
	}

	hasEarlier, err := r.hasEventsBefore(ctx, stored, first.Time)
	if err != nil || hasEarlier {
		return points, err
	}

	zero := first.Sub(first)
	zero.Start = interval.start
	zero.Time = interval.start

	return slices.Insert(exported, 0, zero), nil
}

// intervalEndingAt returns the export interval of a metric that ends at a time, or zero.
func (r *streamReader) intervalEndingAt(key metricKey, at int64) (found exportInterval, err error) {
	if r.byMetric == nil {
		r.byMetric = map[metricKey][]*storedStream{}
		r.intervals = map[metricKey]map[int64]exportInterval{}
	}

	// A key is expensive, and few metrics have a new stream.
	if r.byMetric[key] == nil {
		for _, stored := range r.streams {
			if stored.Name == key.name {
				own := stored.metricKey()
				r.byMetric[own] = append(r.byMetric[own], stored)
			}
		}
	}

	if r.intervals[key] == nil {
		if r.intervals[key], err = r.readIntervals(r.byMetric[key]); err != nil {
			return found, err
		}
	}

	for end, interval := range r.intervals[key] {
		if interval.start < at && max(end-at, at-end) <= exportJitter {
			found.start = max(found.start, interval.start)
			found.events += interval.events
		}
	}

	return found, nil
}

// readIntervals returns the export intervals of the streams of one metric by their ends. It omits the
// first interval, because collection may have begun in the middle of an export.
func (r *streamReader) readIntervals(streams []*storedStream) (map[int64]exportInterval, error) {
	intervals := map[int64]exportInterval{}

	for _, stored := range streams {
		points, err := r.readPoints(stored, r.Start-r.lookback)
		if err != nil {
			return nil, err
		}

		points = slices.DeleteFunc(points, func(p Point) bool { return !p.IsFinite() })

		for i := 2; i < len(points); i++ {
			earlier, start, end := points[i-2], points[i-1], points[i]
			if end.Time-earlier.Time >= r.lookback {
				continue
			}

			interval := intervals[end.Time]
			interval.start = max(interval.start, start.Time)
			interval.events += max(0, start.Count()-earlier.Count(), end.Count()-start.Count())
			intervals[end.Time] = interval
		}
	}

	return intervals, nil
}

// hasEventsBefore reports whether the last retained point of a stream before a time is other than zero.
func (r *streamReader) hasEventsBefore(ctx context.Context, stored *storedStream, at int64) (bool, error) {
	ref := r.tenant.newStreamRef(stored.countLabels(), stored.isDelta())
	if ref == nil {
		return true, nil // they cannot be ruled out
	}

	last, err := r.store.ReadLatestPoints(ctx, ref, at-r.store.opts.Retention.Milliseconds(), at-1, 1)

	return len(last) > 0 && last[0].Count() != 0, err
}

// countLabels returns the stored labels of the series that counts the events of s, which has points.
func (s *storedStream) countLabels() labels.Labels {
	series := s.series[restore.Part{Suffix: "_count"}]
	if series == nil {
		series = s.series[restore.Part{}]
	}

	if series.rows != nil {
		return series.rows.Labels
	}

	return series.samples.Labels()
}
