package episode

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/series"
)

const (
	// minDrift is the shortest rise that counts as a drift. The scan finds faster ones.
	minDrift = 10 * time.Minute
	// driftReference is the time that gives the initial level. Its median is not affected by warm-up.
	driftReference = 2*heapWarmUp + time.Minute
	// driftSignificance is above the threshold of any system. A drift is a fault because of its size.
	driftSignificance = baseline.MinSignificance + baseline.SaturationEvidence
)

// withDrift adds a gradual rise of latency or memory to a gross level, which the scan absorbs into its
// baseline. The drift replaces the runs that it overlaps, unless one of them opens an incident.
func (f *finder) withDrift(p *series.Prepared, t *baseline.Track, runs []baseline.Run) []baseline.Run {
	if p.Harmful != semantics.Up || p.Class != semantics.Latency && p.Class != semantics.Memory {
		return runs
	}
	// Several drifts are a cycle, such as that of a garbage collector.
	drifts := driftsOf(t)
	if len(drifts) != 1 {
		return runs
	}

	drift := drifts[0]
	overlaps := func(r baseline.Run) bool { return r.From < drift.To && drift.From < r.To }
	reported := func(r baseline.Run) bool {
		return overlaps(r) && r.Significance >= baseline.Threshold(len(f.snapshot.Series))
	}
	if slices.ContainsFunc(runs, reported) || hasFewRequests(p, t, drift) ||
		p.Class == semantics.Memory && followsLoad(f.traffic[p.Entity], t, drift) {
		return runs
	}
	return append(slices.DeleteFunc(runs, overlaps), drift)
}

// driftsOf returns the runs in which t stays above its initial level and slowly reaches a gross one. It
// compares the medians of blocks of at least a minute, which spikes do not affect.
func driftsOf(t *baseline.Track) []baseline.Run {
	block := max(baseline.MinPoints, t.Points(time.Minute))
	reference, n := max(2*block, t.Points(driftReference)), len(t.Values)
	if n < reference+t.Points(minDrift) {
		return nil
	}

	initial := baseline.Median(t.Values[:reference])
	elevated := t.Effect.Limit(initial)
	gross := baseline.GrossFactor * max(elevated/baseline.LatencyFactor, t.Effect.Increase)
	if initial <= 0 || slices.Max(t.Values) < gross {
		return nil
	}

	level := func(i int) float64 { return baseline.Median(t.Values[min(i, n-block):min(i+block, n)]) }
	var drifts []baseline.Run
	for i := reference; i < n; i += block {
		var rise []float64
		from, reached := i, false
		for ; i < n && level(i) > elevated; i += block {
			if !reached {
				rise = append(rise, level(i))
				reached = level(i) >= gross
			}
		}
		if to := min(i, n); reached && len(rise)*block >= t.Points(minDrift) && isSteady(rise) {
			drifts = append(drifts, baseline.Run{
				From: from, To: to, Open: to == n, Significance: driftSignificance,
				Before: baseline.Median(t.Values[:from]), During: baseline.Median(t.Values[from:to]),
			})
		}
	}
	return drifts
}

// isSteady reports whether levels rise without a jump, which is a fault with its own onset, and
// without a large decrease.
func isSteady(levels []float64) bool {
	const minLevels, maxJump, maxDecrease = 4, 1.5, 0.75
	peak := levels[0]
	for _, level := range levels {
		if level > maxJump*peak || level < maxDecrease*peak {
			return false
		}

		peak = max(peak, level)
	}
	return len(levels) >= minLevels && peak > maxJump*levels[0]
}
