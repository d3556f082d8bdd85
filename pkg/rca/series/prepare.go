// Package series interprets the time series of a snapshot and tests them for symptoms.
//
// Prepare normalizes the series according to their meaning. Observe compares a suspected fault with its
// baseline. The results do not depend on units, and all functions are safe for concurrent use.
package series

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Prepared is a classified and normalized series. Its slices may be shared with the snapshot and
// must not be modified.
type Prepared struct {
	// Series has the normalized points. Durations are in seconds if their unit is known.
	evidence.Series
	semantics.Meaning
	// Kind is the symptom that a harmful change indicates. It is TrafficUp for all traffic.
	Kind symptom.Kind
	// Ratio is true if the values are the fraction of requests that failed, 0 to 1.
	Ratio bool
	// Counted is true if the series is derived from spans, or from the streams of StreamOf. Detection judges its requests.
	Counted bool
	// Effect is the smallest deviation that matters.
	Effect baseline.Effect
	// Started is the first time of an instance that started after others, or 0.
	Started evidence.Time

	load        *Prepared // the traffic behind a gauge, if known
	predecessor *Prepared // the same measure of an older instance, if Started is set
}

// Prepare returns the series of a snapshot that can show a symptom, in a deterministic order.
//
// It converts availability to an error ratio, and combines the attribute sets of a request counter
// or histogram into traffic, error ratio and mean latency. It omits ignored and status metrics, metrics of a shared
// node that a service reports, and the signals LogRecords and Items.
func Prepare(snapshot *evidence.Snapshot) []Prepared {
	prepared := make([]Prepared, 0, len(snapshot.Series))
	var requests, parts []*Prepared
	for i := range snapshot.Series {
		s := &snapshot.Series[i]
		if len(s.Times) == 0 || s.Signal == evidence.LogRecords || s.Signal == evidence.Items {
			continue
		}
		if s.Signal != "" {
			prepared = append(prepared, fromSpans(s))
			continue
		}

		switch p := fromMetric(s); {
		case p.Class == semantics.Ignored, p.Class == semantics.Status:
		case p.isPart():
			parts = append(parts, new(p))
		case p.countsRequests():
			requests = append(requests, new(p))
		default:
			prepared = append(prepared, p)
		}
	}

	prepared = append(prepared, combineRequests(requests)...)
	prepared = append(prepared, sumParts(parts)...)
	removePlaceholders(prepared)

	for i := range prepared {
		p := &prepared[i]
		if p.Class == semantics.Availability {
			p.toErrorRatio()
		}

		p.Kind = cmp.Or(p.Kind, p.kind())
	}

	prepared = withoutSharedNodes(prepared, snapshot.Entities)
	prepared = slices.DeleteFunc(prepared, func(p Prepared) bool { return len(p.Times) == 0 })
	deriveErrorRatios(prepared)
	markErrorRatios(prepared)
	linkLoads(prepared)
	setEffects(prepared)
	linkPredecessors(prepared)
	return prepared
}

// markErrorRatios sets Derived in the metrics whose values have become error ratios.
func markErrorRatios(prepared []Prepared) {
	for i := range prepared {
		if p := &prepared[i]; p.Ratio && p.Signal == "" {
			p.Derived = evidence.Errors
		}
	}
}

func fromSpans(s *evidence.Series) Prepared {
	p := Prepared{Series: *s, Counted: true}
	p.Harmful = semantics.Up
	p.Client = s.Peer != ""
	switch s.Signal {
	case evidence.Requests:
		p.Class = semantics.Traffic
		p.Harmful = semantics.Either
		p.Unit = perSecond
		p.Rate = true
	case evidence.Errors, evidence.OwnErrors, evidence.ConnectErrors:
		p.Class, p.Ratio = semantics.Errors, true
	default:
		p.Class, p.Unit = semantics.Latency, seconds
	}

	switch s.Signal {
	case evidence.OwnErrors:
		p.Kind = symptom.OwnErrors
	case evidence.SelfTime:
		p.Kind = symptom.SelfTime
	case evidence.Transit:
		p.Kind = symptom.Transit
	case evidence.ConnectWait, evidence.ConnectErrors:
		p.Kind = symptom.PoolWait
	}
	return p
}

// Units of prepared series.
const (
	seconds   = "s"
	perSecond = "1/s"
)

func withMeaning(s *evidence.Series) Prepared {
	p := Prepared{Series: *s, Meaning: *s.MetricMeaning()}
	p.Client = p.Client || s.Peer != ""
	if p.Unit == "" || p.Unit == "1" && p.Properties.Unit != "" {
		p.Unit = p.Properties.Unit
	}
	return p
}

func fromMetric(s *evidence.Series) Prepared {
	p := withMeaning(s)
	if p.recordsAggregates() {
		p.Counts = nil
		p.P50 = nil
		p.P90 = nil
	}
	if p.needsDifferences() {
		p.differentiate()
	}
	// A measured utilization can exceed 1 slightly. Beyond that, it is a percentage.
	const maxFraction = 2
	if p.Class == semantics.CPU && p.Capacity == 1 && (p.Unit == "%" || slices.Max(s.Values) > maxFraction) {
		p.Capacity = 100
		p.MinChange *= 100
	}

	switch {
	case p.Class == semantics.Latency && semantics.SecondsPer(p.Unit) > 0:
		p.rescale(semantics.SecondsPer(p.Unit), seconds)
	case p.Class == semantics.Errors && p.Capacity > 0 && !p.Rate && slices.Max(s.Values) <= p.Capacity:
		p.rescale(1/p.Capacity, "")
		p.Ratio = true
	}
	return p
}

// recordsAggregates reports whether p is a gauge in the form of a histogram: it has one observation
// per interval, and no attribute other than the statistic.
func (p *Prepared) recordsAggregates() bool {
	return p.mayRecordAggregates() && len(p.Counts) > baseline.MinCompared && slices.Max(p.Counts) == 1
}

func (p *Prepared) mayRecordAggregates() bool {
	return p.Guessed() && len(p.Attributes) <= 1 && !p.HasOutcome
}

// isPart reports whether only the sum of p and the other attribute sets of its metric is meaningful.
func (p *Prepared) isPart() bool { return p.Sum && len(p.Counts) == 0 }

// needsDifferences reports whether p is a counter that has arrived as a gauge.
func (p *Prepared) needsDifferences() bool {
	return p.Counter && !p.Rate && len(p.Counts) == 0 && p.isCumulative()
}

func (p *Prepared) kind() symptom.Kind {
	switch {
	case p.Indirect:
		return symptom.Metric
	case p.Class == semantics.Latency && p.Client:
		return symptom.CallLatency
	case p.Class == semantics.Errors && p.Client:
		return symptom.CallErrors
	}
	return cmp.Or(classKinds[p.Class], symptom.Metric)
}

// classKinds has the symptom of each class that is more specific than symptom.Metric.
var classKinds = map[semantics.Class]symptom.Kind{
	semantics.Latency: symptom.Latency,
	semantics.Errors:  symptom.Errors,
	semantics.Traffic: symptom.TrafficUp,
	semantics.CPU:     symptom.CPU,
	semantics.Memory:  symptom.Memory,
	semantics.Disk:    symptom.Disk,
	semantics.Network: symptom.Network,
	semantics.Pool:    symptom.PoolWait,
	semantics.Lag:     symptom.Lag,
}

// isCumulative reports whether a gauge that is named like a counter is one. If its meaning is a guess,
// it must fall only at rare resets, because some gauges are also named "total".
func (p *Prepared) isCumulative() bool {
	const minRisesPerReset = 10
	rises, resets := 0, 0

	for i := 1; i < len(p.Values) && p.Guessed(); i++ {
		switch {
		case p.Values[i] > p.Values[i-1]:
			rises++
		case p.Values[i] < p.Values[i-1]/2:
			resets++
		case p.Values[i] < p.Values[i-1]:
			return false
		}
	}
	return rises >= minRisesPerReset*resets
}

func (p *Prepared) differentiate() {
	rates := make([]float64, len(p.Values))
	for i := 1; i < len(rates); i++ {
		rates[i] = (p.Values[i] - p.Values[i-1]) / p.Times[i].Sub(p.Times[i-1]).Seconds()
	}

	p.Values, p.Rate = rates, true
	p.filter(func(i int) bool { return i > 0 && rates[i] >= 0 })
}

func (p *Prepared) rescale(factor float64, unit string) {
	p.Unit = unit
	p.MinChange *= factor
	if factor == 1 {
		return
	}

	for _, column := range []*[]float64{&p.Values, &p.P50, &p.P90} {
		*column = slices.Clone(*column)
		for i := range *column {
			(*column)[i] *= factor
		}
	}
}

// filter removes the points for which keep returns false.
func (p *Prepared) filter(keep func(i int) bool) {
	var kept []int
	for i := range p.Times {
		if keep(i) {
			kept = append(kept, i)
		}
	}

	p.Times = pick(p.Times, kept)
	p.Values = pick(p.Values, kept)
	p.Counts = pick(p.Counts, kept)
	p.P50, p.P90 = pick(p.P50, kept), pick(p.P90, kept)
}

func pick[T any](column []T, indexes []int) []T {
	if len(column) == 0 {
		return nil
	}

	picked := make([]T, len(indexes))
	for i, index := range indexes {
		picked[i] = column[index]
	}
	return picked
}

// toErrorRatio converts an availability, given as a fraction or a percentage.
func (p *Prepared) toErrorRatio() {
	full := 1.0
	// A quotient of two rates can exceed 1 slightly.
	if slices.ContainsFunc(p.Values, func(v float64) bool { return v > 2 }) {
		full = 100
	}

	ratios := make([]float64, len(p.Values))
	for i, v := range p.Values {
		ratios[i] = min(1, max(0, 1-v/full))
	}

	p.Values = ratios
	p.Unit = ""
	p.Class = semantics.Errors
	p.Harmful = semantics.Up
	p.Ratio = true
}

// subject identifies the requests or calls that a series describes.
type subject struct {
	entity, instance, operation, peer string
	client                            bool
}

func (p *Prepared) subject() subject {
	return subject{p.Entity, p.Instance, p.Operation, p.Peer, p.Client}
}

// trafficBySubject returns the longest traffic series of each subject.
func trafficBySubject(prepared []Prepared) map[subject]*Prepared {
	traffic := make(map[subject]*Prepared)
	for i := range prepared {
		if p := &prepared[i]; p.Class == semantics.Traffic {
			if other := traffic[p.subject()]; other == nil || len(p.Times) > len(other.Times) {
				traffic[p.subject()] = p
			}
		}
	}
	return traffic
}

// removePlaceholders removes the zeros that senders report for a value that was not measured, such
// as the latency or availability of an interval without requests.
func removePlaceholders(prepared []Prepared) {
	traffic := trafficBySubject(prepared)
	for i := range prepared {
		p := &prepared[i]
		if p.Signal != "" || !slices.Contains(p.Values, 0) {
			continue
		}

		switch p.Class {
		case semantics.Latency:
			p.filter(func(i int) bool { return p.Values[i] != 0 })
		case semantics.Availability:
			measured, load := slices.Max(p.Values) > 0, traffic[p.subject()]
			p.filter(func(i int) bool { return p.Values[i] > 0 || measured && (load == nil || !load.isZeroAt(p.Times[i])) })
		}
	}
}

func (p *Prepared) isZeroAt(t evidence.Time) bool {
	i, found := slices.BinarySearch(p.Times, t)
	return found && p.Values[i] == 0
}

// withoutSharedNodes removes the metrics of a machine from services, since any process on the
// machine changes them. A metric of the operating system is kept if the service has no better one.
func withoutSharedNodes(prepared []Prepared, entities []evidence.Entity) []Prepared {
	type resource struct {
		entity string
		class  semantics.Class
	}
	own := make(map[resource]bool)

	for i := range prepared {
		if p := &prepared[i]; p.Scope == "" {
			own[resource{p.Entity, p.Class}] = true
		}
	}

	hosts := make(map[string]bool)
	for _, e := range entities {
		hosts[e.ID] = e.Kind == evidence.Host
	}
	return slices.DeleteFunc(prepared, func(p Prepared) bool {
		return !hosts[p.Entity] && (p.Scope == semantics.Node || p.Scope == semantics.System && own[resource{p.Entity, p.Class}])
	})
}

// sumParts returns the total of each metric of a process or host. Objects move between the regions
// of a heap, for example, and work between the cores of a machine.
func sumParts(parts []*Prepared) []Prepared {
	var totals []Prepared
	for _, group := range groupBy(parts, func(p *Prepared) metricKey { return metricKey{p.subject(), p.Name} }) {
		total := *sum(group)
		total.Instance = group[0].Instance
		totals = append(totals, total)
	}
	return totals
}
