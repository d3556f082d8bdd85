package baseline

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// MinCompared is the smallest baseline that has a spread.
	MinCompared = 2
	// presentScore is the deviation at which a symptom is as likely present as absent. It is above the
	// usual 3 because telemetry has heavy tails.
	presentScore = 3.5
	// increaseShare is the part of Effect.Increase that is a symptom once a fault is known.
	increaseShare = 0.25
)

// Shift is the result of comparing a period with its baseline.
type Shift struct {
	// Before and During are typical values, and Upper is the highest one that noise explains.
	Before, During, Upper float64
	// Strength is the probability of an increase, and Score its size in standard deviations.
	Strength, Score float64
	Onset           evidence.Time
}

// Compare tests for an increase in fault. All earlier points outside the runs of Scan are the
// baseline, and load is the multiple of it that a change in traffic explains. Because the time is
// given, a smaller effect counts than in Scan. It returns false if there are too few points.
func (t *Track) Compare(fault evidence.Range, load float64) (Shift, bool) {
	from, to := t.bounds(fault)
	if from < MinCompared || from == to {
		return Shift{}, false
	}

	sensitive := *t
	sensitive.Effect.Factor = math.Sqrt(t.Effect.Factor)
	sensitive.Effect.Increase *= increaseShare
	m := sensitive.model()
	m.fit(t.normalBefore(from))
	return m.compare(from, to, load), true
}

// normalBefore returns the indexes of the latest points before end that are outside all runs.
func (t *Track) normalBefore(end int) []int {
	earlier := *t
	earlier.Times = t.Times[:end]
	earlier.Values = t.Values[:end]
	runs := earlier.Scan(nil, func(Run) bool { return false })
	normal := make([]int, 0, end)

	for i := range end {
		if !slices.ContainsFunc(runs, func(r Run) bool { return r.From <= i && i < r.To }) {
			normal = append(normal, i)
		}
	}
	return normal[max(0, len(normal)-MaxPoints):]
}

// onset returns the start of the part of [from, to) in which the values above threshold most
// outnumber the others.
func (t *Track) onset(from, to int, threshold float64) (onset evidence.Time) {
	var start, surplus, best int
	for i := from; i < to; i++ {
		if surplus <= 0 {
			start = i
			surplus = 0
		}
		if t.Values[i] <= threshold {
			surplus--
			continue
		}
		surplus++
		if surplus > best {
			onset = t.Times[start]
			best = surplus
		}
	}
	return onset
}
