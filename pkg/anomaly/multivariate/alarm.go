package multivariate

import "math"

const (
	minThreshold = 2.3
	// thresholdDeviations raises the threshold for metrics whose distances are heavy-tailed.
	thresholdDeviations = 3
	thresholdHorizon    = 2000 // rows

	// With these values, two extreme rows open an anomaly and about 12 normal rows close it.
	evidenceSmoothing = 0.15
	maxEvidence       = 3
	closeEvidence     = 0.7

	// acceptAfter is the number of rows after which an anomaly is closed and learned as normal.
	acceptAfter = 240
	// The rows of recent anomalies count too, so that a recurring pattern is also learned.
	openDecay = 0.998
)

// alarm opens and closes anomalies.
type alarm struct {
	count, mean, variance float64 // of the distances outside anomalies
	evidence              float64 // moving average of distance / threshold
	// accepted is a decaying minimum threshold that applies while an accepted change is learned.
	accepted   float64
	openSum    float64 // of the distances of recent anomalies
	openRows   float64
	open       bool
	relearning bool // an accepted correlation has not been learned yet
}

// observe adds a row. broken is the evidence of a broken correlation, on the scale of a.evidence.
func (a *alarm) observe(distance, broken float64) {
	threshold := max(minThreshold, a.mean+thresholdDeviations*math.Sqrt(a.variance), a.accepted)
	a.evidence += evidenceSmoothing * (min(distance/threshold, maxEvidence) - a.evidence)
	evidence := a.evidence
	if a.relearning = a.relearning && broken > closeEvidence/2; !a.relearning {
		evidence = max(evidence, broken)
	}

	staysOpen := a.open && evidence > closeEvidence
	a.open = evidence > 1 || staysOpen
	if !a.open {
		a.openSum, a.openRows = a.openSum*openDecay, a.openRows*openDecay
		a.learn(min(distance, 2*threshold))
		return
	}

	a.openSum += distance
	if a.openRows++; a.openRows > acceptAfter {
		a.open = false
		a.evidence = 0
		a.accepted = 1.5 * a.openSum / acceptAfter
		a.relearning = true
		a.openSum = 0
		a.openRows = 0
	}
}

func (a *alarm) learn(distance float64) {
	// The minimum count keeps the onset of an early anomaly from raising the threshold.
	a.count = min(max(a.count+1, thresholdHorizon/4), thresholdHorizon)
	if a.mean == 0 {
		a.mean = 1
	}

	delta := distance - a.mean
	a.mean += delta / a.count
	a.variance += (delta*delta - a.variance) / a.count
	a.accepted *= 1 - 1.0/thresholdHorizon
}
