package rank

import (
	"math"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// majorShare is the part of an increase from which a component is a main reason for it. It is
	// below a half because the two are measured on different requests.
	majorShare = 0.4
	// highestQuantile also stands for the maximum.
	highestQuantile = 0.99
)

// deviation is the size of the request symptoms of one entity, by which candidates are compared. It decides
// nothing about an incident; package harm does.
type deviation struct {
	// slow and failing are the evidence of delays and of failures.
	slow, failing float64
	// delay is the added latency, and slowdown its ratio to the usual latency.
	delay, slowdown float64
	// usual is the normal latency, or 0 if it is unknown.
	usual float64
	// failures is the added error ratio.
	failures float64
	// rate is the request rate in the sender's unit, or 0 if it is unknown.
	rate float64
}

func (h deviation) total() float64 { return h.slow + h.failing }

func (n *node) measureDeviation() deviation {
	h := deviation{
		slow:    n.find(slowKinds...).evidence(),
		failing: max(n.find(failureKinds...).evidence(), n.find(symptom.ErrorLogs, symptom.Silence, symptom.CodePath).evidence()),
	}
	if f := n.find(symptom.TrafficUp); f != nil {
		h.rate = max(f.Before, f.During)
	}
	if f := n.find(symptom.Latency); f != nil {
		h.usual = f.Before
	}
	if f := n.incoming(symptom.Latency, symptom.CallLatency); f != nil && f.Before > 0 {
		h.delay = f.Strength * f.breadth() * (f.During - f.Before)
		h.slowdown = h.delay / f.Before
	}
	if f := n.incoming(symptom.Errors, symptom.CallErrors); f != nil {
		h.failures = f.Strength * (f.During - f.Before)
		if isCount := f.During > 1 || f.Series != nil && f.Series.Rate; isCount {
			h.failures /= max(h.rate, f.During)
		}
	}
	return h
}

// incoming returns the increase in the requests of n as it measures it or, failing that, as its
// callers do. It returns nil if there is none.
func (n *node) incoming(own, atCallers symptom.Kind) *finding {
	for _, f := range []*finding{n.find(own), n.find(atCallers)} {
		if f.strength() >= minStrength && f.During > f.Before && !f.describesUnnamedCallee() {
			return f
		}
	}
	return nil
}

// breadth returns the weight of a latency increase. That of an upper quantile concerns few requests.
func (f *finding) breadth() float64 {
	if f.Series == nil {
		return 1
	}

	above := 1 - min(highestQuantile, f.Series.MetricMeaning().Quantile)
	return min(1, math.Sqrt(2*above))
}

// addedSeconds returns the increase of a duration, or 0 if the finding is not of a duration.
// Durations without a unit are assumed to have the same one.
func (f *finding) addedSeconds() float64 {
	if f.Unit != "s" && f.Unit != "" || f.Kind == symptom.Lag {
		return 0
	}
	return max(0, f.During-f.Before)
}

// addedSeconds returns the largest increase among the present symptoms of the given kinds.
func (n *node) addedSeconds(kinds ...symptom.Kind) float64 {
	added := 0.0
	for _, kind := range kinds {
		if f := n.find(kind); f.present() {
			added = max(added, f.addedSeconds())
		}
	}
	return added
}

// share returns 1 if part is a main reason for whole or if either is unknown, and less otherwise.
func share(part, whole float64) float64 {
	if part <= 0 || whole <= 0 {
		return 1
	}
	return min(1, part/whole/majorShare)
}
