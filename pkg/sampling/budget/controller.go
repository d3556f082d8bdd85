package budget

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	// Period is the minimum interval between threshold changes, except during a burst.
	Period = 10 * time.Second

	warmUp      = 3 * Period // a new controller does not lower thresholds during this time
	burstFactor = 1.5        // multiple of the budget that forces an immediate update
	tolerance   = 0.03       // misallocated fraction of kept traffic that triggers an update
	maxDrift    = 1.5        // change factor of one key's probability that triggers an update
	precision   = 4          // hexadecimal digits of a threshold

	// Overspend and underspend are compensated over this window, by at most half the target rate.
	repaymentWindow = 2 * time.Minute
	maxDebt         = repaymentWindow / 2 // multiplied by the target rate
)

// Unit is the quantity that a budget limits.
type Unit int

// Budget units. All except Ratio are per second.
const (
	Traces Unit = iota
	Spans
	Bytes
	// Ratio is a fraction of all matching traces.
	Ratio
)

// Budget limits the combined traffic kept by its policies.
type Budget struct {
	Name string
	Unit Unit
	// Target must be positive.
	Target   float64
	Policies []Policy
	// MinPerKey is the rate, in traces per second, reserved for each key before the rest is shared.
	MinPerKey float64
}

// Policy receives a share of a budget proportional to its weight, which must be positive.
type Policy struct {
	Name   string
	Weight float64
}

// Thresholds maps keys to sampling thresholds.
type Thresholds map[Key]threshold.Threshold

// Lookup returns the threshold of k. It falls back to the policy's OverflowKey, so that a flood of
// new keys cannot exceed the budget, then to the zero Key, then to keeping everything.
func (t Thresholds) Lookup(k Key) threshold.Threshold {
	if own, ok := t[k]; ok {
		return own
	}
	if shared, ok := t[Key{k.Policy, OverflowKey}]; ok {
		return shared
	}
	return t[Key{}]
}

// Keys returns the keys in sorted order.
func (t Thresholds) Keys() []Key { return slices.SortedFunc(maps.Keys(t), Key.compare) }

// Controller computes thresholds from estimated demand.
type Controller struct {
	*Demand
	active  Thresholds
	since   time.Time // when active was set
	started time.Time
	stepped time.Time
	credit  map[string]float64 // accumulated underspend per budget; negative for overspend
}

// NewController resumes from the active thresholds. For the first 30 seconds it never raises a
// sampling probability, because some nodes may not have reported yet.
func NewController(active Thresholds, now time.Time) *Controller {
	return &Controller{Demand: NewDemand(), active: active, started: now, stepped: now, credit: map[string]float64{}}
}

// SetActive records the thresholds that apply from now on.
func (c *Controller) SetActive(t Thresholds, now time.Time) { c.active, c.since = t, now }

// Add records a report. It returns false for a duplicate or out-of-order report.
func (c *Controller) Add(r Report, now time.Time) bool {
	if !c.Demand.Add(r, now) {
		return false
	}

	rates := c.nodes[r.Node].rates
	for i := range rates { // the reported traffic was sampled with the active thresholds
		rates[i].kept = Amount{}.plus(rates[i].amount, c.active.Lookup(rates[i].estimate.key).Probability())
	}
	return true
}

// Step returns new thresholds, or nil if there are no recent reports, the last change is too recent
// or the difference is insignificant. Call it about once per second.
func (c *Controller) Step(budgets []Budget, now time.Time) Thresholds {
	elapsed := max(0, now.Sub(c.stepped).Seconds())
	c.stepped = now
	if !c.update(now) {
		return nil
	}

	next, significant, urgent := Thresholds{}, false, false
	if now.Sub(c.started) < warmUp {
		maps.Copy(next, c.active)
	}

	keys := c.byPolicy()
	for _, b := range budgets {
		b.Target = c.adjustTarget(b, keys, elapsed)
		m, u := c.computeThresholds(b, keys, now, next)
		significant, urgent = significant || m, urgent || u
	}
	if !urgent && (!significant || now.Sub(c.since) < Period) {
		return nil
	}
	return next
}

// computeThresholds writes the thresholds of b to next. It reports whether they differ
// significantly from the active ones, and whether they must be applied immediately.
func (c *Controller) computeThresholds(b Budget, keys map[string][]*estimate, now time.Time, next Thresholds) (significant, urgent bool) {
	var kept, before, moved float64
	for i, part := range b.allocate(keys) {
		for j, e := range keys[b.Policies[i].Name] {
			want := b.Unit.Value(e.mean.amount)
			p, old := 1.0, c.active.Lookup(e.key)
			if part[j] < want {
				p = max(part[j]/want, threshold.MinProbability)
			}

			t, err := threshold.FromProbability(p, precision)
			if err != nil { // the estimate is NaN; keep the active threshold
				t = old
			}
			if now.Sub(c.started) < warmUp {
				t = max(t, old)
			}

			next[e.key] = t
			p, q := t.Probability(), old.Probability()
			kept, before, moved = kept+want*p, before+want*q, moved+want*math.Abs(p-q)
			significant = significant || max(p/q, q/p) > maxDrift
		}
	}
	return significant || moved > tolerance*kept, before > burstFactor*max(b.Target, kept)
}

// adjustTarget updates the budget's credit for the elapsed seconds and returns the compensated
// target rate. A node's reported rates apply until its next report.
func (c *Controller) adjustTarget(b Budget, keys map[string][]*estimate, seconds float64) float64 {
	var all, kept float64
	for _, p := range b.Policies {
		for _, e := range keys[p.Name] {
			all, kept = all+b.Unit.Value(e.current.amount), kept+b.Unit.Value(e.current.kept)
		}
	}

	target := b.Target
	if b.Unit == Ratio {
		target *= all
	}

	limit := target * maxDebt.Seconds()
	credit := c.credit[b.Name] + (min(target, all)-kept)*seconds
	c.credit[b.Name] = max(-limit, min(limit, credit))
	return target + c.credit[b.Name]/repaymentWindow.Seconds()
}

// allocate returns the rate granted to each key, indexed by policy and key.
func (b Budget) allocate(keys map[string][]*estimate) [][]float64 {
	target, policies, claims := b.Target, make([]claim, len(b.Policies)), make([][]claim, len(b.Policies))
	for i, p := range b.Policies {
		policies[i].weight = p.Weight
		for _, e := range keys[p.Name] {
			want := b.Unit.Value(e.mean.amount)
			floor := min(want, b.MinPerKey*want/max(e.mean.amount.Traces, threshold.MinProbability))
			// The weight is at least 1, as in dynsampler, so that very rare keys are not starved.
			claims[i] = append(claims[i], claim{want - floor, 1 + math.Log10(1+60*e.mean.amount.Traces)})
			policies[i].want += want - floor
			target -= floor
		}
	}

	parts := make([][]float64, len(b.Policies))
	for i, amount := range waterFill(target, policies) {
		parts[i] = waterFill(amount, claims[i])
		for j, e := range keys[b.Policies[i].Name] {
			want := b.Unit.Value(e.mean.amount)
			parts[i][j] += want - claims[i][j].want
		}
	}
	return parts
}

// Value returns the component of a that u measures.
func (u Unit) Value(a Amount) float64 {
	switch u {
	case Spans:
		return a.Spans
	case Bytes:
		return a.Bytes
	default:
		return a.Traces
	}
}
