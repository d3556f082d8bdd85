// Package baseline defines the normal behavior of a time series. Opening an incident, explaining it,
// closing it and verifying a remediation all use this definition.
//
// The baseline of a point consists of the earlier points outside abnormal runs, so a long outage never
// becomes normal. Levels have a t distribution on a logarithmic scale, and events an overdispersed
// Poisson distribution. A Track is not modified by its methods, which are safe for concurrent use.
package baseline

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// Resolution is the shortest interval that a track distinguishes.
	Resolution = evidence.Resolution
	// MinDuration is the shortest run. A pause of up to 10 s, as caused by a garbage collection or a
	// busy scheduler, affects at most three windows.
	MinDuration = 4 * Resolution
	// Staleness is the time after which a point says nothing about the next, as in Prometheus.
	Staleness = 5 * time.Minute
	// Smoothing is the longest time for which a momentary spike raises a gauge that is sampled more
	// often than it is averaged: the customary window of one minute, and one scrape interval.
	Smoothing = evidence.Smoothing
	// MinPoints and MaxPoints limit the number of points from which a scan estimates the baseline.
	MinPoints = 4
	MaxPoints = 360
	// GrossFactor is the increase that matters whatever a quantity measures.
	GrossFactor = 4

	// maxOutage is the longest time without any telemetry across which a run continues.
	maxOutage = 15 * time.Minute
	// recoveryTime is the normal time that ends a run.
	recoveryTime = 3 * Resolution
)

// Effect is the smallest deviation that matters. A value must exceed both Factor and Increase.
type Effect struct {
	Factor   float64 // relative to the baseline, above 1
	Increase float64 // in the unit of the series
	Duration time.Duration
	// Saturated, if positive, is the value from which a resource is exhausted.
	Saturated float64
	// Leak, if positive, is the increase from which a multiple of the normal memory usage is a leak.
	Leak float64
}

// Limit returns the highest value that does not differ from level by a relevant amount.
func (e Effect) Limit(level float64) float64 { return max(level*e.Factor, level+e.Increase) }

// Track is a sequence of points, about Resolution or more apart, in which an increase is harmful.
// Values must not be negative.
type Track struct {
	Times  []evidence.Time
	Values []float64
	Counts []float64 // the requests or seconds behind each value; may be empty
	Step   time.Duration
	Effect Effect
	// Events is true if the values are events per unit of count, such as an error ratio.
	Events bool
	// Received has the sorted times at which any entity has data of the same source.
	Received []evidence.Time
}

// NewTrack returns the track of the given points, which it may share. Times must be increasing.
func NewTrack(times []evidence.Time, values, counts []float64, e Effect) *Track {
	t := &Track{Times: times, Values: values, Counts: counts, Step: Interval(times), Effect: e}
	if t.Step < Resolution*4/5 {
		t.downsample()
	}

	t.Step = max(t.Step.Round(time.Second), Resolution)
	return t
}

// Interval estimates the median distance between sorted times. It is a minute for a single time.
func Interval(times []evidence.Time) time.Duration {
	const samples = 64
	steps := make([]time.Duration, 0, samples)
	for i := 1; i < len(times); i += len(times)/samples + 1 {
		steps = append(steps, times[i].Sub(times[i-1]))
	}
	if len(steps) == 0 {
		return time.Minute
	}
	slices.Sort(steps)
	return steps[(len(steps)-1)/2]
}

// downsample replaces the points of each window with their mean.
func (t *Track) downsample() {
	raw := *t
	t.Times = nil
	t.Values = nil
	t.Counts = nil
	var sum, count float64
	for i, at := range raw.Times {
		sum += raw.Values[i] * raw.count(i)
		count += raw.count(i)
		if count == 0 || i+1 < len(raw.Times) && windowEnd(raw.Times[i+1]) == windowEnd(at) {
			continue
		}

		t.Times = append(t.Times, at)
		t.Values = append(t.Values, sum/count)
		if len(raw.Counts) > 0 {
			t.Counts = append(t.Counts, count)
		}

		sum, count = 0, 0
	}
}

func windowEnd(t evidence.Time) evidence.Time {
	const width = evidence.Time(Resolution / time.Millisecond)
	return (t + width - 1) / width * width
}

func (t *Track) count(i int) float64 {
	if len(t.Counts) == 0 {
		return 1
	}
	return t.Counts[i]
}

// bounds returns the indexes [from, to) of the points in r.
func (t *Track) bounds(r evidence.Range) (from, to int) {
	return (&evidence.Series{Times: t.Times}).Bounds(r)
}

// Points returns the number of points that cover d. It is at least 2, because one point does not
// show how long a deviation lasted.
func (t *Track) Points(d time.Duration) int { return max(2, int((d+t.Step-1)/t.Step)) }

// sustained returns the number of abnormal points that show a deviation of duration d. A brief pause
// can affect two adjacent points, so a third is required where it is available soon.
func (t *Track) sustained(d time.Duration) int {
	if t.Step < MinDuration {
		return max(3, t.Points(d))
	}
	return t.Points(d)
}

// followsGap reports whether the series had stopped before point i. An outage of all telemetry, as
// during a restart of Triflow, says nothing about the series.
func (t *Track) followsGap(i int) bool {
	gap := t.Times[i].Sub(t.Times[i-1])
	if gap <= max(Staleness, 2*MinPoints*t.Step) {
		return false
	}
	// Senders stop and resume at slightly different times.
	next, _ := slices.BinarySearch(t.Received, t.Times[i-1].Add(Smoothing))
	return gap > maxOutage || next < len(t.Received) && t.Times[i].Sub(t.Received[next]) > Smoothing
}

// Quantile interpolates the q-quantile of sorted, which must not be empty (type 7 of Hyndman and Fan
// 1996).
func Quantile(sorted []float64, q float64) float64 {
	position := q * float64(len(sorted)-1)
	i := int(position)
	return sorted[i] + (position-float64(i))*(sorted[min(i+1, len(sorted)-1)]-sorted[i])
}

// Median returns the median of values, which must not be empty.
func Median(values []float64) float64 { return Quantile(sortedCopy(values), 0.5) }

func sortedCopy(values []float64) []float64 {
	sorted := slices.Clone(values)
	slices.Sort(sorted)
	return sorted
}

// Exceeds is a soft threshold. It is 0.5 if x equals threshold, 0.06 at half and 0.94 at twice that.
func Exceeds(x, threshold float64) float64 {
	if x <= 0 {
		return 0
	}
	return 1 / (1 + math.Pow(threshold/x, 4))
}
