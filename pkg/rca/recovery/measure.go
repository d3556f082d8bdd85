package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/meter"
)

// point is a value, oriented so that higher is worse, with the number of events behind it.
type point struct {
	time          evidence.Time
	value, weight float64
}

type points []point

func byValue(a, b point) int { return cmp.Compare(a.value, b.value) }

func (ps points) weight() (sum float64) {
	for _, p := range ps {
		sum += p.weight
	}
	return sum
}

func (ps points) mean() (mean float64) {
	total := ps.weight()
	for _, p := range ps {
		mean += p.value * (p.weight / total)
	}
	return mean
}

func (ps points) above(limit float64) (n int) {
	for _, p := range ps {
		if p.value > limit {
			n++
		}
	}
	return n
}

func (ps points) extent(step time.Duration) evidence.Range {
	return evidence.Range{Start: ps[0].time.Add(-step), End: ps[len(ps)-1].time}
}

// measure is a quantity across all instances and versions of an entity.
type measure struct {
	// Gauge describes the quantity. Its points are unused.
	gauge.Gauge
	Effect baseline.Effect
	points points // sorted by time
	step   time.Duration
	// counted is true if the points have weights, and events is baseline.Track.Events.
	counted, events bool
}

func newMeasure(g *gauge.Gauge) *measure {
	t := g.Track()

	m := &measure{Gauge: *g, Effect: t.Effect, step: stepOf(&g.Series), counted: len(g.Counts) > 0, events: t.Events}
	if m.IsRatio {
		m.Unit = "1"
	}

	for i, v := range t.Values {
		weight := 1.0
		if len(t.Counts) > 0 {
			weight = t.Counts[i]
		}

		m.points = append(m.points, point{t.Times[i], v, weight})
	}

	return m
}

// sample returns the points in some ranges.
func (m *measure) sample(ranges ...evidence.Range) points {
	return slices.DeleteFunc(slices.Clone(m.points), func(p point) bool {
		return p.weight <= 0 || !slices.ContainsFunc(ranges, func(r evidence.Range) bool { return r.Contains(p.time) })
	})
}

// gaugesOf returns the quantities of the entities of some subjects, by the symptom that each can show.
func gaugesOf(s *evidence.Snapshot, subjects []Subject) map[Subject][]*gauge.Gauge {
	entities := map[string]bool{}
	for _, subject := range subjects {
		entities[subject.Entity] = true
	}

	all := gauge.All(s, func(entity string, _ fact.Symptom) bool { return entities[entity] })

	for i := range s.Series {
		if series := &s.Series[i]; entities[series.Entity] && series.Instance == "" && len(series.Times) > 0 {
			all = append(all, gauge.OfRequests(series))
		}
	}

	for _, e := range meter.Entries(s, entities) {
		if e.Stream.Source == evidence.Metrics {
			all = append(all, requestGauges(&e)...)
		}
	}

	bySubject := map[Subject][]*gauge.Gauge{}

	for _, g := range all {
		if g != nil {
			subject := Subject{Kind: g.Kind, Entity: g.Entity, Peer: g.Peer}
			bySubject[subject] = append(bySubject[subject], g)
		}
	}

	return bySubject
}

// requestGauges returns the traffic, the error ratio and the latency of an operation of a request metric.
func requestGauges(e *meter.Entry) (gauges []*gauge.Gauge) {
	traffic := &evidence.Series{Source: evidence.Metrics, Signal: evidence.Requests, Operation: e.Operation, Times: e.Times}
	for i, requests := range e.Requests {
		traffic.Values = append(traffic.Values, requests/e.Periods[i].Seconds())
	}

	charges := harm.AllCharges(&e.Entry)

	for _, series := range []*evidence.Series{traffic, e.Harm(harm.Failed).Series(charges), e.Harm(harm.Slow).Series(charges)} {
		if len(series.Times) == 0 {
			continue
		}

		series.Entity = e.Stream.Entity
		series.Peer = e.Stream.Peer
		series.Name = e.Stream.Metric

		g := gauge.OfRequests(series)
		if e.Stream.Client {
			g.MarkAsCalls()
		}

		gauges = append(gauges, g)
	}

	return gauges
}

// measures returns the quantities that can show s.
func (c *checker) measures(s Subject) (all []*measure) {
	for _, g := range c.gauges[s] {
		all = append(all, newMeasure(g))
	}

	return all
}

// compare compares the fault of w with its baseline.
func (m *measure) compare(w evidence.Window) (baseline.Shift, bool) {
	t := baseline.Track{Step: m.step, Effect: m.Effect, Events: m.events}
	for _, p := range slices.Concat(m.sample(w.Baseline...), m.sample(w.Fault)) {
		t.Times = append(t.Times, p.time)
		t.Values = append(t.Values, p.value)
		if m.counted {
			t.Counts = append(t.Counts, p.weight)
		}
	}
	return t.Compare(w.Fault, 1)
}

// stepOf returns the time that a point of s covers, and at least one window.
func stepOf(s *evidence.Series) time.Duration {
	if s.Source != evidence.Metrics {
		return eventtime.Step
	}
	return max(eventtime.Step, baseline.Interval(s.Times).Round(time.Second))
}
