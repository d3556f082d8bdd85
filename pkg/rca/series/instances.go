package series

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// WarmUp returns the time for which p can show the warm-up of a process. Metrics are commonly averaged
// or exported over another minute.
func (p *Prepared) WarmUp() time.Duration {
	if p.Source == evidence.Metrics {
		return baseline.WarmUp + time.Minute
	}
	return baseline.WarmUp
}

// warmsUp reports whether a process that started at the given time may still be warming up at t.
// Counted errors are never attributed to warm-up.
func (p *Prepared) warmsUp(started, t evidence.Time) bool {
	return t.Sub(started) < p.WarmUp() && (p.Class != semantics.Errors || len(p.Counts) == 0)
}

// byMeasure returns the groups of series that differ only in their instance.
func byMeasure(all []*Prepared) [][]*Prepared {
	type measure struct {
		topic
		signal                      evidence.Signal
		name, operation, attributes string
	}
	all = slices.DeleteFunc(slices.Clone(all), func(p *Prepared) bool { return p.Instance == "" })
	return groupBy(all, func(p *Prepared) measure {
		return measure{p.topic(), p.Signal, p.Name, p.Operation, fmt.Sprint(p.Measure(p.Attributes))}
	})
}

// linkPredecessors sets Started and the predecessor in the series of instances that started after
// others. Of those others, the one with the highest level is the predecessor, so that a usual
// difference between replicas is no deviation.
func linkPredecessors(prepared []Prepared) {
	starts := map[[2]string]evidence.Time{}
	for _, p := range pointers(prepared) {
		k := [2]string{p.Entity, p.Instance}
		starts[k] = min(cmp.Or(starts[k], p.Times[0]), p.Times[0])
	}

	for _, group := range byMeasure(pointers(prepared)) {
		firsts := map[string]evidence.Time{}
		for _, p := range group {
			firsts[p.Instance] = min(cmp.Or(firsts[p.Instance], p.Times[0]), p.Times[0])
		}

		start := func(p *Prepared) evidence.Time {
			if p.Times[0] > firsts[p.Instance] {
				return p.Times[0] // a restarted container has a new series in the same pod
			}
			return starts[[2]string{p.Entity, p.Instance}]
		}
		oldest := slices.MinFunc(group, func(a, b *Prepared) int { return cmp.Compare(a.Times[0], b.Times[0]) })
		isOld := func(p *Prepared) bool {
			return start(p).Sub(oldest.Times[0]) < max(baseline.MinDuration, baseline.MinCompared*baseline.Interval(oldest.Times))
		}
		young := slices.DeleteFunc(slices.Clone(group), isOld)
		if len(young) == 0 {
			continue
		}

		predecessor := oldest
		for _, p := range group {
			isShort := len(predecessor.Times) <= baseline.MinPoints
			if isOld(p) && len(p.Times) > baseline.MinPoints && (isShort || baseline.Median(p.Values) > baseline.Median(predecessor.Values)) {
				predecessor = p
			}
		}

		for _, p := range young {
			p.Started, p.predecessor = start(p), predecessor
		}
	}
}

// WithHistory returns p, preceded by the points of an older instance if its own started later. An
// instance that is faulty from its start has no normal points of its own.
func (p *Prepared) WithHistory() *Prepared {
	if p.predecessor == nil {
		return p
	}
	// The margin keeps the points about one interval apart.
	earlier := evidence.Range{End: p.Started.Add(-baseline.Interval(p.predecessor.Times) / 2)}
	own := evidence.Range{Start: earlier.End, End: p.Times[len(p.Times)-1]}
	return p.joined(p.predecessor, symptom.Window{Baseline: []evidence.Range{earlier}, Fault: own})
}

// testSettled is like test, but a symptom of a new instance must also be present after its warm-up.
func (o *observer) testSettled(p, reference *Prepared) (result, bool) {
	r, ok := o.test(p, reference, p.Harmful)
	if !ok || p.Started == 0 || !p.warmsUp(p.Started, o.window.Fault.Start) {
		return r, ok
	}

	later := *o
	later.window.Fault.Start = p.Started.Add(p.WarmUp()) - 1
	settled, ok := later.test(p, reference, p.Harmful)
	r.Strength = min(r.Strength, settled.Strength)
	return r, ok
}

// Cohorts divides the instances of an entity for a comparison. Instances in neither field are ignored.
type Cohorts struct {
	// Suspects has the time at which each instance started or was upgraded, or 0 if that was long ago.
	Suspects map[string]evidence.Time
	Peers    map[string]bool
}

// Difference is the result of comparing one measure between cohorts.
type Difference struct {
	baseline.Contrast
	Kind symptom.Kind
	// Statement gives the values of the suspects and of the peers in one sentence.
	Statement string
}

// CompareCohorts compares the errors, latency, CPU usage and memory usage of two sets of instances of
// an entity over the same minutes of r. It returns one result for each measure.
func CompareCohorts(snapshot *evidence.Snapshot, entity string, c Cohorts, r evidence.Range) (differences []Difference) {
	own := evidence.Snapshot{Entities: snapshot.Entities}
	for i := range snapshot.Series {
		if s := &snapshot.Series[i]; s.Entity == entity {
			own.Series = append(own.Series, *s)
		}
	}

	compared := []semantics.Class{semantics.Errors, semantics.Latency, semantics.CPU, semantics.Memory}
	for _, group := range byMeasure(pointers(Prepare(&own))) {
		if p := group[0]; slices.Contains(compared, p.Class) && p.Harmful == semantics.Up {
			contrast := c.compare(group, r)
			statement := fmt.Sprintf("%s was %s, compared with %s.",
				result{Prepared: p, quantile: p.Quantile}.quantity(), p.format(contrast.Suspects), p.format(contrast.Peers))
			differences = append(differences, Difference{contrast, p.Kind, statement})
		}
	}
	return differences
}

// compare compares the series of one measure in r, without the warm-up of any instance.
func (c Cohorts) compare(group []*Prepared, r evidence.Range) baseline.Contrast {
	test := baseline.PeerTest{Events: group[0].Class == semantics.Errors}
	var samples []baseline.Sample
	for _, p := range group {
		since, suspect := c.Suspects[p.Instance]
		if !suspect && !c.Peers[p.Instance] {
			continue
		}

		t := p.Track(p.Values, p.Harmful)
		test.Effect, test.Step = t.Effect, max(test.Step, min(t.Step, baseline.Staleness))
		for i, at := range t.Times {
			if !r.Contains(at) || at < since || p.warmsUp(max(since, p.Started), at) {
				continue
			}

			s := baseline.Sample{Time: at, Value: max(0, t.Values[i]), Weight: 1, Suspect: suspect}
			if len(t.Counts) > 0 {
				s.Weight = t.Counts[i]
			}

			samples = append(samples, s)
		}
	}
	return test.ComparePeers(samples)
}

// affectedInstances returns the sorted instances that show a symptom and are worse than peers that ran
// for most of the same time and changed much less.
func affectedInstances(results []result, fault evidence.Range) (affected []string) {
	const maxNormalShare = 0.2 // of the change in the worst instance
	results = slices.DeleteFunc(slices.Clone(results), func(r result) bool { return r.Instance == "" })
	if len(results) < 2 {
		return nil
	}

	worst := representative(results)
	if worst.Strength < present {
		return nil
	}
	var deviating, normal []*Prepared
	peers := map[string]bool{}
	for _, r := range results {
		switch {
		case !r.sameMeasure(worst.Prepared):
		case (r.During-r.Before)/(worst.During-worst.Before) > maxNormalShare:
			deviating = append(deviating, r.Prepared)
		case 2*pointsIn(&r.Series, fault) > pointsIn(&worst.Series, fault):
			normal = append(normal, r.Prepared)
			peers[r.Instance] = true
		}
	}

	for _, p := range deviating {
		c := Cohorts{Suspects: map[string]evidence.Time{p.Instance: 0}, Peers: peers}
		if c.compare(append(normal, p), fault).Outcome == baseline.Worse {
			affected = append(affected, p.Instance)
		}
	}
	slices.Sort(affected)
	return slices.Compact(affected)
}
