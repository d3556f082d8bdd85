package change

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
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

	return a.from(onset), required
}

// fromRecreation returns an analysis from the time at which a deleted object was created again with other settings, and that
// creation. It returns nil unless the deletion may have begun the fault, and the harm continued after the creation.
func (a *analysis) fromRecreation(assessed, suspects []assessment) (*analysis, *evidence.Edit) {
	if len(suspects) > 0 {
		assessed = suspects
	}

	for _, s := range assessed {
		creation := a.recreationOf(s.edit)
		if s.support == cleared || creation == nil {
			continue
		}

		hasHarmContinued := a.diagnosis.Window.Fault.End.Sub(creation.At()) > evidence.Propagation
		if len(creation.Fields) > 0 && creation.ReplacesObject() && hasHarmContinued {
			return a.from(creation.At()), creation
		}
	}
	return nil, nil
}

// recreationOf returns the edit that has created the object of a deletion again. It returns nil if there is none, or if e is
// no deletion.
func (a *analysis) recreationOf(e *evidence.Edit) *evidence.Edit {
	if e.Operation != kube.Deleted {
		return nil
	}

	for i := range a.snapshot.Edits {
		later := &a.snapshot.Edits[i]

		if later.Operation == kube.Created && later.Object == e.Object && later.Entity == e.Entity && later.Time.After(e.Time) {
			return later
		}
	}
	return nil
}

// from returns a copy of a with another onset.
func (a *analysis) from(onset evidence.Time) *analysis {
	later := *a
	later.onset = onset
	later.samples = map[string]*sample{}
	return &later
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

// stepOfDelay returns the time from which the requests that wait for the cause took several times as long as earlier in the fault,
// or else the onset. Only a slowdown that was minor until then counts, because users react to a gross one with edits.
func (a *analysis) stepOfDelay() evidence.Time {
	const (
		minFactor   = 2
		grossFactor = 4
	)

	fault := a.diagnosis.Window.Fault

	delay := a.largestDelay()
	if delay == nil {
		return a.onset
	}

	latency := &delay.Series
	step := changePoint(latency, fault)

	// The window before the step may have both levels.
	before := meanIn(latency, evidence.Range{Start: fault.Start, End: step.Add(-evidence.Resolution)})
	after := meanIn(latency, evidence.Range{Start: step, End: fault.End})

	if before == 0 || before >= grossFactor*delay.UsualSeconds || after < minFactor*before {
		return a.onset
	}
	return step
}

// largestDelay returns the chart of the largest delay of traced requests that arises in the cause, or nil.
func (a *analysis) largestDelay() *result.Chart {
	for n, chart := range a.diagnosis.Charts {
		if chart.Owner == a.cause.Entity && chart.Series.Signal == evidence.Latency && chart.Series.Source == evidence.Spans {
			return &a.diagnosis.Charts[n]
		}
	}

	return nil
}

// changePoint returns the most likely time within a fault at which a latency rose. That is the minimum of the cumulative deviation
// from the mean (Page 1954). It uses logarithms, because the times of a gross slowdown vary by more than the whole time of a minor one.
func changePoint(latency *evidence.Series, fault evidence.Range) evidence.Time {
	var (
		ends   []evidence.Time
		levels []float64
	)

	for i, end := range latency.Times {
		if fault.Contains(end) && latency.Values[i] > 0 {
			ends = append(ends, end)
			levels = append(levels, math.Log(latency.Values[i]))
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

// meanIn returns the mean of the values of a series in a range, or 0 if it has none.
func meanIn(s *evidence.Series, r evidence.Range) float64 {
	from, to := s.Bounds(r)
	if to <= from {
		return 0
	}
	return stat.Mean(s.Values[from:to], nil)
}
