package episode

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
)

const (
	// heapWarmUp is the time in which the memory of a new process reaches its working size.
	heapWarmUp = 2 * time.Minute
	// minLoadGrowth is the factor that exceeds the fluctuation of a steady load.
	minLoadGrowth = 1.25
)

// isHarmless reports whether measurement noise, warm-up or a higher load explains a run of p.
func (f *finder) isHarmless(p *series.Prepared, t *baseline.Track, r baseline.Run) bool {
	during, gross := t.Range(r), r.During >= baseline.GrossFactor*max(r.Before, t.Effect.Increase)
	warming := !gross && baseline.IsWarmUp(during, f.snapshot.Changes, f.withDependencies(p.Entity), p.WarmUp())
	switch {
	case p.Started != 0 && during.Start < p.Started.Add(baseline.WarmUp/2) && during.End < p.Started.Add(heapWarmUp):
		// The first minutes of one instance can be far from normal. Harm shows in its entity or callers.
		return true
	case t.Effect.Saturated > 0 && r.During >= t.Effect.Saturated:
		return warming // saturation is harmful even if load explains it
	case isSmoothedSpike(p, t, r), hasFewRequests(p, t, r), hasFewErrors(p, t, r):
		return true
	case p.Ratio:
		return false
	case p.Class == semantics.Latency:
		return warming
	case p.Class == semantics.Memory && r.During < baseline.GrossFactor*r.Before && during.Start.Sub(t.Times[0]) < heapWarmUp:
		return true
	}
	return warming && p.Class != semantics.Errors || followsLoad(f.traffic[p.Entity], t, r)
}

// withDependencies returns an entity and all that it calls, directly or not.
func (f *finder) withDependencies(entity string) []string {
	entities := []string{entity}
	for i := 0; i < len(entities); i++ {
		for _, e := range f.snapshot.Edges {
			if e.Caller == entities[i] && !slices.Contains(entities, e.Callee) {
				entities = append(entities, e.Callee)
			}
		}
	}
	return entities
}

// followsLoad reports whether one of the loads grew so much that the run is no relevant deviation
// per request.
func followsLoad(loads []*evidence.Series, t *baseline.Track, r baseline.Run) bool {
	return slices.ContainsFunc(loads, func(load *evidence.Series) bool {
		from, to := load.Bounds(t.Range(r))
		if from == 0 || from == to {
			return false
		}

		before, during := baseline.Median(load.Values[max(0, from-baseline.MaxPoints):from]), baseline.Median(load.Values[from:to])
		return during > minLoadGrowth*before && r.During*before < t.Effect.Factor*r.Before*during
	})
}

// withoutPeriodic removes the runs of a scheduled job: three in a row of similar size and length at
// equal intervals.
func withoutPeriodic(t *baseline.Track, runs []baseline.Run) []baseline.Run {
	periodic := make([]bool, len(runs))
	for i := 2; i < len(runs); i++ {
		a := runs[i-2]
		b := runs[i-1]
		c := runs[i]
		similar := max(a.During, b.During, c.During) <= 2*min(a.During, b.During, c.During)
		if similar && isScheduled(t.Range(a), t.Range(b), t.Range(c), t.Step) {
			periodic[i-2] = true
			periodic[i-1] = true
			periodic[i] = true
		}
	}
	var kept []baseline.Run
	for i, r := range runs {
		if !periodic[i] {
			kept = append(kept, r)
		}
	}
	return kept
}

// isScheduled reports whether three ranges begin at equal intervals and the last is not unusually long.
func isScheduled(a, b, c evidence.Range, step time.Duration) bool {
	period := b.Start.Sub(a.Start)
	jitter := max(step, period/20)
	return (c.Start.Sub(b.Start)-period).Abs() <= jitter && c.Duration() <= max(a.Duration(), b.Duration())+2*jitter
}

// discountNoise lowers the significance of episodes in a system whose series have heavier tails than
// the model assumes. The evidence for that is the number of entities with weak episodes at other
// times; the largest of n such episodes grows with the logarithm of n.
func discountNoise(episodes []Episode, threshold float64) {
	const tolerated = 2
	weak := slices.DeleteFunc(slices.Clone(episodes), func(e Episode) bool { return e.Significance >= threshold })
	noisy := map[string]bool{}
	for i := range episodes {
		clear(noisy)

		for _, w := range weak {
			if !w.Range.Overlaps(episodes[i].Range) {
				noisy[w.Entity] = true
			}
		}

		episodes[i].Significance /= 1 + math.Log10(max(1, float64(len(noisy))/tolerated))
	}
}
