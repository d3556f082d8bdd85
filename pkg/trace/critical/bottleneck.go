package critical

import (
	"cmp"
	"math"
	"slices"
)

// Aggregator sums critical path time by key. The zero value is empty. It is not safe for concurrent
// use.
//
// A group's share is its fraction of the total weighted time, so long traces contribute more.
// Confidence intervals use the linearized variance of a ratio estimator (Cochran, "Sampling
// Techniques", 3rd ed., §6.4).
type Aggregator[K comparable] struct {
	groups []group[K]
	index  map[K]int
	all    [2]total
}

// group holds the sums for one key and its time in the trace being added.
type group[K comparable] struct {
	key     K
	sums    [2]sums
	current float64
}

// Indexes of the two trace sets.
const rest, slow = 0, 1

// total holds a set's sums of weights, weighted durations and their squares.
type total struct{ weight, square, time, timeSquare float64 }

// sums holds a group's weighted times, their squares and their products with trace durations.
type sums struct{ time, square, product float64 }

// Add records the path of a trace with adjusted count weight. For gaps, key receives tree.None.
func (ag *Aggregator[K]) Add(p Path, weight float64, isSlow bool, key func(span int32) K) {
	if ag.index == nil {
		ag.index = make(map[K]int)
	}

	set, duration := rest, 0.0
	if isSlow {
		set = slow
	}
	var seen []int
	for _, s := range p.Segments {
		k, elapsed := key(s.Span), float64(s.End-s.Start)
		i, known := ag.index[k]
		if !known {
			i = len(ag.groups)
			ag.index[k] = i
			ag.groups = append(ag.groups, group[K]{key: k})
		}
		if ag.groups[i].current == 0 {
			seen = append(seen, i)
		}

		ag.groups[i].current += elapsed
		duration += elapsed
	}

	for _, i := range seen {
		g := &ag.groups[i]
		ns := g.current
		g.current = 0
		g.sums[set].time += weight * ns
		g.sums[set].square += weight * weight * ns * ns
		g.sums[set].product += weight * weight * ns * duration
	}

	a := &ag.all[set]
	a.weight += weight
	a.square += weight * weight
	a.time += weight * duration
	a.timeSquare += weight * weight * duration * duration
}

// Contribution is a group's critical path time in a set of traces.
type Contribution struct {
	// Share is the fraction of total time.
	Share float64
	// Mean is in nanoseconds per trace.
	Mean float64
}

// Bottleneck holds the results for one group of spans.
type Bottleneck[K comparable] struct {
	Key             K
	All, Slow, Rest Contribution
	// Difference is Slow.Share minus Rest.Share. Low and High are its 95% confidence interval,
	// which is [-1, 1] if either set has fewer than two effective samples.
	Difference, Low, High float64
}

// List returns the groups by descending slow share, then overall share, then first appearance.
func (ag *Aggregator[K]) List() []Bottleneck[K] {
	list := make([]Bottleneck[K], 0, len(ag.groups))
	for i := range ag.groups {
		g := ag.groups[i].sums
		b := Bottleneck[K]{Key: ag.groups[i].key, Slow: ag.all[slow].contribution(g[slow].time), Rest: ag.all[rest].contribution(g[rest].time)}
		both := total{weight: ag.all[slow].weight + ag.all[rest].weight, time: ag.all[slow].time + ag.all[rest].time}
		b.All = both.contribution(g[slow].time + g[rest].time)
		b.Difference = b.Slow.Share - b.Rest.Share
		b.Low = -1
		b.High = 1
		if n := min(ag.all[slow].size(), ag.all[rest].size()); n >= 2 {
			half := studentQuantile(n-1) * math.Sqrt(ag.all[slow].variance(g[slow])+ag.all[rest].variance(g[rest]))
			b.Low, b.High = max(b.Difference-half, -1), min(b.Difference+half, 1)
		}

		list = append(list, b)
	}

	slices.SortStableFunc(list, compareBottlenecks[K])
	return list
}

// compareBottlenecks orders groups by descending slow share, then by descending overall share.
func compareBottlenecks[K comparable](a, b Bottleneck[K]) int {
	if c := cmp.Compare(b.Slow.Share, a.Slow.Share); c != 0 {
		return c
	}
	return cmp.Compare(b.All.Share, a.All.Share)
}

func (t total) contribution(time float64) Contribution {
	if t.time == 0 {
		return Contribution{}
	}
	return Contribution{Share: time / t.time, Mean: time / t.weight}
}

// size returns Kish's effective sample size.
func (t total) size() float64 {
	if t.square == 0 {
		return 0
	}
	return t.weight * t.weight / t.square
}

// variance returns the variance of a group's share.
func (t total) variance(g sums) float64 {
	if t.time == 0 {
		return 0
	}

	r, n := g.time/t.time, t.size()
	return max(0, g.square-2*r*g.product+r*r*t.timeSquare) / (t.time * t.time) * n / (n - 1)
}

// studentQuantile approximates the 97.5% quantile of Student's t distribution to within 1% for
// three or more degrees of freedom (Abramowitz and Stegun, 26.7.5).
func studentQuantile(degrees float64) float64 {
	const z = 1.959964
	return z + (z*z*z+z)/(4*degrees) + (5*math.Pow(z, 5)+16*z*z*z+3*z)/(96*degrees*degrees) +
		(3*math.Pow(z, 7)+19*math.Pow(z, 5)+17*z*z*z-15*z)/(384*degrees*degrees*degrees)
}

// Bottlenecks is an input to Slowest.
type Bottlenecks struct{ Duration, Weight float64 }

// Slowest marks the slowest traces that make up the given share of total weight. It marks at least
// one trace and, if there are several, never all.
func Slowest(traces []Bottlenecks, share float64) []bool {
	order, all := make([]int, len(traces)), 0.0
	for i := range traces {
		order[i] = i
		all += traces[i].Weight
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(traces[b].Duration, traces[a].Duration) })

	selected, sum := make([]bool, len(traces)), 0.0
	for n, i := range order {
		if n > 0 && (sum >= share*all || n == len(order)-1) {
			break
		}

		selected[i] = true
		sum += traces[i].Weight
	}
	return selected
}
