package series

import (
	"math"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// metricKey identifies the attribute sets of one metric.
type metricKey struct {
	subject
	name string
}

// countsRequests reports whether p counts requests or their total duration.
func (p *Prepared) countsRequests() bool {
	if p.Class == semantics.Traffic {
		return p.HasOutcome || p.Rate
	}
	return p.Class == semantics.Latency && (len(p.Counts) > 0 || p.Rate)
}

// combineRequests returns the traffic of each metric and, where known, its error ratio and mean latency.
func combineRequests(all []*Prepared) []Prepared {
	key := func(p *Prepared) metricKey { return metricKey{p.subject(), baseName(p.Name)} }

	var combined []Prepared
	for _, group := range groupBy(all, key) {
		t := sumRequests(group)
		combined = append(combined, t.traffic(*group[0]))
		combined = append(combined, t.outcomes(group)...)
		combined = append(combined, byOperation(group)...)
	}
	return combined
}

// baseName returns the name of a histogram whose count and sum Prometheus exposes as two counters.
func baseName(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, "_count"), "_sum")
}

// byOperation returns the error ratio and mean latency of each operation of a metric that has several.
// The busiest operation would hide the faults of the others.
func byOperation(group []*Prepared) (all []Prepared) {
	operations := groupBy(group, func(p *Prepared) string { return semantics.Operation(p.Attributes) })
	if len(operations) < 2 {
		return nil
	}

	for _, members := range operations {
		t := sumRequests(members)
		for _, p := range t.outcomes(members) {
			p.Operation = semantics.Operation(members[0].Attributes)
			if p.Operation != "" {
				all = append(all, p)
			}
		}
	}
	return all
}

// outcomes returns the error ratio and the mean latency of the group that t sums, where they are known.
func (t *requestTotals) outcomes(group []*Prepared) (all []Prepared) {
	if t.hasStatus {
		errors := t.perRequest(*group[0], t.failed)
		errors.Class = semantics.Errors
		errors.Unit = ""
		errors.Ratio = true
		errors.Counted = true
		errors.MinChange = 0
		all = append(all, errors)
	}
	if i := slices.IndexFunc(group, func(p *Prepared) bool { return p.Class == semantics.Latency }); i >= 0 {
		latency := t.perRequest(*group[i], t.duration)
		latency.Derived = evidence.Latency
		latency.Counted = latency.hasMeanSeconds()
		latency.P50 = combinedMedians(group, &latency)
		all = append(all, latency)
	}
	return all
}

// combinedMedians estimates the median of total at each time as the geometric mean of the medians of
// its attribute sets, weighted by their counts. It returns nil if a median is unknown.
func combinedMedians(group []*Prepared, total *Prepared) []float64 {
	medians := slices.Repeat([]float64{1}, len(total.Times))
	for _, p := range group {
		if len(p.P50) == 0 || len(p.Counts) == 0 {
			return nil
		}

		for i, t := range p.Times {
			if at, ok := slices.BinarySearch(total.Times, t); ok {
				medians[at] *= math.Pow(max(0, p.P50[i]), p.Counts[i]/total.Counts[at])
			}
		}
	}
	return medians
}

// requestTotals has the sums over the attribute sets of a metric for each export interval.
type requestTotals struct {
	times                      []evidence.Time
	intervalSeconds            float64
	requests, failed, duration []float64
	hasStatus                  bool
}

func sumRequests(group []*Prepared) requestTotals {
	var t requestTotals
	for i := range group {
		t.times = evidence.Union(t.times, group[i].Times)
	}

	t.intervalSeconds = baseline.Interval(t.times).Seconds()
	n := len(t.times)
	t.requests = make([]float64, n)
	t.failed = make([]float64, n)
	t.duration = make([]float64, n)
	for i := range group {
		t.add(group[i])
	}
	return t
}

func (t *requestTotals) add(p *Prepared) {
	t.hasStatus = t.hasStatus || p.HasOutcome
	at := 0
	for i, value := range p.Values {
		for t.times[at] < p.Times[i] {
			at++
		}
		var requests float64
		switch {
		case p.Class == semantics.Traffic:
			requests = value * t.intervalSeconds
		case len(p.Counts) > 0:
			requests = p.Counts[i]
			t.duration[at] += value * requests
		default:
			t.duration[at] += value * t.intervalSeconds
		}

		t.requests[at] += requests
		if p.Failed {
			t.failed[at] += requests
		}
	}
}

func (t *requestTotals) traffic(p Prepared) Prepared {
	p.Times = t.times
	p.Values = t.requests
	p.Counts = nil
	p.P50 = nil
	p.P90 = nil
	p.Attributes = nil
	p.Class = semantics.Traffic
	p.Derived = evidence.Requests
	p.Harmful = semantics.Either
	p.Rate = true
	p.MinChange = 0
	p.rescale(1/t.intervalSeconds, perSecond)
	return p
}

// perRequest returns p with totals divided by the number of requests.
func (t *requestTotals) perRequest(p Prepared, totals []float64) Prepared {
	p.Times = t.times
	p.Values = totals
	p.Counts = t.requests
	p.P50 = nil
	p.P90 = nil
	p.Attributes = nil
	p.Harmful, p.Rate = semantics.Up, false
	p.filter(func(i int) bool { return t.requests[i] > 0 })

	for i := range p.Values {
		p.Values[i] /= p.Counts[i]
	}
	return p
}
