package series

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// observeTraffic tests the incoming traffic of one entity in both directions and records its growth.
func (o *observer) observeTraffic(group []*Prepared) []symptom.Observation {
	total := o.totalTraffic(group)
	if total == nil {
		return nil
	}

	up, ok := o.test(total, total, semantics.Up)
	if !ok {
		return nil
	}
	if up.Before > 0 {
		o.growth[total.Entity] = up.Strength * max(0, up.During/up.Before-1)
	}

	down, _ := o.test(total, total, semantics.Down)
	decrease := down.observation(nil)
	decrease.Kind = symptom.TrafficDown
	return []symptom.Observation{up.observation(nil), decrease}
}

// totalTraffic returns the request rate of a whole entity, or nil. The rate of one instance is not
// suitable, because it changes when the service is scaled.
func (o *observer) totalTraffic(group []*Prepared) *Prepared {
	group = slices.DeleteFunc(slices.Clone(group), func(p *Prepared) bool {
		return p.Client || p.Source == evidence.Spans && (p.Operation != "" || p.Instance != "")
	})
	if len(group) == 0 {
		return nil
	}
	if i := slices.IndexFunc(group, func(p *Prepared) bool { return p.Source == evidence.Spans }); i >= 0 {
		return withZeros(group[i], o.traced)
	}

	longest := slices.MaxFunc(group, func(a, b *Prepared) int { return cmp.Compare(len(a.Times), len(b.Times)) })
	return sum(slices.DeleteFunc(group, func(p *Prepared) bool { return p.Name != longest.Name }))
}

// withZeros returns p with a zero for each window after its first in which only others had spans.
func withZeros(p *Prepared, traced []evidence.Time) *Prepared {
	filled := *p
	filled.Times = evidence.Union(p.Times, evidence.Range{Start: p.Times[0], End: math.MaxInt64 - 1}.Select(traced))
	filled.Values, filled.Counts = make([]float64, len(filled.Times)), nil
	for i, t := range p.Times {
		at, _ := slices.BinarySearch(filled.Times, t)
		filled.Values[at] = p.Values[i]
	}
	return &filled
}

// sum adds series whose times need not be aligned.
func sum(parts []*Prepared) *Prepared {
	if len(parts) == 1 {
		return parts[0]
	}

	total := *parts[0]
	for _, p := range parts[1:] {
		total.Times = evidence.Union(total.Times, p.Times)
	}

	total.Values = make([]float64, len(total.Times))
	total.Counts = nil
	total.P50 = nil
	total.P90 = nil
	total.Instance = ""
	total.Operation = ""
	total.Attributes = nil
	for _, p := range parts {
		// A value is held until the next one, allowing for jitter.
		hold := baseline.Interval(p.Times) * 3 / 2
		for i, t := range total.Times {
			if _, n := p.Bounds(evidence.Range{End: t}); n > 0 && t.Sub(p.Times[n-1]) < hold {
				total.Values[i] += p.Values[n-1]
			}
		}
	}
	return &total
}
