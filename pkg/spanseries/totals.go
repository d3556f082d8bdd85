package spanseries

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Class holds the labels that determine how the increments of a series count.
type Class struct {
	// Failed is set by Failed, OwnError or the StatusCode.
	Failed bool
	// Request is set for the series of Spans that count requests.
	Request                                bool
	Root, Excluded, Abandoned, LongRunning bool
}

// Classify returns the class of a series. label returns the value of a label, or "" if it is absent.
func Classify(label func(name string) string) Class {
	kind := label(SpanKind)
	return Class{
		Failed:      label(Failed) != "" || label(OwnError) != "" || label(StatusCode) == "STATUS_CODE_ERROR",
		Request:     (kind == "SPAN_KIND_SERVER" || kind == "SPAN_KIND_CONSUMER") && label(Auxiliary) == "",
		Root:        label(Root) != "",
		Excluded:    label(Excluded) != "",
		Abandoned:   label(Abandoned) != "",
		LongRunning: label(LongRunning) != "",
	}
}

// ClassOf returns the class of s.
func ClassOf(s *anomalyv1.IncrementSeries) Class {
	return Classify(func(name string) string { return s.GetLabels()[name] })
}

// Totals is a sum of increments, from which rate, errors and duration are computed. Excluded events
// count only toward the rate, abandoned ones are not errors, and long-running ones have no duration.
// The zero value is empty. It is not safe for concurrent modification.
type Totals struct {
	Count float64
	// Included omits excluded events. Errors and Roots are parts of it.
	Included, Errors, Roots float64
	Durations               Histogram
}

// Add adds an increment of a series of class c.
func (t *Totals) Add(c Class, inc *anomalyv1.Increment) {
	if t.AddSum(c, inc.GetCount(), inc.GetDistribution().GetSum()) {
		t.Durations.addBuckets(inc.GetDistribution())
	}
}

// AddSum is like Add for callers that need no quantiles. It reports whether the durations count.
func (t *Totals) AddSum(c Class, count, seconds float64) (timed bool) {
	t.Count += count
	if c.Excluded {
		return false
	}

	t.Included += count
	if c.Failed && !c.Abandoned {
		t.Errors += count
	}
	if c.Root {
		t.Roots += count
	}
	if !c.LongRunning {
		t.Durations.Count += count
		t.Durations.Sum += seconds
	}
	return !c.LongRunning
}

// A Measure returns a statistic of one window and the number of events that it is based on. The
// value is meaningless unless that number is positive.
type Measure func(*Totals) (value, count float64)

// Rate is the Measure of events per second.
func Rate(t *Totals) (value, count float64) { return t.Count / eventtime.Step.Seconds(), t.Count }

// ErrorRatio is the Measure of the fraction of events that failed.
func ErrorRatio(t *Totals) (value, count float64) { return t.Errors / t.Included, t.Included }

// RootRatio is the Measure of the fraction of requests that started their trace.
func RootRatio(t *Totals) (value, count float64) { return t.Roots / t.Included, t.Included }

// Mean is the Measure of the mean duration in seconds.
func Mean(t *Totals) (value, count float64) {
	return t.Durations.Sum / t.Durations.Count, t.Durations.Count
}

// P90 is the Measure of the 0.9-quantile of durations in seconds.
func P90(t *Totals) (value, count float64) {
	if value, ok := t.Durations.Quantile(0.9); ok {
		return value, t.Durations.Count
	}
	return 0, 0
}

// Window holds the totals of the window that ends at Time, in Unix milliseconds.
type Window struct {
	Time int64
	Totals
}

// Windows holds windows in time order.
type Windows []Window

// Add adds the increments of s.
func (ws *Windows) Add(s *anomalyv1.IncrementSeries) {
	c := ClassOf(s)
	for _, inc := range s.GetIncrements() {
		ws.Ensure(inc.GetTime()).Add(c, inc)
	}
}

// Ensure returns the totals of a window, which it inserts if necessary. They are valid until the
// next insertion.
func (ws *Windows) Ensure(time int64) *Totals {
	i, found := ws.search(time)
	if !found {
		*ws = slices.Insert(*ws, i, Window{Time: time})
	}
	return &(*ws)[i].Totals
}

// At returns the totals of a window, which are empty if it is absent.
func (ws Windows) At(time int64) Totals {
	if i, found := ws.search(time); found {
		return ws[i].Totals
	}
	return Totals{}
}

func (ws Windows) search(time int64) (i int, found bool) {
	if len(ws) == 0 || ws[len(ws)-1].Time < time {
		return len(ws), false
	}
	return slices.BinarySearchFunc(ws, time, func(w Window, time int64) int { return cmp.Compare(w.Time, time) })
}
