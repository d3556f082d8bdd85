package detect

// observation is one point, or several accumulated ones, ready for scoring.
type observation struct {
	at       int64
	value    float64
	y        float64 // transformed value
	weight   float64
	interval float64 // seconds
	events   float64
	trials   float64 // observations for a ratio, seconds for a rate; 0 if unknown
}

// accumulator merges points until they have enough observations to score. The zero value is empty.
// Rates, gauges and points of unknown weight bypass it.
type accumulator struct {
	weight   float64
	sum      float64 // of value · weight
	weighted bool    // the series reports weights, so a zero weight means no observations
}

// add adds a point and returns the accumulated observation once it is large enough. gap is the
// seconds since the previous point, or 0.
func (a *accumulator) add(k Kind, p Point, gap float64) (observation, bool) {
	if p.Weight > 0 && noiseFloors[k].minWeight > 0 {
		a.weighted = true
		a.weight += p.Weight
		a.sum += p.Value * p.Weight
		if a.weight < noiseFloors[k].minWeight {
			return observation{}, false
		}

		p.Value, p.Weight = a.sum/a.weight, a.weight
	} else if p.Weight == 0 && a.weighted {
		return observation{}, false
	}

	*a = accumulator{weighted: a.weighted}
	o := observation{at: p.At, value: p.Value, weight: p.Weight, interval: interval(k, p, gap)}
	o.y = k.transform(p.Value)

	switch {
	case k == Ratio:
		o.events, o.trials = p.Value*p.Weight, p.Weight
	case k == Rate && (p.Weight > 0 || p.Value == 0):
		o.events, o.trials = p.Value*o.interval, o.interval
	}
	return o, true
}

// interval returns the seconds that a rate point covers, from its exposure, its count or gap.
func interval(k Kind, p Point, gap float64) float64 {
	switch {
	case p.Exposure > 0:
		return p.Exposure
	case k == Rate && p.Weight > 0 && p.Value > 0:
		return p.Weight / p.Value
	case gap > 0:
		return gap
	}
	return 1
}
