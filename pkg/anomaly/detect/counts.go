package detect

import "math"

// countScore returns the signed root of the G statistic for the point's event rate against the
// baseline's, with a continuity correction of half an event. trials are observations (binomial) or
// seconds (Poisson). Under the null hypothesis it is approximately standard normal (Wilks); in
// tests, its log tail is within 16% of the exact value, or 30% for a single event.
func countScore(k Kind, events, trials, baseEvents, baseTrials float64) float64 {
	if trials <= 0 || baseTrials <= 0 {
		return 0
	}

	pooled := (events + baseEvents) / (trials + baseTrials)
	expected := pooled * trials
	sign := 1.0
	switch {
	case events > expected+0.5:
		events -= 0.5
	case events < expected-0.5:
		events += 0.5
		sign = -1
	default:
		return 0
	}

	pooled = (events + baseEvents) / (trials + baseTrials)
	g := divergence(k, events, trials, pooled) + divergence(k, baseEvents, baseTrials, pooled)
	return sign * math.Sqrt(2*math.Max(g, 0))
}

// divergence returns the log-likelihood ratio of the observed event rate to rate p.
func divergence(k Kind, events, trials, p float64) float64 {
	d := xlogratio(events, p*trials)
	if k == Ratio {
		return d + xlogratio(trials-events, (1-p)*trials)
	}
	return d - (events - p*trials)
}

// xlogratio is x ln(x/y), 0 for x = 0.
func xlogratio(x, y float64) float64 {
	if x <= 0 || y <= 0 {
		return 0
	}
	return x * math.Log(x/y)
}

// studentToNormal converts Student's t to the z-score with the same tail probability (Wallace
// 1959). At z = 3.29, the error is within 2.1% for 3 degrees of freedom and smaller for more.
func studentToNormal(t, degrees float64) float64 {
	z := math.Sqrt(degrees * math.Log1p(t*t/degrees))
	return math.Copysign(z*(8*degrees+1)/(8*degrees+3), t)
}

// confidence returns 1/(1+E), where E is the expected number of equally strong false alarms per
// day, assuming one real anomaly per day. strength is the Stouffer sum, treated as Student's t, and
// points is the number of points per day.
func confidence(strength float64, baseline int, points float64) float64 {
	z := studentToNormal(strength, math.Max(3, float64(baseline)-1))
	pValue := math.Erfc(math.Abs(z) / math.Sqrt2)
	return 1 / (1 + points*pValue)
}

// countBound returns the highest strength of a short increase in a gauge. A gauge whose level is a
// small multiple of its resolution is treated as a count of rare events, so the sum of the last one,
// two or three points must also pass a Poisson test.
func (s *Series) countBound(v *verdict) float64 {
	unit, n := s.repeats.resolution, s.forecaster.points
	if v.z <= 0 || v.value <= 0 || math.Abs(v.expected) >= 5*unit {
		return math.Inf(1)
	}
	var events, z float64
	mean := max(v.expected, 0) / unit
	for i, e := range s.statistics.errors {
		events += clamp(mean+float64(e)/unit, 0, maxScore)
		z = max(z, countScore(Rate, events, float64(i+1), n*mean, n))
	}
	// 3.4 is the normal quantile for the probability at which trialFactor is 1.
	return z / (3.4 * max(s.statistics.trialFactor, 0.7))
}
