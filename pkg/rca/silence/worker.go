package silence

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minWorkerSilence exceeds a restart of a worker and a run that takes unusually long.
	minWorkerSilence = 5 * time.Minute
	// minWorkerActivity is the time for which a worker must have worked to be expected to continue.
	// Shorter activity may be a batch.
	minWorkerActivity = 2 * minWorkerSilence
)

// isBetweenRuns reports whether a long run or a lack of work can explain a silence. A span is exported only
// when it ends, so a worker in a long run or a long poll sends nothing. Metrics are exported regardless.
func (f *finder) isBetweenRuns(s silence) bool {
	if s.source == evidence.Metrics {
		return false
	}
	if f.hasSpanInProgress(s.entity, s.Range) {
		return true
	}
	if !f.isWorker(s.entity) {
		return false
	}

	isShort := s.Duration() < minWorkerSilence
	mayBeBatch := lastActivity(s.active) < minWorkerActivity
	return isShort || mayBeBatch || f.hasEmptyBacklog(s.entity, s.Range)
}

// lastActivity returns the length of the last period of the sorted times that has no long pause.
func lastActivity(times []evidence.Time) time.Duration {
	const minPauses = 3

	longPause := max(minWorkerSilence, minPauses*baseline.Interval(times))

	first := len(times) - 1
	for first > 0 && times[first].Sub(times[first-1]) < longPause {
		first--
	}
	return times[len(times)-1].Sub(times[first])
}

// hasEmptyBacklog reports whether an entity has backlog metrics in r, and all of them end at zero.
func (f *finder) hasEmptyBacklog(entity string, r evidence.Range) bool {
	isMeasured := false

	for i := range f.Snapshot.Series {
		s := &f.Snapshot.Series[i]
		isOwnMetric := s.Entity == entity && s.Signal == ""
		if !isOwnMetric || s.MetricMeaning().Class != semantics.Lag {
			continue
		}

		// A worker that hangs may stop exporting after a last empty backlog.
		from, to := s.Bounds(evidence.Range{Start: r.Start.Add(r.Duration() / 2), End: r.End})
		if from == to {
			continue
		}
		if s.Values[to-1] > 0 {
			return false
		}

		isMeasured = true
	}
	return isMeasured
}

// hasSpanInProgress reports whether a sampled span of an entity covers most of r.
func (f *finder) hasSpanInProgress(entity string, r evidence.Range) bool {
	for _, t := range f.Snapshot.Traces {
		for _, s := range t.Spans {
			start := t.Start.Add(s.Offset)
			end := start.Add(s.Duration)
			overlap := min(end, r.End).Sub(max(start, r.Start))
			if s.Entity == entity && 2*overlap > r.Duration() {
				return true
			}
		}
	}
	return false
}

// isWorker reports whether an entity is a workload whose sampled spans show no requests or messages.
func (f *finder) isWorker(id string) bool {
	if !f.isWorkload(id) || f.isCalled(id, synchronously) || f.isCalled(id, asynchronously) {
		return false
	}

	isTraced, serves := f.inTraces(id)
	return isTraced && !serves
}

// isStalledWorker reports whether a worker stopped working at regular intervals, although its metrics
// show that it still exists. Work that arrives irregularly may simply have run out.
func (f *finder) isStalledWorker(s silence) bool {
	if s.source != evidence.Spans || !f.isWorker(s.entity) || f.isBetweenRuns(s) || f.wasScaled(s) {
		return false
	}

	// The metrics of a deleted workload continue for a short time.
	late := evidence.Range{Start: s.Start.Add(minWorkerSilence / 2), End: s.End}
	showsExistence := func(metric evidence.Series) bool {
		return metric.Entity == s.entity && metric.Source == evidence.Metrics && len(late.Select(metric.Times)) > 0
	}
	return isRegular(s.active) && slices.ContainsFunc(f.Snapshot.Series, showsExistence)
}

// isRegular reports whether nearly all distances between sorted times are within a window of their median.
func isRegular(times []evidence.Time) bool {
	const minShare = 0.95

	usual := baseline.Interval(times)
	regular := 0
	for i := 1; i < len(times); i++ {
		if (times[i].Sub(times[i-1]) - usual).Abs() <= baseline.Resolution {
			regular++
		}
	}
	return float64(regular) >= minShare*float64(len(times)-1)
}
