package change

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// fromLaterOnset returns an analysis from the time at which the harm of the cause became far worse, or nil if it was
// so from the start. It also returns the support that an edit of that time needs. A slowdown often ends in failures by
// itself, so only direct evidence blames an edit for those.
func (a *analysis) fromLaterOnset() (*analysis, support) {
	if len(a.snapshot.Edits) == 0 {
		return nil, cleared
	}

	onset, required := a.stepOfDelay(), coincident
	if a.cause.ErrorText != "" {
		onset, required = a.firstFailure(), direct
	}

	if onset.Sub(a.onset) <= evidence.Resolution {
		return nil, cleared
	}

	later := *a
	later.onset = onset
	later.samples = map[string]*sample{}
	return &later, required
}

// firstFailure returns the start of the first sampled request with the error of the cause, or the onset.
func (a *analysis) firstFailure() evidence.Time {
	hasError := func(s evidence.Span) bool {
		return s.Error == a.cause.ErrorText && slices.Contains(a.cause.Path, s.Entity)
	}

	for _, t := range a.snapshot.Traces {
		if t.Start >= a.onset && slices.ContainsFunc(t.Spans, hasError) {
			return t.Start
		}
	}
	return a.onset
}

// stepOfDelay returns the time from which the calls of the cause took several times as long as earlier in the fault, or
// else the onset. Only a slowdown that was minor until then counts, because users react to a gross one with edits.
func (a *analysis) stepOfDelay() evidence.Time {
	const (
		minFactor   = 2
		grossFactor = 4
	)

	fault := a.diagnosis.Window.Fault
	entry := a.slowestEntry()

	if entry == nil || len(a.diagnosis.Window.Baseline) == 0 {
		return a.onset
	}

	step := a.changePoint(entry)

	// The window before the step may have both levels.
	earlier := evidence.Range{Start: fault.Start, End: step.Add(-evidence.Resolution)}
	if earlier.Duration() <= 0 {
		return a.onset
	}

	usual := a.meanSeconds(entry, a.diagnosis.Window.Baseline[len(a.diagnosis.Window.Baseline)-1])
	before, after := a.meanSeconds(entry, earlier), a.meanSeconds(entry, evidence.Range{Start: step, End: fault.End})

	if before >= grossFactor*usual || after < minFactor*before {
		return a.onset
	}
	return step
}

// changePoint returns the most likely time within the fault at which the requests of an entry began to spend more time in the
// cause. That is the minimum of the cumulative deviation from the mean (Page 1954). It uses logarithms, because the times of a
// gross slowdown vary by more than the whole time of a minor one.
func (a *analysis) changePoint(e *evidence.Entry) evidence.Time {
	fault := a.diagnosis.Window.Fault

	var (
		ends   []evidence.Time
		levels []float64
	)

	for _, end := range fault.Select(e.Times) {
		if seconds := a.meanSeconds(e, evidence.Range{Start: end.Add(-evidence.Resolution), End: end}); seconds > 0 {
			ends = append(ends, end)
			levels = append(levels, math.Log(seconds))
		}
	}

	var sum, lowest float64

	step, mean := fault.Start, stat.Mean(levels, nil)

	for i, level := range levels {
		sum += level - mean

		if sum < lowest {
			lowest = sum
			step = ends[i]
		}
	}

	return step
}

// meanSeconds returns the time that a request of an entry spends in the cause.
func (a *analysis) meanSeconds(e *evidence.Entry, r evidence.Range) float64 {
	return a.secondsInCause(e, r) / max(1, e.Sum(e.Timed, r))
}

// slowestEntry returns the entry that has spent the most time in the cause, among those that had requests before the fault.
func (a *analysis) slowestEntry() (slowest *evidence.Entry) {
	fault := a.diagnosis.Window.Fault

	var most float64

	for i := range a.snapshot.Entries {
		e := &a.snapshot.Entries[i]

		if seconds := a.secondsInCause(e, fault); seconds > most && e.Sum(e.Timed, evidence.Range{End: fault.Start}) > 0 {
			slowest = e
			most = seconds
		}
	}
	return slowest
}

func (a *analysis) secondsInCause(e *evidence.Entry, r evidence.Range) (seconds float64) {
	for i := range e.Charges {
		if c := &e.Charges[i]; c.Owner == a.cause.Entity {
			seconds += e.Sum(c.Seconds, r)
		}
	}
	return seconds
}
