package episode

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minDuration is the shortest episode. A pause of up to 10 s, as caused by a garbage collection
	// or a busy scheduler, affects at most three windows.
	minDuration = 4 * Resolution
	// recoveryTime is the normal time that ends an episode.
	recoveryTime = 3 * Resolution
	// staleness is the time after which a point says nothing about the next, as in Prometheus.
	staleness = 5 * time.Minute

	// minBaseline and maxBaseline limit the number of points from which a model is estimated.
	minBaseline = 4
	maxBaseline = 360
	// minSignificance is the significance below which a run is considered normal.
	minSignificance = 4
)

// track is a sequence of points, about Resolution or more apart, in which an increase is harmful.
type track struct {
	source evidence.Source
	times  []evidence.Time
	values []float64
	counts []float64 // the events behind each value; may be empty
	step   time.Duration
}

// newTrack returns the track of one column of s.
func newTrack(s *evidence.Series, values []float64) *track {
	t := &track{s.Source, s.Times, values, s.Counts, medianStep(s.Times)}
	if t.step < Resolution*4/5 {
		t.downsample()
	}
	t.step = max(t.step.Round(time.Second), Resolution)
	return t
}

func medianStep(times []evidence.Time) time.Duration {
	const samples = 32
	steps := make([]time.Duration, 0, samples)
	for i := 1; i < len(times); i += len(times)/samples + 1 {
		steps = append(steps, times[i].Sub(times[i-1]))
	}
	if len(steps) == 0 {
		return Resolution
	}
	slices.Sort(steps)
	return steps[(len(steps)-1)/2]
}

// downsample replaces the points of each window with their mean.
func (t *track) downsample() {
	raw := *t
	t.times, t.values, t.counts = nil, nil, nil
	var sum, count float64
	for i, at := range raw.times {
		sum, count = sum+raw.values[i]*raw.count(i), count+raw.count(i)
		if count == 0 || i+1 < len(raw.times) && windowEnd(raw.times[i+1]) == windowEnd(at) {
			continue
		}
		t.times, t.values = append(t.times, at), append(t.values, sum/count)
		if len(raw.counts) > 0 {
			t.counts = append(t.counts, count)
		}
		sum, count = 0, 0
	}
}

func windowEnd(t evidence.Time) evidence.Time {
	const width = evidence.Time(Resolution / time.Millisecond)
	return (t + width - 1) / width * width
}

func (t *track) count(i int) float64 {
	if len(t.counts) == 0 {
		return 1
	}
	return t.counts[i]
}

// points returns the number of points that cover d. It is at least 2, because one point does not
// show how long a deviation lasted.
func (t *track) points(d time.Duration) int { return max(2, int((d+t.step-1)/t.step)) }

// sustained returns the number of abnormal points that show a deviation of duration d. A brief pause
// can affect two adjacent points, so a third is required where it is available soon.
func (t *track) sustained(d time.Duration) int {
	if t.step < minDuration {
		return max(3, t.points(d))
	}
	return t.points(d)
}

// fewerTests returns the significance that a track gains because it has fewer chances of a false
// episode than Threshold assumes. Up to a minute, the bursts that single points show cancel the gain.
func (t *track) fewerTests() float64 {
	if t.step <= Smoothing {
		return 0
	}
	return math.Log10(float64(t.step) / float64(Resolution))
}

func (t *track) maxGap() time.Duration { return max(staleness, 2*minBaseline*t.step) }

func (t *track) followsGap(i int) bool { return t.times[i].Sub(t.times[i-1]) > t.maxGap() }

func (t *track) rangeOf(r run) evidence.Range {
	return evidence.Range{Start: max(t.times[r.from-1], t.times[r.from].Add(-t.step)), End: t.times[r.to-1]}
}

// run is an interval [from, to) of a track that begins and ends with an abnormal point.
type run struct {
	from, to     int
	open         bool // the track ends before a recovery
	significance float64
	// before and during are the typical values of the baseline and the run.
	before, during float64
}

// model describes the normal points of a track.
type model interface {
	// fit estimates the model from the points with the given indexes.
	fit(baseline []int)
	abnormal(i int) bool
	// follow returns the run that begins at or after the abnormal point i.
	follow(i int) run
}

// scan returns the runs of t that are significant and not harmless. All other points extend the
// baseline, except for abnormal points during a known incident.
func (f *finder) scan(t *track, m model, harmless func(run) bool) []run {
	var runs []run
	baseline, fitted := make([]int, 0, len(t.times)), 0
	for i := f.firstNormal(t); i < len(t.times); {
		// Fitting only after the baseline has grown by a quarter keeps the cost linear, and keeps
		// the beginning of a gradual fault out of the model.
		if n := len(baseline); n >= minBaseline && n-fitted > min(fitted, maxBaseline)/4 {
			m.fit(baseline[max(0, n-maxBaseline):])
			fitted = n
		}
		if fitted == 0 || !m.abnormal(i) {
			baseline = append(baseline, i)
			i++
			continue
		}
		r := m.follow(i)
		if r.significance >= minSignificance {
			r.significance = (r.significance + t.fewerTests()) / t.recurrence(r)
		}
		if r.significance >= minSignificance && !harmless(r) {
			runs = append(runs, r)
		} else if !slices.ContainsFunc(f.known, t.rangeOf(r).Overlaps) {
			for ; i < r.to; i++ {
				baseline = append(baseline, i)
			}
		}
		i = r.to
	}
	return runs
}

// firstNormal returns the index of the first point after a known incident in which t begins, or 0 if
// there is no such incident or too little data after it.
func (f *finder) firstNormal(t *track) int {
	first := 0
	for _, k := range f.known {
		if after, _ := slices.BinarySearch(t.times, k.End+1); len(t.times)-after > 2*minBaseline && k.Contains(t.times[first]) {
			first = after
		}
	}
	return first
}

// quantile interpolates the q-quantile of sorted, which must not be empty.
func quantile(sorted []float64, q float64) float64 {
	position := q * float64(len(sorted)-1)
	i := int(position)
	return sorted[i] + (position-float64(i))*(sorted[min(i+1, len(sorted)-1)]-sorted[i])
}

func median(values []float64) float64 {
	sorted := slices.Clone(values)
	slices.Sort(sorted)
	return quantile(sorted, 0.5)
}
