package budget

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

const (
	// MaxKeys is the number of keys tracked per policy. Later keys are counted under OverflowKey.
	MaxKeys = 500
	// OverflowKey aggregates the keys that exceed a limit.
	OverflowKey = "*"

	maxAllKeys  = 4000 // across policies, so that the thresholds fit in one document
	maxKeyBytes = 128  // quoted length; longer keys overflow
	maxPolicies = 1000 // additional policies are ignored
	maxNodes    = 1000 // the least recently seen node is evicted

	smoothing       = 30 * time.Second // minimum time constant of the moving averages
	minSamples      = 20               // the time constant grows to cover this many traces
	stalePeriods    = 3                // missed reports after which a node is ignored
	idleTimeout     = 5 * time.Minute  // expiry of idle keys; also caps the staleness of a node
	resetDeviations = 4                // standard deviations that indicate a real rate change
)

// Key identifies a policy and one value of its key fields. Each Key has its own threshold.
type Key struct{ Policy, Key string }

func (k Key) compare(other Key) int {
	if c := cmp.Compare(k.Policy, other.Policy); c != 0 {
		return c
	}
	return cmp.Compare(k.Key, other.Key)
}

// named reports whether k counts towards the key limits.
func (k Key) named() bool { return k.Key != "" && k.Key != OverflowKey }

// Amount is a traffic volume or a per-second rate.
type Amount struct{ Traces, Spans, Bytes float64 }

func (a Amount) plus(b Amount, factor float64) Amount {
	return Amount{a.Traces + b.Traces*factor, a.Spans + b.Spans*factor, a.Bytes + b.Bytes*factor}
}

// Traffic is the volume that matched a key during a report period.
type Traffic struct {
	Key
	Amount
	// Seen is the sample size if Amount is extrapolated. Zero means Amount.Traces.
	Seen float64
}

// Report holds the traffic of one node since its previous report.
type Report struct {
	Node string
	// Incarnation increases when the node restarts. Sequence orders reports within an incarnation.
	Incarnation int64
	Sequence    uint64
	Period      time.Duration
	Traffic     []Traffic
}

// Demand estimates the cluster-wide rate of each key. Each node contributes the rates of its latest
// report until it becomes stale, so report timing does not affect the sum.
//
// The sum is smoothed exponentially, but a change of more than four Poisson standard deviations
// resets the average. Bursts and node changes therefore take effect immediately.
type Demand struct {
	nodes      map[string]*node
	keys       map[Key]*estimate
	policies   map[string]int // number of named keys per policy
	named      int            // total number of named keys
	overflowed map[string]time.Time
	updated    time.Time
}

type node struct {
	incarnation int64
	sequence    uint64
	lastReport  time.Time
	period      time.Duration
	rates       []rate
}

type rate struct {
	estimate *estimate
	amount   Amount  // per second
	kept     Amount  // expected kept portion of amount
	seen     float64 // observed traces per second
	variance float64 // variance of amount.Traces
}

type estimate struct {
	key      Key
	current  rate // sum over nodes
	mean     rate // smoothed
	lastSeen time.Time
	fresh    bool // mean is not initialized
}

// NewDemand returns an empty estimator.
func NewDemand() *Demand {
	return &Demand{nodes: map[string]*node{}, keys: map[Key]*estimate{}, policies: map[string]int{}, overflowed: map[string]time.Time{}}
}

// Add records a report. It returns false for a duplicate or out-of-order report.
func (d *Demand) Add(r Report, now time.Time) bool {
	n := d.nodes[r.Node]
	if n != nil && !r.isNewerThan(n) {
		return false
	}

	if n == nil {
		if len(d.nodes) >= maxNodes {
			d.evictNode()
		}

		n = &node{}
		d.nodes[r.Node] = n
	}

	n.incarnation = r.Incarnation
	n.sequence = r.Sequence
	n.lastReport = now
	n.period = r.Period
	n.rates = n.rates[:0]
	seconds := max(r.Period, time.Millisecond).Seconds()
	for _, t := range r.Traffic {
		est := d.estimate(t.Key, now)
		if est == nil || !(t.Traces > 0) {
			continue
		}

		seen := t.Traces
		if t.Seen > 0 {
			seen = min(seen, t.Seen)
		}

		n.rates = append(n.rates, rate{
			estimate: est, amount: Amount{}.plus(t.Amount, 1/seconds), seen: seen / seconds,
			variance: t.Traces * t.Traces / seen / (seconds * seconds),
		})
	}

	return true
}

// isNewerThan reports whether r follows the last report of n.
func (r *Report) isNewerThan(n *node) bool {
	if r.Incarnation != n.incarnation {
		return r.Incarnation > n.incarnation
	}
	return r.Sequence > n.sequence
}

// Repeat is like Add but retains the node's previous rates. Use it when r's counts are unreliable.
func (d *Demand) Repeat(r Report, now time.Time) bool {
	n := d.nodes[r.Node]
	if n == nil {
		r.Traffic = nil
		return d.Add(r, now)
	}

	rates := n.rates
	n.rates = nil
	r.Traffic = nil
	counted := d.Add(r, now)
	n.rates = rates
	return counted
}

// NodeShare returns a node's fraction of the recent traffic, or 1 if no node has reported. It is at
// least half of an equal share, so that a node with new traffic is not starved.
func (d *Demand) NodeShare(name string, now time.Time) float64 {
	own, all, nodes := 0.0, 0.0, 0.0
	for other, n := range d.nodes {
		if n.stale(now) {
			continue
		}
		nodes++

		for i := range n.rates {
			all += n.rates[i].amount.Traces
			if other == name {
				own += n.rates[i].amount.Traces
			}
		}
	}
	if all == 0 {
		return 1 / max(nodes, 1)
	}
	return max(own/all, 0.5/max(nodes, 1))
}

// stale reports whether the node's last report is too old to use.
func (n *node) stale(now time.Time) bool {
	return now.Sub(n.lastReport) > min(stalePeriods*n.period, idleTimeout)
}

// Overflowed returns the sorted names of the policies that recently exceeded a key limit.
func (d *Demand) Overflowed() []string { return slices.Sorted(maps.Keys(d.overflowed)) }

func (d *Demand) evictNode() {
	names := slices.Collect(maps.Keys(d.nodes))
	oldest := slices.MinFunc(names, d.compareLastReports)
	delete(d.nodes, oldest)
}

// compareLastReports orders nodes by the time of their last report, then by name.
func (d *Demand) compareLastReports(a, b string) int {
	if c := d.nodes[a].lastReport.Compare(d.nodes[b].lastReport); c != 0 {
		return c
	}
	return cmp.Compare(a, b)
}

// estimate returns or creates the estimate for k. It returns nil if maxPolicies is exceeded.
func (d *Demand) estimate(k Key, now time.Time) *estimate {
	if e := d.keys[k]; e != nil {
		return e
	}

	named, known := d.policies[k.Policy]
	if !known && len(d.policies) >= maxPolicies {
		return nil
	}

	isFull := named >= MaxKeys || d.named >= maxAllKeys
	if k.named() && (isFull || len(strconv.Quote(k.Key)) > maxKeyBytes) {
		d.overflowed[k.Policy] = now
		return d.estimate(Key{k.Policy, OverflowKey}, now)
	}

	if k.named() {
		named++
		d.named++
	}

	d.policies[k.Policy] = named
	e := &estimate{key: k, lastSeen: now, fresh: true}
	d.keys[k] = e
	return e
}

// update advances the averages to now. It returns false if no node has reported recently.
func (d *Demand) update(now time.Time) bool {
	for _, e := range d.keys {
		e.current = rate{}
	}

	reported := false
	for name, n := range d.nodes {
		if age := now.Sub(n.lastReport); age > 2*idleTimeout {
			delete(d.nodes, name) // kept until now to detect duplicate reports
			continue
		} else if n.stale(now) {
			n.rates = nil
			continue
		}

		reported = true

		for _, r := range n.rates {
			r.estimate.current = r.estimate.current.plus(r, 1)
			r.estimate.lastSeen = now
		}
	}

	elapsed := max(0, now.Sub(d.updated).Seconds())
	d.updated = now
	if !reported {
		return false
	}

	for k, e := range d.keys {
		e.smooth(elapsed)
		if now.Sub(e.lastSeen) > idleTimeout {
			d.evictKey(k)
		}
	}
	maps.DeleteFunc(d.overflowed, func(_ string, last time.Time) bool { return now.Sub(last) > idleTimeout })
	return true
}

// smooth updates the moving average, or resets it after a significant change.
func (e *estimate) smooth(seconds float64) {
	constant := min(max(smoothing.Seconds(), minSamples/e.mean.seen), idleTimeout.Seconds())
	alpha := 1 - math.Exp(-seconds/constant)
	deviation := e.current.amount.Traces - e.mean.amount.Traces
	if e.fresh || deviation*deviation > resetDeviations*resetDeviations*max(e.current.variance, e.mean.variance) {
		alpha = 1
	}

	e.fresh = false
	e.mean = rate{}.plus(e.mean, 1-alpha).plus(e.current, alpha)
}

func (r rate) plus(other rate, factor float64) rate {
	return rate{
		amount: r.amount.plus(other.amount, factor), kept: r.kept.plus(other.kept, factor),
		seen: r.seen + factor*other.seen, variance: r.variance + factor*other.variance,
	}
}

func (d *Demand) evictKey(k Key) {
	delete(d.keys, k)
	if k.named() {
		d.policies[k.Policy]--
		d.named--
	}
	if d.policies[k.Policy] == 0 && d.keys[Key{k.Policy, ""}] == nil && d.keys[Key{k.Policy, OverflowKey}] == nil {
		delete(d.policies, k.Policy)
	}
}

// byPolicy returns the estimates of each policy, sorted by key.
func (d *Demand) byPolicy() map[string][]*estimate {
	all := map[string][]*estimate{}
	sorted := slices.SortedFunc(maps.Values(d.keys), func(a, b *estimate) int { return a.key.compare(b.key) })
	for _, e := range sorted {
		all[e.key.Policy] = append(all[e.key.Policy], e)
	}

	return all
}
