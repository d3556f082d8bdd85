// Package gauge finds the deviations of the metrics that have a known meaning and count no requests, such as a latency
// that its sender has averaged, the memory of a process or the lag of a queue. Package meter reads the other metrics.
//
// All functions are deterministic, do not modify the snapshot and are safe for concurrent use.
package gauge

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/meter"
)

// Gauge is one quantity of an entity, across its instances. Its slices must not be modified.
type Gauge struct {
	// Series has the normalized points. Durations are in seconds if their unit is known, and counters are rates.
	evidence.Series
	semantics.Meaning
	// Kind is the symptom that a harmful change shows. It is TrafficUp for all traffic.
	Kind fact.Symptom
	// IsRatio is true if the values are the share of the requests that failed, from 0 to 1.
	IsRatio bool

	// instances has the series of each instance, and traffic the requests behind a latency or an error gauge, if known.
	instances []*evidence.Series
	traffic   []*Gauge
}

// classKinds has the symptom of each class that this package reads.
var classKinds = map[semantics.Class]fact.Symptom{
	semantics.Latency:      fact.Latency,
	semantics.Errors:       fact.Errors,
	semantics.Availability: fact.Errors,
	semantics.Traffic:      fact.TrafficUp,
	semantics.CPU:          fact.CPU,
	semantics.Memory:       fact.Memory,
	semantics.Pool:         fact.PoolWait,
	semantics.Lag:          fact.Lag,
}

// IsRead reports whether this package or package meter reads the metrics that have a meaning.
func IsRead(m *semantics.Meaning) bool { return classKinds[m.Class] != "" && !m.Indirect }

// All returns the gauges of a snapshot that isSelected accepts, in a deterministic order.
func All(s *evidence.Snapshot, isSelected func(entity string, kind fact.Symptom) bool) (gauges []*Gauge) {
	isHost := map[string]bool{}
	for _, e := range s.Entities {
		isHost[e.ID] = e.Kind == evidence.Host
	}

	for i := range s.Series {
		series := &s.Series[i]
		if series.Signal != "" || len(series.Times) == 0 {
			continue
		}

		meaning := series.MetricMeaning()
		kind := kindOf(meaning.Class, meaning.Client || series.Peer != "")

		// Any process on a machine changes the metrics of that machine.
		isOfMachine := meaning.Scope != "" && !isHost[series.Entity]

		if IsRead(meaning) && !isOfMachine && isSelected(series.Entity, kind) && !countsRequests(series) {
			gauges = append(gauges, newGauge(series, kind))
		}
	}

	relateToTraffic(gauges)

	gauges = slices.DeleteFunc(gauges, func(g *Gauge) bool { return len(g.Times) == 0 })

	return combineInstances(sumParts(gauges))
}

// OfRequests returns the gauge of a series with the signal Requests, Errors or Latency. It returns nil for other signals.
func OfRequests(s *evidence.Series) *Gauge {
	classes := map[evidence.Signal]semantics.Class{
		evidence.Requests: semantics.Traffic, evidence.Errors: semantics.Errors, evidence.Latency: semantics.Latency,
	}

	g := &Gauge{Series: *s, IsRatio: s.Signal == evidence.Errors}
	g.Class = classes[s.Signal]
	g.Harmful = semantics.Up
	g.Client = s.Peer != ""
	g.Kind = kindOf(g.Class, g.Client)

	if g.Class == semantics.Latency {
		g.Unit = seconds
	}
	if g.Kind == "" {
		return nil
	}

	return g
}

// MarkAsCalls makes g describe the calls of its entity, although it may not name their peer.
func (g *Gauge) MarkAsCalls() {
	g.Client = true
	g.Kind = kindOf(g.Class, true)
}

func kindOf(class semantics.Class, isOfCalls bool) fact.Symptom {
	switch kind := classKinds[class]; {
	case isOfCalls && kind == fact.Latency:
		return fact.CallLatency
	case isOfCalls && kind == fact.Errors:
		return fact.CallErrors
	default:
		return kind
	}
}

// countsRequests reports whether package meter judges a series. A histogram with one observation in each interval is a
// gauge in another form.
func countsRequests(s *evidence.Series) bool {
	stream, ok := meter.StreamOf(s)
	hasStatistics := stream.MayBeGauge && len(s.Counts) > baseline.MinCompared && slices.Max(s.Counts) == 1

	return ok && !hasStatistics
}

// seconds is the unit of a normalized duration.
const seconds = "s"

func newGauge(s *evidence.Series, kind fact.Symptom) *Gauge {
	g := &Gauge{Series: *s, Meaning: *s.MetricMeaning(), Kind: kind}
	g.Client = g.Client || s.Peer != ""
	g.Unit = meter.UnitOf(s)
	g.Counts = nil
	g.P50 = nil
	g.P90 = nil

	if meter.IsCumulative(s) {
		g.differentiate()
	}

	// A measured share can exceed 1 slightly. Beyond that, it is a percentage.
	const maxShare = 2

	isPercentage := g.Unit == "%" || slices.Max(s.Values) > maxShare

	switch {
	case g.Class == semantics.Availability && isPercentage:
		g.toErrorRatio(100)
	case g.Class == semantics.Availability:
		g.toErrorRatio(1)
	case g.Class == semantics.Latency && semantics.SecondsPer(g.Unit) > 0:
		g.rescale(semantics.SecondsPer(g.Unit), seconds)
	case g.Class == semantics.Errors && !g.Rate && slices.Max(s.Values) <= g.Capacity:
		g.rescale(1/g.Capacity, "")
		g.IsRatio = true
	case g.Class == semantics.CPU && g.Capacity == 1 && isPercentage:
		g.Capacity = 100
		g.MinChange *= 100
	}

	// Senders report 0 for the latency of an interval without requests.
	if g.Class == semantics.Latency {
		g.keep(func(i int) bool { return g.Values[i] != 0 })
	}

	return g
}

func (g *Gauge) differentiate() {
	rates := make([]float64, len(g.Values))
	for i := 1; i < len(rates); i++ {
		rates[i] = (g.Values[i] - g.Values[i-1]) / g.Times[i].Sub(g.Times[i-1]).Seconds()
	}

	g.Values = rates
	g.Rate = true
	g.keep(func(i int) bool { return i > 0 && rates[i] >= 0 })
}

func (g *Gauge) rescale(factor float64, unit string) {
	g.Unit = unit
	g.MinChange *= factor
	g.Values = slices.Clone(g.Values)

	for i := range g.Values {
		g.Values[i] *= factor
	}
}

// toErrorRatio converts an availability. One that is always 0 was never measured.
func (g *Gauge) toErrorRatio(full float64) {
	isMeasured := slices.ContainsFunc(g.Values, func(v float64) bool { return v > 0 })

	g.keep(func(int) bool { return isMeasured })

	for i, v := range g.Values {
		g.Values[i] = min(1, max(0, 1-v/full))
	}

	g.Unit = ""
	g.Class = semantics.Errors
	g.Harmful = semantics.Up
	g.IsRatio = true
}

// keep replaces the points of g with a copy of those for which isKept is true.
func (g *Gauge) keep(isKept func(i int) bool) {
	var (
		times  []evidence.Time
		values []float64
	)

	for i := range g.Times {
		if isKept(i) {
			times = append(times, g.Times[i])
			values = append(values, g.Values[i])
		}
	}

	g.Times = times
	g.Values = values
}

// subject identifies the requests or the process that a gauge describes.
type subject struct {
	entity, instance, operation, peer string
	isOfCalls                         bool
}

func (g *Gauge) subject() subject {
	return subject{g.Entity, g.Instance, g.Operation, g.Peer, g.Client}
}

// relateToTraffic removes the points without requests from the gauges of latency and errors, and converts numbers of
// errors to ratios.
func relateToTraffic(gauges []*Gauge) {
	traffic := map[subject]*Gauge{}

	for _, g := range gauges {
		if g.Class == semantics.Traffic && len(g.Values) > 0 && slices.Max(g.Values) > 0 {
			traffic[g.subject()] = g
		}
	}

	for _, g := range gauges {
		requests := traffic[g.subject()]
		if requests == nil || !g.DescribesRequests() {
			continue
		}

		requestsAt := func(i int) float64 {
			at, _ := slices.BinarySearch(requests.Times, g.Times[i])
			return requests.Values[min(at, len(requests.Values)-1)]
		}

		g.traffic = []*Gauge{requests}
		g.keep(func(i int) bool { return requestsAt(i) > 0 })

		if g.Class == semantics.Errors && !g.IsRatio && g.Unit == requests.Unit && g.Rate == requests.Rate {
			for i := range g.Values {
				g.Values[i] = min(1, g.Values[i]/requestsAt(i))
			}

			g.Unit = ""
			g.IsRatio = true
		}
	}
}

// DescribesRequests reports whether g is a latency or a measure of errors.
func (g *Gauge) DescribesRequests() bool {
	return g.Class == semantics.Latency || g.Class == semantics.Errors
}

// LevelOf returns the mean of the points that one instance has in r. It reports false if there are none.
func (g *Gauge) LevelOf(instance string, r evidence.Range) (level float64, ok bool) {
	var values []float64

	for _, s := range g.instances {
		if from, to := s.Bounds(r); s.Instance == instance {
			values = append(values, s.Values[from:to]...)
		}
	}

	return mean(values), len(values) > 0
}

func mean(values []float64) float64 { return floats.Sum(values) / float64(len(values)) }

// sumParts adds up the parts of each metric of a process, such as the regions of a heap.
func sumParts(gauges []*Gauge) (totals []*Gauge) {
	identity := func(g *Gauge) string {
		if g.Sum {
			return fmt.Sprint(g.subject(), g.Name)
		}

		return fmt.Sprintf("%p", g)
	}

	for _, parts := range groupBy(gauges, identity) {
		total := combine(parts, floats.Sum)
		if total.Sum {
			total.Attributes = nil
		}

		totals = append(totals, total)
	}

	return totals
}

// processAttribute matches the attributes that change when an instance is replaced.
var processAttribute = regexp.MustCompile(`(^|[._])(pod|instance|host|node|version|revision|image|pid|uid|id)($|[._])`)

// combineInstances combines the gauges that differ only in their instance. A new instance then has the history of the
// instances before it. The instances share the requests, whereas each has resources of its own.
func combineInstances(gauges []*Gauge) (combined []*Gauge) {
	identity := func(g *Gauge) string {
		attributes := maps.Clone(g.Measure(g.Attributes))
		maps.DeleteFunc(attributes, func(key, _ string) bool { return processAttribute.MatchString(key) })

		return fmt.Sprint(g.quantity(), attributes)
	}

	for _, instances := range groupBy(gauges, identity) {
		reduce := floats.Max

		if first := instances[0]; first.DescribesRequests() {
			reduce = mean
		} else if first.Harmful == semantics.Down {
			reduce = floats.Min
		}

		g := combine(instances, reduce)
		g.Instance = ""
		g.traffic = nil

		for _, i := range instances {
			g.instances = append(g.instances, &i.Series)
			g.traffic = append(g.traffic, i.traffic...)
		}

		if g.IsRatio {
			g.Derived = evidence.Errors
		}

		combined = append(combined, g)
	}

	return combined
}

// quantity identifies a gauge across instances and days.
type quantity struct {
	kind                          fact.Symptom
	entity, peer, operation, name string
}

func (g *Gauge) quantity() quantity {
	return quantity{kind: g.Kind, entity: g.Entity, peer: g.Peer, operation: g.Operation, name: g.Name}
}

// groupBy keeps the order of the first elements.
func groupBy(gauges []*Gauge, identity func(*Gauge) string) (groups [][]*Gauge) {
	positions := map[string]int{}

	for _, g := range gauges {
		key := identity(g)

		if _, isKnown := positions[key]; !isKnown {
			positions[key] = len(groups)
			groups = append(groups, nil)
		}

		groups[positions[key]] = append(groups[positions[key]], g)
	}

	return groups
}

// combine returns a copy of the first gauge with one point in each interval. Senders export at different times, so the
// value of each is held until its next one is due.
func combine(gauges []*Gauge, reduce func([]float64) float64) *Gauge {
	combined := *gauges[0]
	if len(gauges) == 1 {
		return &combined
	}

	var all []evidence.Time

	intervals := make([]time.Duration, len(gauges))

	for n, g := range gauges {
		all = evidence.Union(all, g.Times)
		intervals[n] = baseline.Interval(g.Times)
	}

	combined.Times = nil
	combined.Values = nil
	minDistance := slices.Min(intervals) * 9 / 10

	for _, t := range all {
		if n := len(combined.Times); n > 0 && t.Sub(combined.Times[n-1]) < minDistance {
			continue
		}

		var held []float64

		for n, g := range gauges {
			if from, to := g.Bounds(evidence.Range{Start: t.Add(-intervals[n] * 3 / 2), End: t}); from < to {
				held = append(held, g.Values[to-1])
			}
		}

		combined.Times = append(combined.Times, t)
		combined.Values = append(combined.Values, reduce(held))
	}

	return &combined
}
