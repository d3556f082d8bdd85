package series

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// scorer evaluates the next point of a series.
type scorer func(at time.Time, value float64) (score float64, open bool)

type detector struct {
	name  string
	start func(step time.Duration) scorer
}

func detectors() []detector {
	return []detector{
		{"Triflow", triflow},
		{"Median and MAD over a day, z ≥ 6", rollingMAD},
		{"EWMA (α = 0.05), z ≥ 6", ewma},
		{"New maximum", newMaximum},
		{"Random", random},
	}
}

// output holds a detector's result for each point.
type output struct {
	scores       []float64
	alerts, open []bool
}

func (d detector) run(l labeled) (out output) {
	next, open := d.start(l.step()), false
	for i, value := range l.values {
		score, wasOpen := 0.0, open
		if !math.IsNaN(value) {
			score, open = next(l.times[i], value)
		}
		out.scores, out.open = append(out.scores, score), append(out.open, open)
		out.alerts = append(out.alerts, open && !wasOpen)
	}
	return out
}

func triflow(time.Duration) scorer {
	s := detect.New(detect.Untyped, detect.DefaultOptions())
	return func(at time.Time, value float64) (float64, bool) {
		r := s.Add(detect.Point{At: at.UnixNano(), Value: value})
		return r.Score, r.Open
	}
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
	return func(_ time.Time, value float64) (float64, bool) {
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
	return func(_ time.Time, value float64) (float64, bool) {
		n++
		e, scale, alpha := value-mean, math.Sqrt(variance), max(0.05, 1/n)
		mean, variance = mean+alpha*e, (1-alpha)*(variance+alpha*e*e)
		return zScore(e, scale)
	}
}

func newMaximum(time.Duration) scorer {
	highest := math.Inf(-1)
	return func(_ time.Time, value float64) (float64, bool) {
		if value <= highest {
			return 0, false
		}
		highest = value
		return 1, true
	}
}

func random(time.Duration) scorer {
	rng := rand.New(rand.NewPCG(1, 1))
	return func(time.Time, float64) (float64, bool) {
		x := rng.Float64()
		return x, x > 0.999
	}
}
