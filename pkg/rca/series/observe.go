package series

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// present is the strength from which a symptom is described as present.
const present = 0.5

// Observe tests the series of a snapshot for symptoms in a window. It returns one observation for
// each kind, entity and peer that has data in both the fault and the baseline, in a deterministic
// order. Scores are in robust standard deviations of the baseline. prepared is the result of Prepare.
func Observe(snapshot *evidence.Snapshot, prepared []Prepared, window symptom.Window) []symptom.Observation {
	o := observer{window: window, traced: snapshot.Windows("", evidence.Spans), growth: make(map[string]float64)}

	groups := groupBy(pointers(prepared), (*Prepared).topic)
	var observations []symptom.Observation
	for _, group := range groups {
		if group[0].Class == semantics.Traffic {
			observations = append(observations, o.observeTraffic(group)...)
		}
	}
	// The other classes depend on the growth of traffic.
	for _, group := range groups {
		if group[0].Class == semantics.Traffic {
			continue
		}
		if results := o.testAll(group); len(results) > 0 {
			best := representative(results)
			observations = append(observations, best.observation(affectedInstances(results, window.Fault)))
		}
	}
	return withoutBackgroundCalls(observations)
}

// withoutBackgroundCalls removes slow calls to unnamed peers if the requests of the caller are not
// slow. Such metrics include long polls and exports, for which no request waits.
func withoutBackgroundCalls(observations []symptom.Observation) []symptom.Observation {
	serves, slow := make(map[string]bool), make(map[string]bool)
	for _, o := range observations {
		serves[o.Entity] = serves[o.Entity] || o.Kind == symptom.Latency || o.Kind == symptom.TrafficUp
		slow[o.Entity] = slow[o.Entity] || o.Kind == symptom.Latency && o.Strength >= present
	}
	return slices.DeleteFunc(observations, func(o symptom.Observation) bool {
		return o.Kind == symptom.CallLatency && o.Peer == "" && serves[o.Entity] && !slow[o.Entity]
	})
}

// Deviation tests one series for a change in either direction, regardless of its meaning. It returns
// false if the fault or the baseline has too few points.
func Deviation(s *evidence.Series, window symptom.Window) (symptom.Observation, bool) {
	p := &Prepared{Series: *s, Kind: symptom.Metric, Effect: baseline.Effect{Factor: baseline.LatencyFactor}}
	o := observer{window: window}
	r, ok := o.test(p, p, semantics.Either)
	if !ok {
		return symptom.Observation{}, false
	}
	return r.observation(nil), true
}

// observer holds the state of one call to Observe.
type observer struct {
	window symptom.Window
	traced []evidence.Time    // the windows with any span
	growth map[string]float64 // the relative increase of traffic, by entity
}

// result is the shift of one series, with values in their original sign.
type result struct {
	*Prepared
	baseline.Shift
	quantile float64 // the quantile that was tested, or 0 for the mean
}

// topic identifies the series that are summarized in one observation.
type topic struct {
	kind         symptom.Kind
	entity, peer string
}

func (p *Prepared) topic() topic { return topic{p.Kind, p.Entity, p.Peer} }

// sameMeasure reports whether two series of one topic differ at most in their instance.
func (p *Prepared) sameMeasure(q *Prepared) bool {
	if p.Signal != q.Signal || p.Name != q.Name || p.Operation != q.Operation {
		return false
	}
	return maps.Equal(p.Measure(p.Attributes), q.Measure(q.Attributes))
}

func (o *observer) testAll(group []*Prepared) []result {
	var results []result
	hasSpans := slices.ContainsFunc(group, func(p *Prepared) bool {
		return p.Source == evidence.Spans && pointsIn(&p.Series, o.window.Fault) > 0 &&
			pointsIn(&p.Series, o.window.Baseline...) >= baseline.MinCompared
	})
	for _, p := range group {
		if hasSpans && p.Class != semantics.Pool && o.straddlesStart(p) {
			continue
		}
		if r, ok := o.testSettled(p, o.reference(p, group)); ok {
			results = append(results, r)
		}
	}
	return discountTails(results)
}

// discountTails weakens the upper latency quantiles of an entity that also reports the mean or a lower
// quantile. A change of the tail alone concerns few requests, and is noise unless it is large.
func discountTails(results []result) []result {
	const largeScore = 15
	if len(results) == 0 {
		return nil
	}

	typical := slices.MinFunc(results, func(a, b result) int { return cmp.Or(cmp.Compare(a.Quantile, b.Quantile), byStrength(b, a)) })
	for i, r := range results {
		if r.Quantile > max(0.5, typical.Quantile) {
			results[i].Strength *= max(typical.Strength, baseline.Exceeds(r.Score, largeScore))
		}
	}
	return results
}

// straddlesStart reports whether the metric p has at most one point that lies wholly in the fault,
// and a point that also covers the time before it, which may belong to another fault.
func (o *observer) straddlesStart(p *Prepared) bool {
	from, to := p.Bounds(o.window.Fault)
	return p.Source == evidence.Metrics && from > 0 && to-from <= 2 && p.Times[from-1] < o.window.Fault.Start
}

// reference returns the series that provides the baseline of p. A series that began recently, as it
// does with a new instance or version, is compared with an older one.
func (o *observer) reference(p *Prepared, group []*Prepared) *Prepared {
	best := p.WithHistory()
	most := pointsIn(&best.Series, o.window.Baseline...)
	if most > baseline.MinCompared {
		return best
	}

	for _, other := range group {
		if n := pointsIn(&other.Series, o.window.Baseline...); n > most && p.sameMeasure(other) {
			best, most = other, n
		}
	}
	return best
}

// test compares p during the fault with reference during the baseline.
func (o *observer) test(p, reference *Prepared, direction semantics.Direction) (result, bool) {
	if direction == semantics.Either {
		up, ok := o.test(p, reference, semantics.Up)
		down, _ := o.test(p, reference, semantics.Down)
		return slices.MaxFunc([]result{up, down}, byStrength), ok
	}

	load := 1.0
	if p.scalesWithLoad() && direction == semantics.Up {
		load += o.growth[p.Entity]
	}

	joined := p.joined(reference, o.window)
	testColumn := func(column []float64, quantile float64) (result, bool) {
		s, ok := joined.Track(column, direction).Compare(o.window.Fault, load)
		if direction == semantics.Down {
			s.Before = reciprocal(s.Before, column)
			s.During = reciprocal(s.During, column)
		}
		const rounding = 1e-9 // of the logarithms in which levels are estimated
		if math.Abs(s.Before) < rounding*math.Abs(s.During) {
			s.Before = 0
		}
		if limit := p.Effect.Saturated; limit > 0 && s.Before < limit {
			// Usage cannot rise beyond a limit, so reaching it is a symptom however noisy the baseline is.
			s.Strength = max(s.Strength, min(1, (s.During-limit)/(p.Capacity-limit)))
		}

		s.Strength *= p.Support(o.window.Fault)
		if math.Abs(s.During-s.Before) < p.MinChange || p.hasSpareCPU(s.Before, s.During) {
			s.Strength = 0
		}
		return result{p, s, quantile}, ok
	}
	r, ok := testColumn(joined.Values, p.Quantile)
	if ok && len(joined.P50) == len(joined.Times) {
		// Occasional timeouts dominate the mean and can hide a change of the typical request.
		median, _ := testColumn(joined.P50, 0.5)
		r = representative([]result{r, median})
	}
	return r, ok && !math.IsNaN(r.Strength+r.Score) && !math.IsInf(r.Score, 0)
}

// reciprocal converts a value of the decreasing track of column back.
func reciprocal(v float64, column []float64) float64 {
	if 1/v < baseline.SmallestPositive(column)/2 {
		return 0
	}
	return 1 / v
}

// joined returns p during the fault of w, preceded by reference during the baseline. The result may share
// memory with them.
func (p *Prepared) joined(reference *Prepared, w symptom.Window) *Prepared {
	j := *p
	j.Times = nil
	j.Values = nil
	j.Counts = nil
	j.P50 = nil
	j.P90 = nil
	add := func(s *Prepared, r evidence.Range) {
		from, to := s.Bounds(r)
		j.Times = extend(j.Times, s.Times[from:to])
		j.Values = extend(j.Values, s.Values[from:to])
		if len(p.Counts) > 0 && len(reference.Counts) > 0 {
			j.Counts = extend(j.Counts, s.Counts[from:to])
		}
		if len(p.P50) > 0 && len(reference.P50) > 0 {
			j.P50 = extend(j.P50, s.P50[from:to])
		}
	}

	for _, r := range w.Baseline {
		add(reference, r)
	}
	add(p, w.Fault)
	return &j
}

// extend returns a followed by b. It modifies neither, and copies them only if they are not adjacent in memory.
func extend[T any](a, b []T) []T {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}

	length := len(a) + len(b)
	if isAdjacent := length <= cap(a) && &a[:length][len(a)] == &b[0]; isAdjacent {
		return a[:length]
	}
	return slices.Concat(a, b)
}

func pointsIn(s *evidence.Series, ranges ...evidence.Range) (n int) {
	for _, r := range ranges {
		from, to := s.Bounds(r)
		n += to - from
	}
	return n
}

func byStrength(a, b result) int { return cmp.Compare(a.Strength, b.Strength) }

// representative returns the broadest of the results that are about as strong as the strongest, so
// that the values of different entities are comparable.
func representative(results []result) result {
	const margin = 0.15
	best := slices.MaxFunc(results, byStrength)
	threshold := best.Strength - margin

	for _, r := range results {
		if r.Strength >= threshold && cmp.Or(cmp.Compare(best.narrowness(), r.narrowness()), cmp.Compare(r.Score, best.Score)) > 0 {
			best = r
		}
	}
	return best
}

// narrowness is 0 for the mean of all requests of an entity, and higher for a part of them.
func (r result) narrowness() float64 {
	n := r.quantile
	for _, narrow := range []bool{r.Instance != "", r.Operation != "", r.Source != evidence.Spans} {
		if narrow {
			n++
		}
	}
	return n
}

func (r result) observation(instances []string) symptom.Observation {
	o := symptom.Observation{
		Kind: r.Kind, Entity: r.Entity, Peer: r.Peer, Instances: instances,
		Strength: r.Strength, Score: r.Score, Before: r.Before, During: r.During, Unit: r.Unit,
		Statement: r.statement(instances), Series: &r.Series, Guessed: r.Signal == "" && r.Metric != "" && r.Guessed(),
	}
	if smallest := r.Effect.Increase; smallest > 0 && r.Harmful == semantics.Up {
		o.Effect = (r.During - r.Before) / smallest
	}
	if r.Strength >= present {
		o.Onset = r.Onset
	}
	return o
}

func pointers[T any](items []T) []*T {
	all := make([]*T, len(items))
	for i := range items {
		all[i] = &items[i]
	}
	return all
}

// groupBy partitions items by key, in the order of first appearance.
func groupBy[T any, K comparable](items []T, key func(T) K) [][]T {
	var groups [][]T
	index := make(map[K]int)
	for _, item := range items {
		k := key(item)
		i, ok := index[k]
		if !ok {
			i, index[k] = len(groups), len(groups)
			groups = append(groups, nil)
		}

		groups[i] = append(groups[i], item)
	}
	return groups
}
