package series

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// silentGaps is the length of a gap, as a multiple of the longest one in the baseline, at which
	// silence is as likely present as absent.
	silentGaps = 1.75
	// scorePerGap converts that multiple to a score.
	scorePerGap = 10
	// maxSilenceLead is how long before a fault a sender may have stopped and still be related to it,
	// in addition to its export interval. It also limits the overlap of a rolling replacement.
	maxSilenceLead = time.Minute
)

// clock is the sorted times at which any sender reported a source. Gaps are measured in its ticks,
// so that an interruption of all telemetry, such as the end of a replay, is not a silence.
type clock []evidence.Time

// ticksUntil returns the number of ticks up to and including t.
func (c clock) ticksUntil(t evidence.Time) int {
	n, _ := slices.BinarySearch(c, t+1)
	return n
}

func (c clock) ticksIn(r evidence.Range) int { return c.ticksUntil(r.End) - c.ticksUntil(r.Start) }

func timesOf(items []*evidence.Series) clock {
	var times clock
	for _, s := range items {
		times = evidence.Union(times, s.Times)
	}
	return times
}

// gap is a period without any telemetry from a sender.
type gap struct {
	evidence.Range
	length float64 // as a multiple of the longest gap in the baseline
	series *evidence.Series
}

func (o *observer) observeSilence(snapshot *evidence.Snapshot, prepared []Prepared) []symptom.Observation {
	fault := o.window.Fault
	if snapshot.Complete != 0 {
		fault.End = min(fault.End, snapshot.Complete)
	}

	items := slices.DeleteFunc(pointers(snapshot.Series), func(s *evidence.Series) bool {
		return s.Signal != evidence.Items || len(s.Times) == 0
	})
	var observations []symptom.Observation
	for _, ofEntity := range groupBy(items, func(s *evidence.Series) string { return s.Entity }) {
		g, ok := o.longestGap(ofEntity, fault)
		if !ok {
			continue
		}
		if g.length >= silentGaps && DemandOf(snapshot, prepared, g.series.Entity, g.Range) == MetDemand {
			continue // only its telemetry is lost
		}
		var silent []string
		if g.length < silentGaps {
			if instances, longest := o.silentInstances(snapshot, ofEntity, fault); len(instances) > 0 {
				silent, g = instances, longest
			}
		}

		observations = append(observations, g.observation(silent))
	}
	return observations
}

// silentInstances returns the instances that stopped without being replaced, and their longest gap.
func (o *observer) silentInstances(snapshot *evidence.Snapshot, items []*evidence.Series, fault evidence.Range) (silent []string, longest gap) {
	instances := groupBy(items, func(s *evidence.Series) string { return s.Instance })
	starts := make([]evidence.Time, len(instances))
	for i, instance := range instances {
		starts[i] = timesOf(instance)[0]
	}

	for i, instance := range instances {
		g, ok := o.longestGap(instance, fault)
		if !ok || g.length < silentGaps || instance[0].Instance == "" {
			continue
		}

		step := baseline.Interval(timesOf(instance))
		replacement := evidence.Range{Start: max(starts[i].Add(step), g.Start.Add(-maxSilenceLead)), End: g.Start.Add(2 * step)}
		if slices.ContainsFunc(starts, replacement.Contains) || endedInRollout(snapshot, instance[0], g.Start) {
			continue
		}

		silent = append(silent, instance[0].Instance)
		if g.length > longest.length {
			longest = g
		}
	}
	slices.Sort(silent)
	return silent, longest
}

// endedInRollout reports whether the instance of s, which stopped at end, was superseded by another
// version. A canary runs for minutes before the old instances stop.
func endedInRollout(snapshot *evidence.Snapshot, s *evidence.Series, end evidence.Time) bool {
	for _, e := range snapshot.Entities {
		at := slices.IndexFunc(e.Instances, func(i evidence.Instance) bool { return e.ID == s.Entity && i.ID == s.Instance })
		if at < 0 {
			continue
		}

		old := e.Instances[at]
		return slices.ContainsFunc(e.Instances, func(i evidence.Instance) bool {
			return i.Version != old.Version && i.Seen.Start > old.Seen.Start && i.Seen.End > end && end.Sub(i.Seen.Start).Abs() <= baseline.MaxRollout
		})
	}
	return false
}

// longestGap returns the longest period of the fault in which none of the series has a point. It
// returns false if the sender has no baseline or had stopped long before.
func (o *observer) longestGap(items []*evidence.Series, fault evidence.Range) (gap, bool) {
	times := timesOf(items)
	first := times.ticksUntil(fault.Start) - 1
	if first < 0 || fault.Start.Sub(times[first]) > maxSilenceLead+2*baseline.Interval(times) {
		first++
	}
	var g gap
	for i := first; i < len(times) && times[i] < fault.End; i++ {
		r := evidence.Range{Start: times[i], End: fault.End}
		if i+1 < len(times) {
			r.End = min(r.End, times[i+1]-1)
		}
		if r.Duration() > g.Duration() {
			g.Range = r
		}
	}

	for _, ofSource := range groupBy(items, func(s *evidence.Series) evidence.Source { return s.Source }) {
		c := o.clocks[ofSource[0].Source]
		if usual := o.usualTicks(timesOf(ofSource), c); usual > 0 {
			if length := float64(c.ticksIn(g.Range)) / usual; length >= g.length {
				g.length, g.series = length, ofSource[0]
			}
		}
	}
	return g, g.series != nil && g.Duration() > 0
}

// usualTicks returns the longest ordinary distance between the given times in the baseline, or 0 if
// there are too few of them.
func (o *observer) usualTicks(times, c clock) float64 {
	var distances []float64
	for _, r := range o.window.Baseline {
		for i, end := times.ticksUntil(r.Start)+1, times.ticksUntil(r.End); i < end; i++ {
			distances = append(distances, float64(c.ticksIn(evidence.Range{Start: times[i-1], End: times[i]})))
		}
	}
	if len(distances) < baseline.MinCompared {
		return 0
	}
	// The quantile ignores an earlier outage. A short baseline underestimates the longest gap.
	slices.Sort(distances)
	return baseline.Quantile(distances, 0.98) * (1 + 2/float64(len(distances)))
}

func (g gap) observation(instances []string) symptom.Observation {
	o := symptom.Observation{
		Kind: symptom.Silence, Entity: g.series.Entity, Instances: instances, Series: g.series,
		Strength: baseline.Exceeds(g.length, silentGaps), Score: scorePerGap * g.length,
	}
	name := entity.ServiceName(o.Entity)
	o.Statement = name + " continued to send telemetry."
	if o.Strength >= present {
		o.Onset = g.Start
		o.Statement = fmt.Sprintf("%s sent no telemetry for %s%s.", name, g.Duration().Round(time.Second), onlyOn(instances))
	}
	return o
}
