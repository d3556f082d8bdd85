package meter

import (
	"math"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// converter computes the increases and samples of a stream's points, given in time order.
type converter struct {
	numbers       delta.Stream[delta.Number]
	distributions *distributionState // nil before the first distribution
	last          int64              // time of the previous point
	resets        uint64
}

type distributionState struct {
	totals delta.Stream[histogram.Distribution]
	all    histogram.Distribution
}

func (c *converter) clone() converter {
	clone := *c
	clone.numbers = c.numbers.Clone()
	if d := c.distributions; d != nil {
		clone.distributions = &distributionState{d.totals.Clone(), d.all}
	}
	return clone
}

// convert sets the increase and flags of p and appends its samples to series, which may be nil.
func (c *converter) convert(id *Identity, p *Point, series []Series) {
	emit := func(i int, value, weight float64) {
		if series != nil && p.At > c.last && finite(value) {
			series[i].add(Sample{p.At, value, weight})
		}
	}
	switch {
	case p.Gap || p.NonFinite && id.IsNumeric():
	case id.isGaugeLike():
		emit(0, p.Number.Float(), 0)
	case id.IsNumeric():
		added, seconds := increase(c, &c.numbers, id, p, p.Number)
		p.DeltaSum, p.HasDeltaSum, p.HasDelta = added.Float(), p.HasDelta, false
		if seconds > 0 {
			emit(0, p.DeltaSum/seconds, eventCount(p.DeltaSum))
		}
	default:
		c.distribution(id, p, emit)
	}
	c.last = p.At
}

// eventCount returns an increase if it can be a number of events, and otherwise 0.
func eventCount(increase float64) float64 {
	if increase > 0 && increase == math.Trunc(increase) {
		return increase
	}
	return 0
}

func (c *converter) distribution(id *Identity, p *Point, emit func(series int, value, weight float64)) {
	const rate, mean, p90 = 0, 1, 2 // indexes in Identity.series
	if c.distributions == nil {
		c.distributions = new(distributionState)
	}
	d := c.distributions
	added, seconds := increase(c, &d.totals, id, p, *p.Distribution)
	if !p.HasDelta {
		added = histogram.Distribution{}
	}
	p.DeltaCount, p.DeltaSum, p.HasDeltaSum = added.Count, added.Sum, added.HasSum && finite(added.Sum)
	if d.all = d.all.Merge(added); c.last == 0 {
		d.all = *p.Distribution
	}
	if seconds <= 0 {
		return
	}
	unit, ok := secondsOf(id.Unit)
	if !ok {
		unit = 1
	}
	count := float64(added.Count)
	emit(rate, count/seconds, count)
	if added.HasSum && count > 0 {
		emit(mean, added.Sum/count*unit, count)
	}
	if q, ok := added.Quantile(0.9); ok {
		emit(p90, q*unit, count)
	}
}

// increase converts value to a delta and sets the corresponding flags of p. seconds is the length of
// the delta's interval, or 0 if it is unknown.
func increase[T delta.Total[T]](c *converter, totals *delta.Stream[T], id *Identity, p *Point, value T) (added T, seconds float64) {
	step := delta.Step[T]{Known: true, Delta: value, From: p.Start}
	if !id.Delta {
		step = totals.Next(p.Start, p.At, value)
	} else if p.Start == 0 || p.Start == p.At {
		step.From = c.last
	}
	if p.First, p.Reset, p.HasDelta = !step.Known && !step.Reset, step.Reset, step.Known; p.Reset {
		c.resets++
	}
	// A reset without a new start time happened at an unknown time within the interval.
	if step.Known && step.From > 0 && (!step.Reset || step.From == p.Start) {
		seconds = float64(p.At-step.From) / 1e9
	}
	return step.Delta, seconds
}
