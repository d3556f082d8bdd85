package metricstore

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

const (
	// exportJitter is how far the times of the points of one export may differ, in milliseconds.
	exportJitter = 250
	// maxInitialIntervals limits the first total of a new stream to the events that its metric has in
	// this many export intervals. It allows for retries. A larger total may have been filtered until now.
	maxInitialIntervals = 10
)

// byMetric groups the cumulative streams by their metric, resource and scope. All other streams form one group.
func (r *streamReader) byMetric() map[metricKey][]*storedStream {
	groups := map[metricKey][]*storedStream{}
	pointLabels := map[*translate.Descriptor][]string{}

	for _, stored := range r.streams {
		var key metricKey

		if stored.Temporality(stored.isDelta()) == translate.Cumulative {
			if pointLabels[stored.Descriptor] == nil {
				pointLabels[stored.Descriptor] = stored.PointLabels()
			}

			key.name = stored.Name
			key.resource, r.buf = stored.labels.HashWithoutLabels(r.buf, pointLabels[stored.Descriptor]...)
		}

		groups[key] = append(groups[key], stored)
	}

	return groups
}

// metricKey identifies one metric of one resource and scope.
type metricKey struct {
	name     string
	resource uint64
}

// streamStarts finds the streams of one metric that began after the others. Times are in Unix ms.
type streamStarts struct {
	// first has the time of the first exported point of each stream, or 0 if that point has no events or precedes the range.
	first []int64
	// established is the earliest time at which a stream has had two points.
	established int64
}

func newStreamStarts(streams int) streamStarts {
	return streamStarts{first: make([]int64, streams), established: math.MaxInt64}
}

func (s *streamStarts) add(stream int, points []Point, after int64) {
	if len(points) > 1 {
		s.established = min(s.established, points[1].Time)
	}

	if exported := withoutStart(points); len(exported) > 0 {
		if p := exported[0]; p.Time > after && p.IsFinite() && p.Count() != 0 {
			s.first[stream] = p.Time
		}
	}
}

// late returns the indexes of the streams that began after another had been established.
func (s *streamStarts) late() (streams []int) {
	for i, first := range s.first {
		if first > s.established {
			streams = append(streams, i)
		}
	}

	return streams
}

// withoutStart omits the zero of sampleWriter.writeStart.
func withoutStart(points []Point) []Point {
	if len(points) > 0 && points[0].Count() == 0 {
		return points[1:]
	}

	return points
}

// exportInterval summarizes the streams of a metric that have points at both ends of an interval.
type exportInterval struct {
	start int64 // in Unix ms
	// events adds up their increases in this interval or the preceding one, whichever is larger.
	events float64
}

// addInitialZeros replaces the columns of the late streams of one metric, so that they begin with a zero at the preceding
// export. SDKs create a stream at its first event, but most give it the start time of the process.
//
// It uses only stored data, so a restart does not change the result.
func (r *streamReader) addInitialZeros(ctx context.Context, streams []*storedStream, late []int, columns []restore.Columns) error {
	if len(late) == 0 {
		return nil
	}

	intervals, err := r.readIntervals(streams)
	if err != nil {
		return err
	}

	for _, i := range late {
		points, err := r.readPoints(streams[i], r.Start-r.lookback)
		if err != nil {
			return err
		}

		// A write since the first read may have changed the points.
		exported := withoutStart(points)
		if len(exported) == 0 {
			continue
		}

		first := exported[0]
		interval := intervalEndingAt(intervals, first.Time)

		wasStoredCompletely := interval.start > r.tenant.lastLimited.Load()+exportJitter
		isPlausible := first.Count() <= maxInitialIntervals*interval.events

		if !wasStoredCompletely || !isPlausible {
			continue
		}

		hasEarlier, err := r.hasEventsBefore(ctx, streams[i], first.Time)
		if err != nil {
			return err
		}
		if hasEarlier {
			continue
		}

		zero := first.Sub(first)
		zero.Start = interval.start
		zero.Time = interval.start

		columns[i] = restore.ToColumns(slices.Insert(exported, 0, zero), translate.Cumulative, r.Start)
	}

	return nil
}

// intervalEndingAt returns the export interval that ends at a time, or zero.
func intervalEndingAt(intervals map[int64]exportInterval, at int64) (found exportInterval) {
	for end, interval := range intervals {
		if interval.start < at && max(end-at, at-end) <= exportJitter {
			found.start = max(found.start, interval.start)
			found.events += interval.events
		}
	}

	return found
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
	counts := stored.countLabels()

	d, _ := r.descriptor(counts.Get(model.MetricNameLabel))
	if d.Kind == otlp.MetricNone {
		return true, nil // they cannot be ruled out
	}

	// This reference selects only the series of the count.
	ref := &StreamRef{Descriptor: d, Delta: stored.isDelta(), labels: counts, isOneSeries: true}
	ref.ID, r.buf = counts.HashWithoutLabels(r.buf, d.BoundLabel())

	last, err := r.store.ReadLatestPoints(ctx, ref, at-r.store.opts.Retention.Milliseconds(), at-1, 1)

	return len(last) > 0 && last[0].Count() != 0, err
}

// countLabels returns the stored labels of the series that counts the events of s, which has points.
func (s *storedStream) countLabels() labels.Labels {
	series := cmp.Or(s.seriesOf(restore.Part{Suffix: "_count"}), s.seriesOf(restore.Part{}))
	if series.rows != nil {
		return series.rows.Labels
	}

	return series.samples.Labels()
}
