package series

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// The smallest deviations that matter.
const (
	memoryFactor  = 1.5
	cpuFactor     = 2
	trafficFactor = 2
	// cpuIncrease is a tenth of a core or of the limit.
	cpuIncrease = 0.1
	// cpuSaturation is the utilization from which queueing delay grows steeply.
	cpuSaturation = 0.8
	// memoryIncrease, in bytes, exceeds the young generation of a small heap.
	memoryIncrease = 48 << 20
	// memoryShare is the same as a part of the limit.
	memoryShare = 0.25
	// queueIncrease is a number of waiting messages or requests that one batch does not reach.
	queueIncrease = 10
	// resourceDuration exceeds the usual bursts of compilation, collection and flushing.
	resourceDuration = 40 * time.Second
)

// Track returns the track of a column of p, oriented so that a change in the given direction is an
// increase. The values of a decreasing track are reciprocals.
func (p *Prepared) Track(column []float64, direction semantics.Direction) *baseline.Track {
	effect := p.Effect
	if direction == semantics.Down {
		floor := baseline.SmallestPositive(column) / baseline.RegimeFactor
		column = slices.Clone(column)
		for i, v := range column {
			column[i] = 1 / max(v, floor)
		}

		effect.Increase = 0
	}

	counts := p.Counts
	if p.Ratio && p.load != nil && p.Instance != "" {
		// Replicas divide the requests among many series, some of which have a few failures by chance.
		counts = p.estimatedRequests()
	}

	t := baseline.NewTrack(p.Times, column, counts, effect)
	t.Events = p.Ratio && len(counts) > 0
	return t
}

// setEffects sets the smallest relevant deviation of each series.
func setEffects(prepared []Prepared) {
	const initialPoints = 30
	levels := map[string][]float64{}
	for _, p := range pointers(prepared) {
		if p.Class != semantics.Errors && p.Harmful == semantics.Up {
			levels[p.Name] = append(levels[p.Name], baseline.Median(p.Values[:min(initialPoints, (len(p.Values)+1)/2)]))
		}
	}

	for _, all := range levels {
		slices.Sort(all)
	}

	for _, p := range pointers(prepared) {
		p.Effect = p.effect(levels[p.Name])
		p.Effect.Increase = max(p.Effect.Increase, p.MinChange)
	}
}

// effect returns the smallest relevant deviation of p. peers has the sorted initial levels of the
// same metric in all entities. They give a scale to a metric without a unit: an idle process that
// triples its usage is still idle.
func (p *Prepared) effect(peers []float64) baseline.Effect {
	var median, usual float64
	if len(peers) > 0 {
		median = baseline.Quantile(peers, 0.5)
		usual = max(0, baseline.Quantile(peers, 0.75))
	}

	effect := func(factor, increase float64, d time.Duration) baseline.Effect {
		return baseline.Effect{Factor: factor, Increase: increase, Duration: d}
	}
	isDuration := p.Unit == seconds && !p.Rate
	switch {
	case isDuration && p.Quantile > 0.5:
		// Upper quantiles collect the longest scheduling delays, however long the interval is.
		return effect(p.slowdown(), baseline.LatencyIncrease*p.slowdown(), baseline.MinDuration)
	case isDuration && (p.Class == semantics.Latency || p.Class == semantics.Pool):
		// Scheduling delays average out in samples that cover several minutes.
		minutes := max(1, baseline.Interval(p.Times).Minutes())
		return effect(p.slowdown(), baseline.LatencyIncrease/math.Sqrt(minutes), baseline.MinDuration)
	case p.Class == semantics.Latency:
		return effect(p.slowdown(), median*(baseline.LatencyFactor-1), baseline.MinDuration)
	case p.Ratio:
		return baseline.ErrorEffect()
	case p.Class == semantics.Errors:
		return effect(baseline.ErrorFactor, 0, baseline.MinDuration)
	case p.Class == semantics.Traffic:
		return effect(trafficFactor, 0, baseline.MinDuration)
	case p.Harmful == semantics.Down:
		return effect(baseline.GrossFactor, 0, resourceDuration)
	case p.Class == semantics.CPU:
		// Throttling is usually zero everywhere. Whether it is a share or a time per second, 1 is its scale.
		e := effect(cpuFactor, cmp.Or(max(usual/2, cpuIncrease*p.fullCPU()), cpuIncrease/2), resourceDuration)
		e.Saturated = cpuSaturation * p.Capacity
		return e
	case p.Class == semantics.Memory && p.Unit == "By":
		e := effect(memoryFactor, max(memoryIncrease, usual/2*(memoryFactor-1)), baseline.MinDuration)
		e.Leak = baseline.GrossFactor * memoryIncrease
		return e
	case p.Class == semantics.Memory && p.Unit == "1":
		return effect(memoryFactor, memoryShare*max(1, p.Capacity), resourceDuration)
	case p.Class == semantics.Memory:
		return effect(memoryFactor, max(usual/2*(memoryFactor-1), memoryShare*p.Capacity), resourceDuration)
	case p.Class == semantics.Lag, p.Class == semantics.Pool:
		return effect(baseline.GrossFactor, queueIncrease, baseline.MinDuration)
	}
	return effect(baseline.GrossFactor, usual, resourceDuration)
}

// slowdown returns the smallest relevant factor of a latency. A few requests move an upper quantile
// into the next histogram bucket, and the highest quantiles into the one after.
func (p *Prepared) slowdown() float64 {
	const bucketFactor = 2.5 // of the default boundaries in Prometheus and OpenTelemetry
	switch {
	case p.Quantile > 0.95:
		return bucketFactor * bucketFactor
	case p.Quantile > 0.5:
		return bucketFactor
	}
	return baseline.LatencyFactor
}

// fullCPU returns the value of p for one busy core or a fully used limit, or 0 if it is unknown.
func (p *Prepared) fullCPU() float64 {
	if p.Rate && p.Unit == seconds || p.Unit == "{cpu}" {
		return 1
	}
	return p.Capacity
}

// scalesWithLoad reports whether the series is normally proportional to the request rate.
func (p *Prepared) scalesWithLoad() bool {
	return p.Class == semantics.CPU || p.Class == semantics.Network || p.Class == semantics.Errors && !p.Ratio ||
		p.Rate && (p.Class == semantics.Disk || p.Class == semantics.Unknown)
}

// hasSpareCPU reports whether p is a CPU utilization that remains too low to delay requests.
func (p *Prepared) hasSpareCPU(before, during float64) bool {
	const (
		// busyUtilization is the utilization at which work waits as long as it runs (M/M/1).
		busyUtilization = 0.5
		// minGrowth is the factor from which an increase matters below busyUtilization: requests
		// compute for much longer, or the process has reached a limit that the metric does not show.
		minGrowth = 2.5
	)
	return p.Kind == symptom.CPU && p.Harmful == semantics.Up && during < busyUtilization*p.Capacity && during < minGrowth*before
}
