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

func (f *rateMeter) add(now time.Time, amount float64) {
	f.rotate(now)
	f.current += amount
}

func (f *rateMeter) perSecond(now time.Time) float64 {
	f.rotate(now)
	elapsed := max(0, now.Sub(f.since))
	return (f.previous + f.current) / (meterInterval + elapsed).Seconds()
}

func (f *rateMeter) rotate(now time.Time) {
	switch elapsed := now.Sub(f.since); {
	case elapsed < meterInterval:
	case elapsed < 2*meterInterval:
		*f = rateMeter{since: f.since.Add(meterInterval), previous: f.current}
	default:
		*f = rateMeter{since: now}
	}
}
