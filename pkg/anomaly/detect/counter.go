package detect

const (
	// counterEvidence is the number of increases after which a series is treated as a counter.
	counterEvidence = 32
	// A decrease that is not a reset cancels counterEvidence increases. After maxDecreases of them,
	// a series that is not a counter never becomes one.
	maxDecreases = 2
	// minDrop is the size of a large decrease, in usual increases.
	minDrop = 10
)

// counter infers whether a series is cumulative: it only increases, apart from resets.
type counter struct {
	previous             float64
	increases, decreases int32
	active               bool
	rates                [minPoints]float32 // latest increases per second while not active, oldest first
}

// add returns the increase since the previous value, which is negative at a reset. gap is the
// seconds since that value.
func (c *counter) add(value, gap float64) float64 {
	increase := value - c.previous
	switch {
	case increase > 0:
		c.increases = min(c.increases+1, 3*counterEvidence)
	case increase < 0 && !c.active:
		c.increases, c.decreases = 0, min(c.decreases+1, maxDecreases)
	case increase < 0 && value > c.previous/4:
		c.increases = max(c.increases-2*counterEvidence, 0)
		c.decreases = min(c.decreases+1, maxDecreases)
	}

	c.previous = value
	c.active = c.increases >= counterEvidence && (c.active || c.decreases < maxDecreases)
	if !c.active && increase >= 0 && c.decreases < maxDecreases {
		copy(c.rates[:], c.rates[1:])
		c.rates[minPoints-1] = rateOf(increase, gap)
	}
	if !c.active && c.decreases == maxDecreases {
		clear(c.rates[:]) // they are no longer needed, and zeros are not encoded
	}
	return increase
}

// rateOf returns a rate in single precision, which drops the rounding error of the increase.
func rateOf(increase, gap float64) float32 { return float32(min(ratio(increase, gap), maxMagnitude)) }

// addUntyped evaluates the rate of a counter, and otherwise the value.
func (s *Series) addUntyped(p Point, gap float64) Result {
	c := &s.counter
	if gap == 0 && p.Cumulative { // the first point
		*c = counter{previous: p.Value, increases: counterEvidence, active: true}
		return Result{}
	}

	previous := c.previous
	wasActive := c.active

	// The first large decrease that does not restart near zero is scored as a negative rate.
	neverDecreased := wasActive && c.decreases == 0
	isLargeDecrease := previous-p.Value > minDrop*max(s.expected, 0)*gap
	drop := neverDecreased && isLargeDecrease && p.Value > previous/4
	increase := c.add(p.Value, gap)
	if drop {
		c.active, c.increases = true, counterEvidence
	}

	becameActive := c.active && !wasActive
	if becameActive && s.episode.open && s.forecaster.points > 2*counterEvidence {
		c.active = false // a constant gauge has started to grow
	}

	if c.active != wasActive {
		change, _ := s.Resolve(p.At)
		if s.restartBaseline(p.At); change != None {
			return Result{Change: change}
		}
	}

	switch {
	case !c.active:
		return s.process(&observation{at: p.At, value: p.Value, y: p.Value})
	case increase < 0 && !drop:
		return Result{}
	}

	a := &s.episode.anomaly
	rate, peak := float64(rateOf(increase, gap)), a.Score
	r := s.process(&observation{at: p.At, value: rate, y: rate})
	if r.Scored {
		r.Expected = previous + r.Expected*gap
		r.Lower = previous + r.Lower*gap
		r.Upper = previous + r.Upper*gap
	}

	if r.Change == Opened || a.Score != peak {
		a.Value = p.Value
		a.Expected = r.Expected
		a.Scale = a.Scale * gap
	}

	return r
}

// restartBaseline discards the baseline. A counter starts from its latest rates, so that scoring
// continues without a warm-up.
func (s *Series) restartBaseline(at int64) {
	s.baseline = (baseline{})
	if !s.counter.active {
		return
	}

	for i, rate := range s.counter.rates {
		before := int64(minPoints-i) * max(1, int64(s.interval*1e9))
		s.process(&observation{at: at - before, value: float64(rate), y: float64(rate)})
	}
}
