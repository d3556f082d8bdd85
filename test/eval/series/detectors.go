package series

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// scorer evaluates the next point of a series.
type scorer func(value float64) (score float64, open bool)

type detector struct {
	name string
	run  func(labeled) output
}

func detectors() []detector {
	return []detector{
		{"Triflow", triflow},
		{"Median and MAD over a day, z ≥ 6", baseline(rollingMAD).run},
		{"EWMA (α = 0.05), z ≥ 6", baseline(ewma).run},
		{"New maximum", baseline(newMaximum).run},
		{"Random", baseline(random).run},
	}
}

// output holds a detector's result for each point.
type output struct {
	scores       []float64
	alerts, open []bool
}

// baseline creates a scorer for a series with the given interval.
type baseline func(step time.Duration) scorer

func (b baseline) run(l labeled) (out output) {
	next, open := b(l.step()), false
	for _, value := range l.values {
		score, wasOpen := 0.0, open
		if !math.IsNaN(value) {
			score, open = next(value)
		}

		out.scores, out.open = append(out.scores, score), append(out.open, open)
		out.alerts = append(out.alerts, open && !wasOpen)
	}
	return out
}

func triflow(l labeled) (out output) {
	s := detect.New(detect.Untyped, detect.DefaultOptions())
	for i, value := range l.values {
		at := l.times[i].UnixNano()
		if at > max(s.Due(), s.LastAt()+int64(time.Minute)) {
			s.Resolve(s.LastAt()) // as in the service, a gap ends an anomaly
		}

		r := s.Add(detect.Point{At: at, Value: value})
		out.scores, out.open = append(out.scores, r.Score), append(out.open, r.Open)
		out.alerts = append(out.alerts, r.Change == detect.Opened)
	}
	return out
}

func zScore(deviation, scale float64) (z float64, open bool) {
	z = math.Abs(deviation) / max(scale, 1e-9)
	return z, z >= 6
}

// rollingMAD refits its window 24 times per day.
func rollingMAD(step time.Duration) scorer {
	size := max(24, int(24*time.Hour/max(step, time.Second)))
	var history []float64
	var median, mad float64
	return func(value float64) (float64, bool) {
		if n := len(history); n > 0 && n%(size/24) == 0 {
			window := slices.Sorted(slices.Values(history[max(0, n-size):]))
			median = window[len(window)/2]
			for i, v := range window {
				window[i] = math.Abs(v - median)
			}
			slices.Sort(window)
			mad = window[len(window)/2]
		}

		history = append(history, value)
		return zScore(value-median, 1.4826*mad)
	}
}

func ewma(time.Duration) scorer {
	var n, mean, variance float64
	return func(value float64) (float64, bool) {
		n++
		e, scale, alpha := value-mean, math.Sqrt(variance), max(0.05, 1/n)
		mean, variance = mean+alpha*e, (1-alpha)*(variance+alpha*e*e)
		return zScore(e, scale)
	}
}

func newMaximum(time.Duration) scorer {
	highest := math.Inf(-1)
	return func(value float64) (float64, bool) {
		if value <= highest {
			return 0, false
		}

		highest = value
		return 1, true
	}
}

func random(time.Duration) scorer {
	rng := rand.New(rand.NewPCG(1, 1))
	return func(float64) (float64, bool) {
		x := rng.Float64()
		return x, x > 0.999
	}
}
