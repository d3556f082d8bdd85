package budget

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	// Period is how often thresholds change at most, but for a burst.
	Period = 10 * time.Second

	caution   = 3 * Period // in which a new controller lets nothing through that was held back
	burst     = 1.5        // times the budget, which is not waited out
	tolerance = 0.03       // share of what is kept that may be kept of the wrong keys, or too much, without a change
	drift     = 1.5        // factor that the share of a single key may be off without a change
	precision = 4          // digits of a threshold

	// What was kept too much or too little is made up for in the next minutes, by at most half of the target.
	repayment = 2 * time.Minute
	maxDebt   = repayment / 2 // times the target
)

// Unit is what a budget limits.
type Unit int

// The units of a budget; all but the last are a second.
const (
	Traces Unit = iota
	Spans
	Bytes
	// Ratio is a share of all traces that match.
	Ratio
)

// Budget is what its policies may keep together.
type Budget struct {
	Name string
	Unit Unit
	// Target is more than 0.
	Target   float64
	Policies []Policy
	// Least is what each key gets before anything is shared, traces a second, as far as the target goes.
	Least float64
}

// Policy has a part in a budget by its weight, more than 0.
type Policy struct {
	Name   string
	Weight float64
}

// Thresholds are those of keys. A key that is not there has that of Others in its policy, or else that of the zero Key,
// by which everything is kept unless it is set.
type Thresholds map[Key]threshold.Threshold

// Of gives the threshold of a key.
func (t Thresholds) Of(k Key) threshold.Threshold {
	if own, ok := t[k]; ok {
		return own
	}
	if shared, ok := t[Key{k.Policy, Others}]; ok {
		return shared
	}
	return t[Key{}]
}

// Keys gives the keys that have a threshold, in order.
func (t Thresholds) Keys() []Key { return slices.SortedFunc(maps.Keys(t), Key.compare) }

// Controller works out thresholds from demand.
type Controller struct {
	*Demand
	inForce Thresholds
	since   time.Time // of inForce
	started time.Time
	stepped time.Time
	owed    map[string]float64 // by budget, what could have been kept since and was not; below 0: what was kept too much
}

// NewController goes on from the thresholds in force. For its first half minute it only lowers shares of what they
// hold back, since it may not have heard of all nodes yet.
func NewController(inForce Thresholds, now time.Time) *Controller {
	return &Controller{Demand: NewDemand(), inForce: inForce, started: now, stepped: now, owed: map[string]float64{}}
}

// InForce tells the controller what holds from now on.
func (c *Controller) InForce(t Thresholds, now time.Time) { c.inForce, c.since = t, now }

// Add takes a report in, unless it or a later one of the node was there before.
func (c *Controller) Add(r Report, now time.Time) bool {
	if !c.Demand.Add(r, now) {
		return false
	}
	rates := c.nodes[r.Node].rates
	for i := range rates { // judged by what was in force until now
		rates[i].kept = Amount{}.plus(rates[i].amount, c.inForce.Of(rates[i].of.key).Probability())
	}
	return true
}

// Step gives the thresholds that are to replace those in force, or nil when these may stay: nothing was heard, the
// last change is too recent, or the difference does not matter. Call it every second or so.
func (c *Controller) Step(budgets []Budget, now time.Time) Thresholds {
	passed := max(0, now.Sub(c.stepped).Seconds())
	c.stepped = now
	if !c.update(now) {
		return nil
	}
	next, matters, urgent := Thresholds{}, false, false
	if now.Sub(c.started) < caution {
		maps.Copy(next, c.inForce)
	}
	keys := c.of()
	for _, b := range budgets {
		b.Target = c.settle(b, keys, passed)
		m, u := c.share(b, keys, now, next)
		matters, urgent = matters || m, urgent || u
	}
	if !urgent && (!matters || now.Sub(c.since) < Period) {
		return nil
	}
	return next
}

// share works out the thresholds of one budget into next, and tells whether they differ so much from those in force that
// it matters, and so much that it cannot wait.
func (c *Controller) share(b Budget, keys map[string][]*estimate, now time.Time, next Thresholds) (matters, urgent bool) {
	var kept, before, moved float64
	for i, part := range b.parts(keys) {
		for j, e := range keys[b.Policies[i].Name] {
			want := b.Unit.of(e.mean.amount)
			p, old := 1.0, c.inForce.Of(e.key)
			if part[j] < want {
				p = max(part[j]/want, threshold.MinProbability)
			}
			t, err := threshold.FromProbability(p, precision)
			if err != nil { // the estimate is no number: what is in force is better
				t = old
			}
			if now.Sub(c.started) < caution {
				t = max(t, old)
			}
			next[e.key] = t
			p, q := t.Probability(), old.Probability()
			kept, before, moved = kept+want*p, before+want*q, moved+want*math.Abs(p-q)
			matters = matters || max(p/q, q/p) > drift
		}
	}
	return matters || moved > tolerance*kept, before > burst*max(b.Target, kept)
}

// settle gives what the budget may keep a second from now on, after some seconds. A report counts until the next one of
// its node, so that all of it has counted by then.
func (c *Controller) settle(b Budget, keys map[string][]*estimate, seconds float64) float64 {
	var all, kept float64
	for _, p := range b.Policies {
		for _, e := range keys[p.Name] {
			all, kept = all+b.Unit.of(e.now.amount), kept+b.Unit.of(e.now.kept)
		}
	}
	target := b.Target
	if b.Unit == Ratio {
		target *= all
	}
	limit := target * maxDebt.Seconds()
	owed := c.owed[b.Name] + (min(target, all)-kept)*seconds
	c.owed[b.Name] = max(-limit, min(limit, owed))
	return target + c.owed[b.Name]/repayment.Seconds()
}

// parts gives what each key of each policy may keep.
func (b Budget) parts(keys map[string][]*estimate) [][]float64 {
	target, policies, asks := b.Target, make([]ask, len(b.Policies)), make([][]ask, len(b.Policies))
	for i, p := range b.Policies {
		policies[i].weight = p.Weight
		for _, e := range keys[p.Name] {
			want := b.Unit.of(e.mean.amount)
			floor := min(want, b.Least*want/max(e.mean.amount.Traces, threshold.MinProbability))
			// At least 1, as in dynsampler, so that very rare keys weigh no less than rare ones.
			asks[i] = append(asks[i], ask{want - floor, 1 + math.Log10(1+60*e.mean.amount.Traces)})
			policies[i].want += want - floor
			target -= floor
		}
	}
	parts := make([][]float64, len(b.Policies))
	for i, amount := range fill(target, policies) {
		parts[i] = fill(amount, asks[i])
		for j, e := range keys[b.Policies[i].Name] {
			want := b.Unit.of(e.mean.amount)
			parts[i][j] += want - asks[i][j].want
		}
	}
	return parts
}

// of gives the part of an amount that the unit limits.
func (u Unit) of(a Amount) float64 {
	switch u {
	case Spans:
		return a.Spans
	case Bytes:
		return a.Bytes
	default:
		return a.Traces
	}
}
