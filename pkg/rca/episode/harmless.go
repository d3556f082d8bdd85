package episode

import (
	"cmp"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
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

// followsMix reports whether the latency p of a whole entity rose only because its slow operations
// received a larger share of the requests (Simpson's paradox).
func (f *finder) followsMix(p *series.Prepared, q quantity, during evidence.Range) bool {
	const minCoverage = 0.9 // the share of the requests that must have a known operation
	if p.Class != semantics.Latency || p.Operation != "" {
		return false
	}
	if p.Source == evidence.Spans && (p.Kind == symptom.SelfTime || p.Kind == symptom.CallLatency || p.Kind == symptom.Latency && p.Instance != "") {
		return f.latencyFollowsMix(cmp.Or(p.Peer, p.Entity), q, during)
	}
	var covered, expected, actual float64
	for i := range f.prepared {
		o := &f.prepared[i]
		if o.Operation == "" || o.Entity != p.Entity || o.Instance != p.Instance || o.Peer != p.Peer || o.Kind != p.Kind || o.Name != p.Name {
			continue
		}

		usual, _ := q.mean(o, evidence.Range{End: during.Start})
		mean, requests := q.mean(o, during)
		covered += requests
		expected += requests * usual
		actual += requests * mean
	}

	_, requests := q.mean(p, during)
	return covered >= minCoverage*requests && actual < minLoadGrowth*expected
}

// latencyFollowsMix reports whether the latency of an entity rose, and only because of its mix of
// operations. That also explains its self time, its instances and the calls to it, whose series have
// no operations.
func (f *finder) latencyFollowsMix(entity string, q quantity, during evidence.Range) bool {
	for i := range f.prepared {
		p := &f.prepared[i]
		if p.Entity == entity && p.Source == evidence.Spans && p.Kind == symptom.Latency && p.Operation == "" && p.Instance == "" {
			usual, _ := q.mean(p, evidence.Range{End: during.Start})
			mean, _ := q.mean(p, during)
			return mean >= minLoadGrowth*usual && f.followsMix(p, q, during)
		}
	}
	return false
}

// mean returns the mean of q in p during r, and the number of its requests. Both are 0 without counts.
func (q quantity) mean(p *series.Prepared, r evidence.Range) (mean, requests float64) {
	column := p.Values
	if q.median {
		column = p.P50
	}

	from, to := p.Bounds(r)
	if from == to || len(p.Counts) == 0 || len(column) == 0 {
		return 0, 0
	}
	return stat.Mean(column[from:to], p.Counts[from:to]), floats.Sum(p.Counts[from:to])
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
