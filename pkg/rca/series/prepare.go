// Package series interprets the time series of a snapshot and tests them for symptoms.
//
// Prepare classifies the series and normalizes them. Observe compares a suspected fault with its
// baseline. The results do not depend on units, and all functions are safe for concurrent use.
package series

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Prepared is a classified and normalized series. Its slices may be shared with the snapshot and
// must not be modified.
type Prepared struct {
	// Series has the normalized points. Durations are in seconds if their unit is known.
	evidence.Series
	Meaning
	// Kind is the symptom that a harmful change indicates. It is TrafficUp for all traffic.
	Kind symptom.Kind
	// Ratio is true if the values are the fraction of requests that failed, 0 to 1.
	Ratio bool
	// Origin is the series of the snapshot, or the first of several that were combined.
	Origin *evidence.Series

	load *Prepared // the traffic behind a gauge, if known
}

// Prepare returns the series of a snapshot that can show a symptom, in a deterministic order.
//
// It converts availability to an error ratio, and combines the attribute sets of a request counter
// or histogram into traffic, error ratio and mean latency. It omits limits, metrics of a shared
// node that a service reports, and the signals LogRecords and Items.
func Prepare(snapshot *evidence.Snapshot) []Prepared {
	prepared := make([]Prepared, 0, len(snapshot.Series))
	var requests, regions []*Prepared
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
		case p.Class == Limit:
		case p.isMemoryRegion():
			regions = append(regions, &p)
		case p.countsRequests():
			requests = append(requests, &p)
		default:
			prepared = append(prepared, p)
		}
	}
	prepared = slices.Concat(prepared, combineRequests(requests), sumRegions(regions))
	removePlaceholders(prepared)
	for i := range prepared {
		p := &prepared[i]
		if p.Class == Availability {
			p.toErrorRatio()
		}
		p.Kind = cmp.Or(p.Kind, p.kind())
	}
	prepared = withoutSharedNodes(prepared, snapshot.Entities)
	prepared = slices.DeleteFunc(prepared, func(p Prepared) bool { return len(p.Times) == 0 })
	deriveErrorRatios(prepared)
	linkLoads(prepared)
	return prepared
}

func fromSpans(s *evidence.Series) Prepared {
	p := Prepared{Series: *s, Origin: s, Meaning: Meaning{Harmful: Up, Client: s.Peer != ""}}
	switch s.Signal {
	case evidence.Requests:
		p.Class, p.Harmful, p.Unit, p.Rate = Traffic, Either, perSecond, true
	case evidence.Errors, evidence.OwnErrors, evidence.ConnectErrors:
		p.Class, p.Ratio = Errors, true
	default:
		p.Class, p.Unit = Latency, seconds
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

func fromMetric(s *evidence.Series) Prepared {
	p := Prepared{Series: *s, Origin: s, Meaning: Classify(s)}
	name := split(s.Name)
	if p.recordsAggregates() {
		p.Counts, p.P50, p.P90 = nil, nil, nil
	}
	counter := name.last().has("total sum") || name.last().has("count time") && (p.Class == Traffic || p.Class == CPU)
	if !p.Rate && counter && isCumulative(p.Values) {
		p.differentiate()
	}
	switch p.Class {
	case Latency:
		factor := secondsPer(s.Unit)
		for _, word := range name {
			factor = cmp.Or(factor, secondsPer(word))
		}
		if factor > 0 {
			p.rescale(factor, seconds)
		}
	case Errors:
		if s.Unit == "%" || name.has("percent pct") {
			p.rescale(0.01, "")
			p.Ratio = true
		} else {
			p.Ratio = !p.Rate && (name.has("ratio fraction") || name.has("rate") && s.Unit == "1") && slices.Max(p.Values) <= 1
		}
	}
	return p
}

// recordsAggregates reports whether p is a gauge in the form of a histogram: it has one observation
// per interval, and no attribute other than the statistic.
func (p *Prepared) recordsAggregates() bool {
	return len(p.Counts) > minBaselinePoints && slices.Max(p.Counts) == 1 &&
		len(p.Attributes) <= min(1, len(qualifiersOf(p.Attributes)))
}

func (m Meaning) kind() symptom.Kind {
	switch {
	case m.Indirect:
		return symptom.Metric
	case m.Class == Latency && m.Client:
		return symptom.CallLatency
	case m.Class == Errors && m.Client:
		return symptom.CallErrors
	}
	switch m.Class {
	case Latency:
		return symptom.Latency
	case Errors:
		return symptom.Errors
	case Traffic:
		return symptom.TrafficUp
	case CPU:
		return symptom.CPU
	case Memory:
		return symptom.Memory
	case Disk:
		return symptom.Disk
	case Network:
		return symptom.Network
	case Pool:
		return symptom.PoolWait
	case Lag:
		return symptom.Lag
	}
	return symptom.Metric
}

// isCumulative reports whether values look like a counter that was exported as a gauge: they rise
// in many steps, and fall only at rare resets.
func isCumulative(values []float64) bool {
	const minRisesPerReset = 10
	rises, resets := 0, 0
	for i := 1; i < len(values); i++ {
		switch {
		case values[i] > values[i-1]:
			rises++
		case values[i] < values[i-1]/2:
			resets++
		case values[i] < values[i-1]:
			return false
		}
	}
	return rises >= minRisesPerReset*(resets+1)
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
	p.Times, p.Values, p.Counts = pick(p.Times, kept), pick(p.Values, kept), pick(p.Counts, kept)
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
	p.Values, p.Unit, p.Class, p.Harmful, p.Ratio = ratios, "", Errors, Up, true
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
		if p := &prepared[i]; p.Class == Traffic {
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
		case Latency:
			p.filter(func(i int) bool { return p.Values[i] != 0 })
		case Availability:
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
		class  Class
	}
	own := make(map[resource]bool)
	for i := range prepared {
		if p := &prepared[i]; p.scope == processScope {
			own[resource{p.Entity, p.Class}] = true
		}
	}
	hosts := make(map[string]bool)
	for _, e := range entities {
		hosts[e.ID] = e.Kind == evidence.Host
	}
	return slices.DeleteFunc(prepared, func(p Prepared) bool {
		return !hosts[p.Entity] && (p.scope == nodeScope || p.scope == systemScope && own[resource{p.Entity, p.Class}])
	})
}

// isMemoryRegion reports whether p is the size of one part of a runtime's memory.
func (p *Prepared) isMemoryRegion() bool {
	for key := range p.Attributes {
		if p.Class == Memory && len(p.Counts) == 0 && split(key).has("space pool generation area") {
			return true
		}
	}
	return false
}

// sumRegions returns the total memory of each process. Objects move between the regions of a heap,
// and a young generation grows under any load.
func sumRegions(regions []*Prepared) []Prepared {
	var totals []Prepared
	for _, group := range groupBy(regions, func(p *Prepared) metricKey { return metricKey{p.subject(), p.Name} }) {
		total := *sum(group)
		total.Instance = group[0].Instance
		totals = append(totals, total)
	}
	return totals
}
