package gauge

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
)

// The smallest deviations that matter.
const (
	memoryFactor = 1.5
	cpuFactor    = 2
	// cpuIncrease is a tenth of a core or of the limit.
	cpuIncrease = 0.1
	// cpuSaturation is the utilization from which queueing delay grows steeply.
	cpuSaturation = 0.8
	// memoryIncreaseBytes exceeds the young generation of a small heap.
	memoryIncreaseBytes = 48 << 20
	// memoryShare is the same as a part of the limit.
	memoryShare = 0.25
	// queueIncrease is a number of waiting messages or requests that one batch does not reach.
	queueIncrease = 10
	// bucketFactor is the ratio of the default bounds of histograms. A few requests move an upper quantile into the next bucket.
	bucketFactor = 2.5
	// resourceDuration exceeds the usual bursts of compilation, collection and flushing.
	resourceDuration = 40 * time.Second
)

// Track returns the points of g so that an increase is harmful. If a decrease is, its values are reciprocals.
func (g *Gauge) Track() *baseline.Track {
	effect := g.effect()
	effect.Increase = max(effect.Increase, g.MinChange)

	values := g.Values

	if g.Harmful == semantics.Down {
		floor := baseline.SmallestPositive(values) / baseline.RegimeFactor
		values = slices.Clone(values)

		for i, v := range values {
			values[i] = 1 / max(v, floor)
		}

		effect.Increase = 0
	}

	t := baseline.NewTrack(g.Times, values, g.Counts, effect)
	t.Events = g.IsRatio && len(g.Counts) > 0

	return t
}

func (g *Gauge) effect() baseline.Effect {
	switch {
	case g.IsRatio:
		return baseline.ErrorEffect()
	case g.Harmful == semantics.Down:
		return baseline.Effect{Factor: baseline.GrossFactor, Duration: resourceDuration}
	case g.Class == semantics.Errors:
		return baseline.Effect{Factor: baseline.ErrorFactor, Duration: baseline.MinDuration}
	case g.Class == semantics.Latency, g.Unit == seconds && g.Class == semantics.Pool:
		return g.delayEffect()
	case g.Class == semantics.CPU:
		return baseline.Effect{Factor: cpuFactor, Increase: cpuIncrease * max(1, g.Capacity), Duration: resourceDuration, Saturated: cpuSaturation * g.Capacity}
	case g.Class == semantics.Memory && g.Unit == "By":
		return baseline.Effect{Factor: memoryFactor, Increase: memoryIncreaseBytes, Duration: baseline.MinDuration, Leak: baseline.GrossFactor * memoryIncreaseBytes}
	case g.Class == semantics.Memory:
		return baseline.Effect{Factor: memoryFactor, Increase: memoryShare * max(1, g.Capacity), Duration: resourceDuration}
	}

	return baseline.Effect{Factor: baseline.GrossFactor, Increase: queueIncrease, Duration: baseline.MinDuration}
}

func (g *Gauge) delayEffect() baseline.Effect {
	e := baseline.Effect{Factor: baseline.LatencyFactor, Duration: baseline.MinDuration}

	switch {
	case g.Quantile > 0.95:
		e.Factor = bucketFactor * bucketFactor
	case g.Quantile > 0.5:
		e.Factor = bucketFactor
	}

	// Upper quantiles collect the longest scheduling delays. In a mean, these average out over several minutes.
	switch {
	case g.Unit != seconds:
	case g.Quantile > 0.5:
		e.Increase = baseline.LatencyIncrease * e.Factor
	default:
		e.Increase = baseline.LatencyIncrease / math.Sqrt(max(1, baseline.Interval(g.Times).Minutes()))
	}

	return e
}
