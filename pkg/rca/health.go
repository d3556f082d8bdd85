package rca

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minHealthRange is the shortest time from which the state of an entity is assessed.
const minHealthRange = 10 * time.Second

// Health returns the state of every entity in r, sorted by ID. The baseline of an entity is the earlier data
// outside the known incidents that affect it. If one of them begins or ends in r, only the later part of r counts.
func Health(s *evidence.Snapshot, r evidence.Range, m Model, known ...incident.Known) []result.Health {
	prepared := series.Prepare(s)
	all := findStates(s, m)

	observations := unharmed(s, r)
	for _, p := range partition(s, known) {
		w := window(sinceTransition(r, p.known), withBaseline(p.known))
		observations = append(observations, p.observe(s, prepared, all.in(w.Fault), w, m)...)
	}
	return assessHealth(s, observations, m.knowledge())
}

// sinceTransition returns the part of r after the start of an ongoing incident or the end of another one.
func sinceTransition(r evidence.Range, known []incident.Known) evidence.Range {
	for _, k := range known {
		transition := k.Window.Fault.End
		if k.Ongoing {
			transition = k.Window.Fault.Start
		}

		if r.Contains(transition) {
			r.Start = min(transition, r.End.Add(-minHealthRange))
		}
	}
	return r
}

// part is a set of entities that the same known incidents affect.
type part struct {
	known []incident.Known
	// others has the entities of the other parts.
	others map[string]bool
}

// partition divides the entities of s by the known incidents that affect them. It returns at least one part.
func partition(s *evidence.Snapshot, known []incident.Known) (parts []part) {
	first := firstTime(s)
	known = slices.DeleteFunc(slices.Clone(known), func(k incident.Known) bool { return k.Window.Fault.End <= first && !k.Ongoing })

	if len(known) == 0 || len(s.Entities) == 0 {
		return []part{{known: known}}
	}

	graph := incident.NewGraph(s)
	indexByKey, indexByEntity := map[string]int{}, map[string]int{}

	for _, e := range s.Entities {
		var p part
		var indices []int

		for i, k := range known {
			if graph.Affects(k, e.ID) {
				p.known = append(p.known, k)
				indices = append(indices, i)
			}
		}

		key := fmt.Sprint(indices)
		if _, ok := indexByKey[key]; !ok {
			indexByKey[key] = len(parts)
			parts = append(parts, p)
		}

		indexByEntity[e.ID] = indexByKey[key]
	}

	for i := range parts {
		parts[i].others = map[string]bool{}
		for id, index := range indexByEntity {
			parts[i].others[id] = index != i
		}
	}
	return parts
}

// observe returns the deviations and the bad states of the entities of p.
func (p part) observe(s *evidence.Snapshot, prepared []series.Prepared, bad states, w symptom.Window, m Model) []symptom.Observation {
	// Each part examines only its own traces and series, so that the cost does not grow with the number of parts.
	own := *s
	own.Traces = nil

	for _, t := range s.Traces {
		if slices.ContainsFunc(t.Spans, func(span evidence.Span) bool { return !p.others[span.Entity] }) {
			own.Traces = append(own.Traces, t)
		}
	}

	observations := slices.Concat(
		series.Observe(s, p.seriesOf(prepared), w), silence.Observe(s, prepared, w), flow.Observe(&own, w), observeCustomMetrics(s, w, m), bad.observations())
	return slices.DeleteFunc(observations, func(o symptom.Observation) bool { return p.others[o.Entity] })
}

// seriesOf returns the series of the entities of p. The result may be all itself.
func (p part) seriesOf(all []series.Prepared) []series.Prepared {
	n := 0

	for i := range all {
		if !p.others[all[i].Entity] {
			n++
		}
	}

	if n == len(all) {
		return all
	}

	own := make([]series.Prepared, 0, n)

	for i := range all {
		if !p.others[all[i].Entity] {
			own = append(own, all[i])
		}
	}
	return own
}

// window returns r with all earlier time outside the given incidents as its baseline.
func window(r evidence.Range, known []incident.Known) symptom.Window {
	byStart := func(a, b incident.Known) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) }
	w, from := symptom.Window{Fault: r}, evidence.Time(0)
	for _, k := range slices.SortedFunc(slices.Values(known), byStart) {
		if until := min(k.Window.Fault.Start, r.Start); from < until {
			w.Baseline = append(w.Baseline, evidence.Range{Start: from, End: until})
		}

		from = max(from, k.Window.Fault.End)
	}
	if from < r.Start {
		w.Baseline = append(w.Baseline, evidence.Range{Start: from, End: r.Start})
	}
	return w
}

// unharmed returns an observation without a symptom for each omitted service that has requests in r. A service that
// harms any is a suspect, and is not omitted.
func unharmed(s *evidence.Snapshot, r evidence.Range) (observations []symptom.Observation) {
	if len(s.Omitted) == 0 {
		return nil
	}

	owners := s.Owners()

	for _, id := range s.Omitted {
		if owners[id].End > r.Start {
			observations = append(observations, symptom.Observation{Kind: symptom.Errors, Entity: id})
		}
	}

	return observations
}
