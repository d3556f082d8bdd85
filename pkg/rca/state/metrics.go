package state

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/semantics"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// trendPeriod is the length of each of the two consecutive periods in which a value must fall to
	// be extrapolated. One large file does not make a trend.
	trendPeriod = 10 * time.Minute
	// missedExports is the number of intervals after which a series has ended.
	missedExports = 3
)

// metricKey identifies the series of one metric and subject.
type metricKey struct{ entity, instance, metric string }

// inMetrics returns the states that the table of metrics defines.
func inMetrics(s *evidence.Snapshot) (periods []Period) {
	byMetric := map[metricKey][]*evidence.Series{}
	var tested []*evidence.Series
	for i := range s.Series {
		metric := &s.Series[i]
		if metric.Signal != "" || len(metric.Times) == 0 {
			continue
		}

		meaning := metric.MetricMeaning()
		key := metricKey{metric.Entity, metric.Instance, meaning.Metric}
		byMetric[key] = append(byMetric[key], metric)
		if len(meaning.States) > 0 {
			tested = append(tested, metric)
		}
	}

	for _, metric := range tested {
		for _, state := range metric.MetricMeaning().States {
			t := test{State: state, metric: metric}
			siblings := func(name string) []*evidence.Series {
				all := slices.Clone(byMetric[metricKey{metric.Entity, metric.Instance, semantics.Normalize(name)}])
				return slices.DeleteFunc(all, func(other *evidence.Series) bool { return !maps.Equal(t.identity(metric), t.identity(other)) })
			}
			if slices.ContainsFunc(siblings(state.Unless), func(s *evidence.Series) bool { return !slices.Contains(s.Values, 0) }) {
				continue
			}

			t.totals = siblings(state.Of)
			for _, name := range state.Unchanged {
				t.progress = append(t.progress, siblings(name)...)
			}

			periods = append(periods, t.periods(min(s.Range.End, max(s.Complete, s.Range.Start)))...)
		}
	}
	return periods
}

// test evaluates one state on one series.
type test struct {
	*semantics.State
	metric *evidence.Series
	// The series of State.Of and State.Unchanged.
	totals, progress []*evidence.Series
}

// identity returns the labels that a series must share with those that the state refers to.
func (t test) identity(s *evidence.Series) map[string]string {
	labels := maps.Clone(s.Attributes)
	maps.DeleteFunc(labels, func(key, _ string) bool { return t.Where[semantics.Normalize(key)] != nil })
	return labels
}

// periods returns the periods of the state. end is the time up to which the data is complete.
func (t test) periods(end evidence.Time) (periods []Period) {
	var bad []evidence.Time
	for i, at := range t.metric.Times {
		if t.holds(i) {
			bad = append(bad, at)
		}
	}
	// Some series exist only while their state is present, so a pause does not end it. A good point does.
	ends := func(previous, next evidence.Time) bool {
		from, to := t.metric.Bounds(evidence.Range{Start: previous, End: next})
		return to-from > 1 || sumAt(t.progress, previous) != sumAt(t.progress, next)
	}
	last := t.metric.Times[len(t.metric.Times)-1]
	for _, r := range runs(bad, t.For, ends) {
		p := Period{Range: r, during: symptom.Kind(t.During)}
		p.Ongoing = r.End == last && end.Sub(last) <= missedExports*baseline.Interval(t.metric.Times)
		p.Observation = symptom.Observation{
			Kind: symptom.Kind(t.Symptom), Entity: t.metric.Entity, Series: t.metric, Statement: t.statement(t.index(r.End)),
		}
		if t.metric.Instance != "" {
			p.Instances = []string{t.metric.Instance}
		}

		periods = append(periods, p)
	}
	return periods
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
	return t.ZeroWithin == 0 || t.secondsLeft(i) < t.ZeroWithin.Seconds()
}

// value returns the quantity that the limits apply to, or NaN if it is unknown.
func (t test) value(i int) float64 {
	v, at := t.metric.Values[i], t.metric.Times[i]
	if t.IncreaseOver > 0 {
		v = t.increase(t.index(at.Add(-t.IncreaseOver)), i)
	}
	if t.Of == "" {
		return v
	}
	if total := sumAt(t.totals, at); total > 0 {
		return v / total
	}
	return math.NaN()
}

// sumAt returns the sum of the current values of some series.
func sumAt(all []*evidence.Series, at evidence.Time) (total float64) {
	for _, s := range all {
		// The points of one scrape may have slightly different times.
		if _, n := s.Bounds(evidence.Range{End: at.Add(time.Second)}); n > 0 && at.Sub(s.Times[n-1]) <= MaxPause {
			total += s.Values[n-1]
		}
	}
	return total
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

// secondsLeft extrapolates the slower decline of the last two trend periods to zero. It returns +Inf
// unless the value fell in both.
func (t test) secondsLeft(i int) float64 {
	s := t.metric
	decline := math.Inf(1)
	for to, n := i, 0; n < 2; n++ {
		from := t.index(s.Times[to].Add(-trendPeriod))
		if from < 0 || s.Values[from] <= s.Values[to] {
			return math.Inf(1)
		}

		decline = min(decline, (s.Values[from]-s.Values[to])/s.Times[to].Sub(s.Times[from]).Seconds())
		to = from
	}
	return s.Values[i] / decline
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

	switch v := t.value(i); {
	case t.ZeroWithin > 0:
		return fmt.Sprintf("At its present rate, %s reaches zero in %.0f min.", name, t.secondsLeft(i)/60)
	case t.Of != "":
		return fmt.Sprintf("%s is %.3g%% of the total.", name, 100*v)
	case t.IncreaseOver > 0:
		return fmt.Sprintf("%s rose by %.0f in %.0f min.", name, v, t.IncreaseOver.Minutes())
	default:
		return fmt.Sprintf("%s is %.4g.", name, v)
	}
}
