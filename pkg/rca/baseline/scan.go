package baseline

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// MinSignificance is the significance below which a run is considered normal.
const MinSignificance = 4

// Run is an interval [From, To) of a track that begins and ends with an abnormal point.
type Run struct {
	From, To int
	// Open is true if the track ends before a recovery.
	Open bool
	// Significance is -log10 of the probability of such a run in healthy data.
	Significance float64
	// Before and During are the typical values of the baseline and the run.
	Before, During float64
}

// Range returns the time that r covers.
func (t *Track) Range(r Run) evidence.Range {
	return evidence.Range{Start: max(t.Times[r.From-1], t.Times[r.From].Add(-t.Step)), End: t.Times[r.To-1]}
}

// model describes the normal points of a track.
type model interface {
	// fit estimates the model from the points with the given indexes.
	fit(baseline []int)
	abnormal(i int) bool
	// follow returns the run that begins at or after the abnormal point i.
	follow(i int) Run
	// compare tests the points [from, to) against the normal level multiplied by load.
	compare(from, to int, load float64) Shift
}

func (t *Track) model() model {
	if t.Events {
		return &countModel{Track: t}
	}
	return newLevelModel(t)
}

// Scan returns the runs of t that are significant and not harmless. All other points extend the
// baseline, except for abnormal points during the known incidents.
func (t *Track) Scan(known []evidence.Range, harmless func(Run) bool) []Run {
	if !t.variesEnough() {
		return nil
	}
	var runs []Run
	m := t.model()
	baseline := make([]int, 0, len(t.Times))
	fitted := 0
	for i := t.firstNormal(known); i < len(t.Times); {
		// Fitting only after the baseline has grown by a quarter keeps the cost linear, and keeps
		// the beginning of a gradual fault out of the model.
		if n := len(baseline); n >= MinPoints && n-fitted > min(fitted, MaxPoints)/4 {
			m.fit(baseline[max(0, n-MaxPoints):])
			fitted = n
		}
		if fitted == 0 || !m.abnormal(i) {
			baseline = append(baseline, i)
			i++
			continue
		}

		r := m.follow(i)
		if r.Significance >= MinSignificance {
			r.Significance = (r.Significance + t.fewerTests()) / t.recurrence(r)
		}

		normal := true
		if r.Significance >= MinSignificance && !harmless(r) {
			runs = append(runs, r)
			// Runs begin and end with events. Omitting those that occur by chance would leave only the
			// points without events, and make every further event significant.
			normal = t.Events && r.Significance < 2*MinSignificance
		}
		if normal && !slices.ContainsFunc(known, t.Range(r).Overlaps) {
			for ; i < r.To; i++ {
				baseline = append(baseline, i)
			}
		}

		i = r.To
	}
	return runs
}

// variesEnough reports whether enough points exceed the lowest one by a relevant amount to form a run.
// Most series need no model, because they do not.
func (t *Track) variesEnough() bool {
	if len(t.Values) == 0 {
		return false
	}

	limit := t.Effect.Limit(slices.Min(t.Values))
	high := 0
	for _, v := range t.Values {
		if v >= limit {
			high++
		}
	}
	return high >= t.sustained(t.Effect.Duration)
}

// firstNormal returns the index of the first point after a known incident in which t begins, or 0 if
// there is no such incident or too little data after it.
func (t *Track) firstNormal(known []evidence.Range) int {
	first := 0
	for _, k := range known {
		if _, after := t.bounds(k); len(t.Times)-after > 2*MinPoints && k.Contains(t.Times[first]) {
			first = after
		}
	}
	return first
}

// fewerTests returns the significance that a track gains because it has fewer chances of a false run
// than one with a point per window. Up to a minute, the bursts that single points show cancel the gain.
func (t *Track) fewerTests() float64 {
	if t.Step <= Smoothing {
		return 0
	}
	return math.Log10(float64(t.Step) / float64(Resolution))
}

// recurrence returns the factor by which other excursions to a similar level reduce the significance
// of r. One may be another fault, but several are the normal behavior of the series. It applies to
// slowly sampled tracks, in which the duration does not distinguish a fault from a spike.
func (t *Track) recurrence(r Run) float64 {
	if t.Step < MinDuration {
		return 1
	}

	level := r.Before + (r.During-r.Before)/2
	excursions := 0.0
	for i := max(0, r.From-MaxPoints); i < min(len(t.Values), r.To+MaxPoints); i++ {
		if (i < r.From-1 || i >= r.To) && t.Values[i] >= level && (i == 0 || t.Values[i-1] < level) {
			excursions++
		}
	}
	return 1 + math.Pow(excursions, 2)/3
}
