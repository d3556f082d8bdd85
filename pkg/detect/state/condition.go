package state

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
)

const (
	// trendTime is the length of each of the two consecutive periods in which a value must fall to be extrapolated. One large
	// file does not make a trend.
	trendTime = 10 * time.Minute
	// A value is idle if its slope over idleTime is within idleTolerance of one second per second.
	idleTime      = 2 * time.Minute
	idleTolerance = 0.1
	// historySamples is the number of samples that a history keeps for its period.
	historySamples = 60
)

// run is the progress of one condition on one series.
type run struct {
	// These are copied from the semantics.State.
	Symptom, During string
	Until           []string

	// Since is the window from which the condition has held, or 0. First and Last are the times of its first and last point.
	Since, First, Last int64
	// Progress is the sum of the metrics of semantics.State.Unchanged at the last point.
	Progress float64
	// Text is set once the condition has held for long enough.
	Text string
	// IsSuperseded is true if a later Job has succeeded.
	IsSuperseded bool

	// Totals, Remainders and Values are kept for an increase, a trend and an idle value.
	Totals, Remainders, Values history
}

// history has some earlier samples of a quantity, oldest first. A value lasts until the next sample.
type history []sample

type sample struct {
	Time  int64
	Value float64
}

// add keeps enough samples to look back by a period.
func (h *history) add(s sample, period time.Duration) {
	for len(*h) > 1 && elapsed((*h)[1].Time, s.Time) > period+period/2 {
		*h = (*h)[1:]
	}

	if n := len(*h); n == 0 || (*h)[n-1].Value != s.Value && elapsed((*h)[n-1].Time, s.Time) >= period/historySamples {
		*h = append(*h, s)
	}
}

// before returns the latest sample that precedes a time by at least a period.
func (h history) before(at int64, period time.Duration) (sample, bool) {
	for _, s := range slices.Backward(h) {
		if elapsed(s.Time, at) >= period {
			return s, true
		}
	}

	return sample{}, false
}

// condition evaluates one semantics.State on the latest point of a series.
type condition struct {
	*semantics.State
	tracker *Tracker
	series  *track
	run     *run
}

func (t *Tracker) test(s *track) {
	states := s.latest.Meaning.States

	if !slices.EqualFunc(s.Runs, states, func(r run, state *semantics.State) bool { return r.Symptom == state.Symptom }) {
		s.Runs = make([]run, len(states))
	}

	for i, state := range states {
		c := condition{State: state, tracker: t, series: s, run: &s.Runs[i]}
		c.advance()

		if state.Symptom == stopped && s.Instance == "" {
			entry(t.Stops, s.Entity).Checked = s.Seen
		}
	}
}

func (c condition) advance() {
	r, s := c.run, c.series
	r.Symptom = c.Symptom
	r.During = c.During
	r.Until = c.Until

	value := c.value()
	secondsLeft := c.secondsLeft(value)
	progress, _ := c.sum(c.Unchanged...)

	holds := c.holds(value, secondsLeft)
	if !holds || progress != r.Progress || elapsed(r.Last, s.Time) > max(maxPause, s.lifetime()) {
		r.Since = 0
		r.Text = ""
	}

	r.Progress = progress
	r.Last = s.Time

	if holds && r.Since == 0 && c.mayBegin() {
		r.Since = s.Seen
		r.First = s.Time
	}

	if r.Since != 0 && elapsed(r.First, s.Time) >= c.For {
		r.Text = c.statement(value, secondsLeft)
	}
}

func (c condition) holds(value, secondsLeft float64) bool {
	isIdle := c.UnlessIdle && c.mayBeIdle()
	within := max(c.ZeroWithin, c.FullWithin)

	switch {
	case math.IsNaN(value), isIdle:
		return false
	case c.Above != nil && value <= *c.Above, c.Below != nil && value >= *c.Below:
		return false
	}

	return within == 0 || secondsLeft < within.Seconds()
}

func (c condition) mayBegin() bool {
	exceptions, _ := c.sum(c.Unless...)
	return exceptions == 0 && (len(c.Until) == 0 || isScheduled(c.series.Instance))
}

// value returns the quantity to which the limits apply, or NaN if it is unknown.
func (c condition) value() float64 {
	v := c.series.Value

	switch {
	case c.IncreaseOver > 0:
		v = c.increase()
	case c.Age:
		v = float64(c.series.Time/1000) - v
	case c.Minus != "":
		subtrahend, isKnown := c.sum(c.Minus)
		if !isKnown {
			return math.NaN()
		}

		v -= subtrahend
	}

	if c.Of == "" {
		return v
	}
	if total, _ := c.sum(c.Of); total > 0 {
		return v / total
	}

	return math.NaN()
}

func (c condition) increase() float64 {
	s, totals := c.series, &c.run.Totals

	if len(*totals) == 0 {
		c.continuePredecessor()
	}

	totals.add(sample{s.Time, s.Total}, c.IncreaseOver)

	earlier, ok := totals.before(s.Time, c.IncreaseOver)
	if !ok {
		earlier = (*totals)[0]
	}

	return s.Total - earlier.Value
}

// continuePredecessor begins the history of a new series. A counter continues in a new series if its resource has the ID
// of a container that was replaced.
func (c condition) continuePredecessor() {
	s := c.series
	c.run.Totals = history{{Time: s.Time - 1}}

	var predecessor *track

	for _, other := range c.tracker.index[indexKey{s.Entity, s.Instance, s.Metric}] {
		if c.On != nil && other.Time < s.Time && c.isSibling(other) && (predecessor == nil || other.Time > predecessor.Time) {
			predecessor = other
		}
	}

	if predecessor == nil {
		return
	}

	for _, r := range predecessor.Runs {
		if r.Symptom != c.Symptom || len(r.Totals) == 0 {
			continue
		}

		// The histories of the two series have different origins.
		offset := s.Total - predecessor.Total - max(0, s.Value-predecessor.Value)

		c.run.Totals = slices.Clone(r.Totals)
		for i := range c.run.Totals {
			c.run.Totals[i].Value += offset
		}
	}
}

// sum adds up the current values of the series of some metrics that have the subject and the labels of the tested series.
func (c condition) sum(metrics ...string) (total float64, isKnown bool) {
	s := c.series

	for _, metric := range metrics {
		for _, other := range c.tracker.index[indexKey{s.Entity, s.Instance, semantics.Normalize(metric)}] {
			if elapsed(other.Seen, s.Seen) <= other.lifetime() && c.isSibling(other) {
				total += other.Value
				isKnown = true
			}
		}
	}

	return total, isKnown
}

// isSibling reports whether a series has the labels that it must share with the tested series.
func (c condition) isSibling(other *track) bool {
	own := c.series.Labels

	if c.On != nil {
		return !slices.ContainsFunc(c.On, func(key string) bool { return own[semantics.Normalize(key)] != other.Labels[semantics.Normalize(key)] })
	}

	for _, labels := range []map[string]string{own, other.Labels} {
		for key := range labels {
			if own[key] != other.Labels[key] && c.Where[key] == nil {
				return false
			}
		}
	}

	return true
}

// mayBeIdle reports whether the value grows as fast as the clock, or that is unknown.
func (c condition) mayBeIdle() bool {
	s := c.series
	c.run.Values.add(sample{s.Time, s.Value}, idleTime)

	earlier, ok := c.run.Values.before(s.Time, idleTime)

	return !ok || math.Abs((s.Value-earlier.Value)/elapsed(earlier.Time, s.Time).Seconds()-1) < idleTolerance
}

// secondsLeft extrapolates the slower decline of the remainder in the last two trend periods to zero. It returns +Inf unless
// the remainder has fallen in both.
func (c condition) secondsLeft(value float64) float64 {
	if c.ZeroWithin == 0 && c.FullWithin == 0 || math.IsNaN(value) {
		return math.Inf(1)
	}

	current := sample{c.series.Time, c.series.Value}
	if c.FullWithin > 0 {
		current.Value = 1 - value
	}

	c.run.Remainders.add(current, 2*trendTime)

	decline := math.Inf(1)

	for later, n := current, 0; n < 2; n++ {
		earlier, ok := c.run.Remainders.before(later.Time, trendTime)
		if !ok || earlier.Value <= later.Value {
			return math.Inf(1)
		}

		decline = min(decline, (earlier.Value-later.Value)/elapsed(earlier.Time, later.Time).Seconds())
		later = earlier
	}

	return max(0, current.Value) / decline
}

func (c condition) statement(v, secondsLeft float64) string {
	name := c.series.latest.String()
	if c.series.Instance != "" {
		name += " of " + c.series.Instance
	}

	switch {
	case c.ZeroWithin > 0:
		return fmt.Sprintf("At its present rate, %s reaches zero in %.0f min.", name, secondsLeft/60)
	case c.FullWithin > 0:
		return fmt.Sprintf("%s is %.3g%% of its limit, and reaches it in %.0f min at its present rate.", name, 100*v, secondsLeft/60)
	case c.Age:
		return fmt.Sprintf("%s was %.0f min ago.", name, v/60)
	case c.Minus != "":
		return fmt.Sprintf("%s exceeds %s by %.0f.", name, c.Minus, v)
	case c.Of != "":
		return fmt.Sprintf("%s is %.3g%% of the total.", name, 100*v)
	case c.IncreaseOver > 0:
		return fmt.Sprintf("%s rose by %.0f in %.0f min.", name, v, c.IncreaseOver.Minutes())
	default:
		return fmt.Sprintf("%s is %.4g.", name, v)
	}
}
