package state

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// trendPeriod is the length of each of the two consecutive periods in which a value must fall to
	// be extrapolated. One large file does not make a trend.
	trendPeriod = 10 * time.Minute
	// missedExports is the number of intervals after which a series has ended.
	missedExports = 3
)

// metricKey identifies the series of one metric and entity.
type metricKey struct{ entity, metric string }

// metricIndex holds the metrics of a snapshot.
type metricIndex map[metricKey][]*evidence.Series

// find returns the series of the named metrics for all instances of an entity.
func (x metricIndex) find(entity string, names ...string) (found []*evidence.Series) {
	for _, name := range names {
		found = append(found, x[metricKey{entity, semantics.Normalize(name)}]...)
	}
	return found
}

// inMetrics returns the states that the table of metrics defines.
func inMetrics(s *evidence.Snapshot) (periods []Period) {
	index := metricIndex{}
	var tested []*evidence.Series
	for i := range s.Series {
		metric := &s.Series[i]
		if metric.Signal != "" || len(metric.Times) == 0 {
			continue
		}

		meaning := metric.MetricMeaning()
		if meaning.Class == semantics.Ignored {
			continue
		}

		key := metricKey{metric.Entity, meaning.Metric}
		index[key] = append(index[key], metric)
		if len(meaning.States) > 0 {
			tested = append(tested, metric)
		}
	}

	end := min(s.Range.End, max(s.Complete, s.Range.Start))
	for _, metric := range tested {
		for _, state := range metric.MetricMeaning().States {
			t := newTest(state, metric, index)
			if state.Of != "" && len(t.totals) == 0 {
				continue
			}

			found := t.periods(end)
			if len(state.Until) > 0 {
				found = untilLaterJob(found, index.find(metric.Entity, state.Until...), end)
			}

			periods = append(periods, found...)
		}
	}
	return periods
}

// test evaluates one state on one series.
type test struct {
	*semantics.State
	metric *evidence.Series
	// The series of State.Of, State.Minus, State.Unless and State.Unchanged.
	totals, subtrahends, exceptions, progress []*evidence.Series
	// first is the index of the first point that is tested. Earlier ones are of replaced containers.
	first int
}

func newTest(state *semantics.State, metric *evidence.Series, index metricIndex) test {
	t := test{State: state, metric: metric}
	t.totals = t.siblings(index, state.Of)
	t.subtrahends = t.siblings(index, state.Minus)
	t.exceptions = t.siblings(index, state.Unless...)
	t.progress = t.siblings(index, state.Unchanged...)

	if state.IncreaseOver > 0 && state.On != nil {
		t.metric = withPredecessors(metric, t.siblings(index, metric.MetricMeaning().Metric))
		t.first = len(t.metric.Times) - len(metric.Times)
	}
	return t
}

// siblings returns the series of the named metrics that have the subject and labels of the tested one.
func (t test) siblings(index metricIndex, names ...string) (found []*evidence.Series) {
	for _, other := range index.find(t.metric.Entity, names...) {
		if other.Instance == t.metric.Instance && maps.Equal(t.identity(other), t.identity(t.metric)) {
			found = append(found, other)
		}
	}
	return found
}

// identity returns the labels that a series must share with those that the state refers to.
func (t test) identity(s *evidence.Series) map[string]string {
	labels := map[string]string{}
	for key, value := range s.Attributes {
		key = semantics.Normalize(key)
		isShared := t.Where[key] == nil
		if t.On != nil {
			isShared = slices.ContainsFunc(t.On, func(on string) bool { return semantics.Normalize(on) == key })
		}
		if isShared {
			labels[key] = value
		}
	}
	return labels
}

// withPredecessors returns s, preceded by the series that ended before it began. A counter continues
// in a new series if its resource has the ID of a container that was replaced.
func withPredecessors(s *evidence.Series, all []*evidence.Series) *evidence.Series {
	slices.SortFunc(all, func(a, b *evidence.Series) int { return cmp.Compare(b.Times[0], a.Times[0]) })

	joined := *s
	for _, earlier := range all {
		if earlier.Times[len(earlier.Times)-1] < joined.Times[0] {
			joined.Times = slices.Concat(earlier.Times, joined.Times)
			joined.Values = slices.Concat(earlier.Values, joined.Values)
		}
	}
	return &joined
}

// periods returns the periods of the state. end is the time up to which the data is complete.
func (t test) periods(end evidence.Time) (periods []Period) {
	var bad []evidence.Time
	for i := t.first; i < len(t.metric.Times); i++ {
		if t.holds(i) {
			bad = append(bad, t.metric.Times[i])
		}
	}
	// Some series exist only while their state is present, so a pause does not end it. A good point does.
	ends := func(previous, next evidence.Time) bool {
		from, to := t.metric.Bounds(evidence.Range{Start: previous, End: next})
		before, _ := sumAt(t.progress, previous)
		after, _ := sumAt(t.progress, next)
		return to-from > 1 || before != after
	}
	last := t.metric.Times[len(t.metric.Times)-1]
	for _, r := range runs(bad, t.For, ends) {
		start, begins := t.firstWithoutException(r)
		if !begins || r.End.Sub(start) < t.For {
			continue
		}

		r.Start = start - 1
		p := Period{Range: r, during: fact.Symptom(t.During)}
		p.Ongoing = r.End == last && end.Sub(last) <= missedExports*baseline.Interval(t.metric.Times)
		p.Fact = fact.Fact{
			Symptom: fact.Symptom(t.Symptom), Entity: t.metric.Entity, Series: t.metric, Text: t.statement(t.index(r.End)),
		}
		if t.metric.Instance != "" {
			p.Replica = t.metric.Instance
		}

		periods = append(periods, p)
	}
	return periods
}

// firstWithoutException returns the first time in r at which the metrics of State.Unless are 0.
func (t test) firstWithoutException(r evidence.Range) (evidence.Time, bool) {
	from, to := t.metric.Bounds(r)
	for _, at := range t.metric.Times[from:to] {
		// The history of an exception may be shorter than that of the tested series.
		total, known := sumAt(t.exceptions, at)
		if len(t.exceptions) == 0 || known && total == 0 {
			return at, true
		}
	}
	return 0, false
}

// index returns the index of the last point up to a time, or -1.
func (t test) index(at evidence.Time) int {
	_, n := t.metric.Bounds(evidence.Range{End: at})
	return n - 1
}

func (t test) holds(i int) bool {
	v := t.value(i)
	// NaN fails both comparisons.
	if t.Above != nil && !(v > *t.Above) || t.Below != nil && !(v < *t.Below) {
		return false
	}
	if t.UnlessIdle && t.mayBeIdle(i) {
		return false
	}

	within := max(t.ZeroWithin, t.FullWithin)
	return within == 0 || t.secondsLeft(i) < within.Seconds()
}

// mayBeIdle reports whether the value grew as fast as the clock before point i, or that is unknown.
func (t test) mayBeIdle(i int) bool {
	const period, tolerance = 2 * time.Minute, 0.1

	s := t.metric
	from := t.index(s.Times[i].Add(-period))
	if from < 0 {
		return true
	}

	slope := (s.Values[i] - s.Values[from]) / s.Times[i].Sub(s.Times[from]).Seconds()
	return math.Abs(slope-1) < tolerance
}

// value returns the quantity that the limits apply to, or NaN if it is unknown.
func (t test) value(i int) float64 {
	v, at := t.metric.Values[i], t.metric.Times[i]
	switch {
	case t.IncreaseOver > 0:
		v = t.increase(t.index(at.Add(-t.IncreaseOver)), i)
	case t.Age:
		v = float64(at.UTC().Unix()) - v
	case t.Minus != "":
		subtrahend, known := sumAt(t.subtrahends, at)
		if !known {
			return math.NaN()
		}

		v -= subtrahend
	}

	if t.Of == "" {
		return v
	}
	if total, _ := sumAt(t.totals, at); total > 0 {
		return v / total
	}
	return math.NaN()
}

// valueAt returns the current value of a series, or false if it has none.
func valueAt(s *evidence.Series, at evidence.Time) (float64, bool) {
	// The points of one scrape may have slightly different times.
	_, n := s.Bounds(evidence.Range{End: at.Add(time.Second)})
	if n == 0 || at.Sub(s.Times[n-1]) > MaxPause {
		return 0, false
	}
	return s.Values[n-1], true
}

// sumAt returns the sum of the current values of some series, and whether any has one.
func sumAt(all []*evidence.Series, at evidence.Time) (total float64, known bool) {
	for _, s := range all {
		v, ok := valueAt(s, at)
		total += v
		known = known || ok
	}
	return total, known
}

// increase returns the increase of a counter from one point to another, without its resets.
func (t test) increase(from, to int) (total float64) {
	s := t.metric
	for i := max(from, 0) + 1; i <= to; i++ {
		if s.Rate {
			total += s.Values[i] * s.Times[i].Sub(s.Times[i-1]).Seconds()
		} else {
			total += max(0, s.Values[i]-s.Values[i-1])
		}
	}
	return total
}

// remaining returns the distance of point i from the value that the state extrapolates to.
func (t test) remaining(i int) float64 {
	if t.FullWithin > 0 {
		return 1 - t.value(i)
	}
	return t.metric.Values[i]
}

// secondsLeft extrapolates the slower decline of the remainder in the last two trend periods to zero.
// It returns +Inf unless the remainder fell in both.
func (t test) secondsLeft(i int) float64 {
	s := t.metric
	decline := math.Inf(1)
	for to, n := i, 0; n < 2; n++ {
		from := t.index(s.Times[to].Add(-trendPeriod))
		if from < 0 || !(t.remaining(from) > t.remaining(to)) {
			return math.Inf(1)
		}

		decline = min(decline, (t.remaining(from)-t.remaining(to))/s.Times[to].Sub(s.Times[from]).Seconds())
		to = from
	}
	return max(0, t.remaining(i)) / decline
}

func (t test) statement(i int) string {
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(t.metric.Attributes)) {
		labels = append(labels, fmt.Sprintf("%s=%q", key, t.metric.Attributes[key]))
	}

	name := t.metric.Name
	if len(labels) > 0 {
		name += "{" + strings.Join(labels, ", ") + "}"
	}
	if t.metric.Instance != "" {
		name += " of " + t.metric.Instance
	}

	switch v := t.value(i); {
	case t.ZeroWithin > 0:
		return fmt.Sprintf("At its present rate, %s reaches zero in %.0f min.", name, t.secondsLeft(i)/60)
	case t.FullWithin > 0:
		return fmt.Sprintf("%s is %.3g%% of its limit, and reaches it in %.0f min at its present rate.", name, 100*v, t.secondsLeft(i)/60)
	case t.Age:
		return fmt.Sprintf("%s was %.0f min ago.", name, v/60)
	case t.Minus != "":
		return fmt.Sprintf("%s exceeds %s by %.0f.", name, t.Minus, v)
	case t.Of != "":
		return fmt.Sprintf("%s is %.3g%% of the total.", name, 100*v)
	case t.IncreaseOver > 0:
		return fmt.Sprintf("%s rose by %.0f in %.0f min.", name, v, t.IncreaseOver.Minutes())
	default:
		return fmt.Sprintf("%s is %.4g.", name, v)
	}
}
