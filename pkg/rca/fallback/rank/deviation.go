package rank

import (
	"math"

	"github.com/triflow/triflow/pkg/rca/faulttype"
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
		slow:    n.Find(faulttype.SlowKinds...).Evidence(),
		failing: max(n.Find(faulttype.FailureKinds...).Evidence(), n.Find(symptom.ErrorLogs, symptom.Silence, symptom.CodePath).Evidence()),
	}
	if f := n.Find(symptom.TrafficUp); f != nil {
		h.rate = max(f.Before, f.During)
	}
	if f := n.Find(symptom.Latency); f != nil {
		h.usual = f.Before
	}
	if f := n.incoming(symptom.Latency, symptom.CallLatency); f != nil && f.Before > 0 {
		h.delay = f.Strength * breadthOf(f) * (f.During - f.Before)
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
	for _, f := range []*finding{n.Find(own), n.Find(atCallers)} {
		if f.Probability() >= minStrength && f.During > f.Before && !f.DescribesUnnamedCallee() {
			return f
		}
	}
	return nil
}

// breadthOf returns the weight of a latency increase. That of an upper quantile concerns few requests.
func breadthOf(f *finding) float64 {
	if f.Series == nil {
		return 1
	}

	above := 1 - min(highestQuantile, f.Series.MetricMeaning().Quantile)
	return min(1, math.Sqrt(2*above))
}

// share returns 1 if part is a main reason for whole or if either is unknown, and less otherwise.
func share(part, whole float64) float64 {
	if part <= 0 || whole <= 0 {
		return 1
	}
	return min(1, part/whole/majorShare)
}

// minTimeoutSeconds is a delay that is too short to cause errors, such as that of exception handling.
const minTimeoutSeconds = 0.05

// discountSideEffects weakens the symptoms of n that are significant but result from its other
// symptoms, or are too small to account for them.
func (n *node) discountSideEffects() {
	errors, delay := n.Find(symptom.OwnErrors), n.Find(symptom.SelfTime, symptom.Transit)
	if errors.Present() && errors.Evidence() > delay.Evidence() && n.AddedSeconds(symptom.SelfTime, symptom.Transit) < minTimeoutSeconds {
		n.Dismiss(symptom.SelfTime, symptom.Transit, symptom.CriticalPath)
	}

	total := n.AddedSeconds(symptom.Latency, symptom.SelfTime, symptom.Transit)
	if n.Lacks(symptom.Latency) {
		total = max(total, n.AddedSeconds(symptom.CallLatency))
	}
	if path := n.Find(symptom.CriticalPath); path.Present() && path.Score >= majorShare && path.During > 0 {
		// A request with many calls multiplies the delay of each.
		total = min(total, path.AddedSeconds())
	}

	for _, f := range n.Findings {
		if f.Kind == symptom.SelfTime || f.Kind == symptom.Transit || f.Kind == symptom.PoolWait {
			f.Strength *= share(f.AddedSeconds(), total)
		}
	}
	n.DiscountResources()
}
