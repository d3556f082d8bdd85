package loop

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/summary"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	// settleMillis is the wait for the other rows of a window that is out of order. They retract some of the first ones.
	settleMillis = watermark.Grace / int64(time.Millisecond)
	// maxAheadMillis is the furthest that the rows of a right clock are ahead.
	maxAheadMillis = int64(summary.DeliveryTime/time.Millisecond) + 2*stepMillis
	// maxArrivals limits the windows and writers that wait. Further rows that are out of order are not judged.
	maxArrivals = 10_000

	// Rows that are later than eventtime.MaxLateness count only if they belong to a stream: their lag has stayed within one
	// multiple of steadyTime for streamTime, without a pause of over maxStreamPause. A recording has more than maxLags lags.
	streamTime     = 45 * time.Second
	maxStreamPause = 65 * time.Second
	maxLags        = 16
)

// source is the rows of one writer for one window.
type source struct {
	window int64
	writer uint64
}

// arrival describes the stored rows of a source that may not have been read.
type arrival struct {
	// sequence is the first of their flushes, and stored its wall-clock time.
	sequence uint64
	stored   int64
}

// arrivals finds the rows that are out of order: those of a window that has been judged, and those of a clock that is
// ahead. It is safe for concurrent use.
type arrivals struct {
	mu      sync.Mutex // guards all fields
	waiting map[source]arrival
	// judged is the latest window that the loop has read or is reading.
	judged int64
	// lags has the wall-clock times of the first and the latest very late rows, by their lag in multiples of steadyTime.
	lags map[int64]summary.Range
}

// note records the blocks of a stored request. now is the wall-clock time.
func (a *arrivals) note(in *anomalyv1.AddIncrementsRequest, now int64) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.waiting == nil {
		a.waiting = map[source]arrival{}
		a.lags = map[int64]summary.Range{}
	}

	maps.DeleteFunc(a.lags, func(_ int64, seen summary.Range) bool { return now-seen.End > maxStreamPause.Milliseconds() })

	for _, b := range in.GetSummaries() {
		s := source{b.GetWindow(), metricstore.SummaryWriter(in)}

		isRecent := s.window > a.judged-eventtime.MaxLateness.Milliseconds()
		isLate := s.window <= a.judged && (a.isOfStream(now-s.window, now) || isRecent)
		isAhead := s.window > now+maxAheadMillis

		if _, isNoted := a.waiting[s]; s.window != 0 && (isLate || isAhead) && !isNoted && len(a.waiting) < maxArrivals {
			a.waiting[s] = arrival{sequence: in.GetSequence(), stored: now}
		}
	}
}

// isOfStream records the lag of some rows. It reports whether their sender has a steady lag, as one with a wrong clock has.
func (a *arrivals) isOfStream(lag, now int64) bool {
	if lag > maxSteadyLag.Milliseconds() || lag < (eventtime.MaxLateness-steadyTime).Milliseconds() {
		return false
	}

	key := lag / steadyTime.Milliseconds()
	a.lags[key] = summary.Range{Start: cmp.Or(a.lags[key].Start, now), End: now}

	// The lag may be close to a multiple.
	longest := max(a.lags[key-1].Duration(), a.lags[key].Duration(), a.lags[key+1].Duration())

	return longest >= streamTime && len(a.lags) <= maxLags
}

// advance must precede the reading of the windows up to a time. Their rows that are stored afterward are noted.
func (a *arrivals) advance(judged int64) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.judged = judged
}

// settled returns the sources that have waited for long enough at a wall-clock time.
func (a *arrivals) settled(now int64) map[source]arrival {
	a.mu.Lock()
	defer a.mu.Unlock()

	found := maps.Clone(a.waiting)
	maps.DeleteFunc(found, func(_ source, at arrival) bool { return now-at.stored < settleMillis })

	return found
}

// remove must precede the reading of some sources.
func (a *arrivals) remove(sources map[source]arrival) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for s := range sources {
		delete(a.waiting, s)
	}
}

// windowsOf returns the windows of some sources.
func windowsOf(sources map[source]arrival) (ranges summary.Ranges) {
	for s := range sources {
		ranges = append(ranges, summary.Range{Start: s.window - stepMillis, End: s.window})
	}

	return union(slices.Clip(ranges))
}
