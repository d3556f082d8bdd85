package admission

import (
	"math"
	"time"
)

// demand is one tenant's use of a shared resource.
type demand struct {
	amount, weight float64
}

// fairLevel returns the max-min level λ with Σ min(amount, λ·weight) = capacity, or +Inf if all
// demands fit. Each round satisfies the demands below λ and redistributes the remainder.
func fairLevel(capacity float64, demands []demand) float64 {
	level := 0.0
	for {
		left, weight := capacity, 0.0
		for _, d := range demands {
			if d.amount <= level*d.weight {
				left -= d.amount
			} else {
				weight += d.weight
			}
		}
		if weight == 0 {
			return math.Inf(1)
		}

		next := left / weight
		if next <= level {
			return level
		}

		level = next
	}
}

// shedProbability rises linearly from 0 at threshold t to 1 at utilization u = 1.
func shedProbability(u, t float64) float64 { return min(1, max(0, (u-t)/(1-t))) }

// rateMeter estimates a rate over the current and previous intervals.
type rateMeter struct {
	since             time.Time // start of the current interval
	previous, current float64
}

// meterInterval is longer than a typical request and shorter than an overload.
const meterInterval = time.Second

func (m *rateMeter) add(now time.Time, amount float64) {
	m.rotate(now)
	m.current += amount
}

func (m *rateMeter) perSecond(now time.Time) float64 {
	m.rotate(now)
	elapsed := max(0, now.Sub(m.since))
	return (m.previous + m.current) / (meterInterval + elapsed).Seconds()
}

func (m *rateMeter) rotate(now time.Time) {
	switch elapsed := now.Sub(m.since); {
	case elapsed < meterInterval:
	case elapsed < 2*meterInterval:
		*m = rateMeter{since: m.since.Add(meterInterval), previous: m.current}
	default:
		*m = rateMeter{since: now}
	}
}
