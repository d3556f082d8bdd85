package localize

import (
	"cmp"
	"math"
	"slices"
)

const (
	maxCauses = 8
	beamWidth = 5
	beamSlack = 10

	// maxRatioSamples limits the evidence in ratios, whose residuals are correlated across leaves.
	maxRatioSamples = 50

	causePenalty     = 2
	attributePenalty = 2
	minZScore        = 3

	// The prior on the noise, which matters in small tables, is equivalent to priorSamples leaves
	// with a forecast error of 5 %, which is a deviation of 0.025.
	priorSamples   = 6
	priorDeviation = 0.025
)

type search struct {
	table         Table
	total         Leaf
	leaves        []observation
	candidates    []*candidate
	samples       float64 // effective number of leaves (Kish 1965)
	priorResidual float64
}

func newSearch(t Table) *search {
	s := &search{table: t}
	s.leaves, s.total = observe(t)
	s.candidates = enumerate(s.leaves, len(t.Attributes))
	s.setWeights(1)
	noise := priorNoise(s.leaves)
	s.priorResidual = priorSamples * noise * noise
	return s
}

// priorNoise returns priorDeviation, or less if known variances show that a smaller change is real.
func priorNoise(leaves []observation) float64 {
	var largest float64
	for _, o := range leaves {
		if o.Variance > 0 && math.Abs(o.Actual-o.forecast) > preciseSigmas*math.Sqrt(o.Variance) {
			largest = max(largest, math.Abs(o.deviation))
		}
	}

	if noise := min(priorDeviation, largest/preciseSigmas); noise != 0 {
		return noise
	}
	return priorDeviation
}

// model is a list of causes. A leaf belongs to the first cause that contains it.
type model struct {
	causes []*candidate
	cost   float64
}

// partition divides the leaves between causes and the background, each with its own mean.
type partition struct {
	covered         []bool
	background      moments
	within, penalty float64 // residual and penalty of the causes
}

func (p partition) residual() float64 { return p.within + p.background.residual() }

// with returns the sums of p after moving the leaves in m from the background to c.
func (p partition) with(c *candidate, m moments) partition {
	return partition{p.covered, p.background.minus(m), p.within + m.residual(), p.penalty + c.penalty}
}

// cost approximates -2 log of the posterior probability, up to a constant.
func (s *search) cost(p partition) float64 {
	n := s.samples
	if s.table.Ratio {
		n = min(n, maxRatioSamples)
	}
	return (n+priorSamples)*math.Log(p.residual()+s.priorResidual) + p.penalty
}

func (s *search) fit(causes []*candidate) partition {
	p := partition{covered: make([]bool, len(s.leaves))}
	for i := range s.leaves {
		p.background.add(&s.leaves[i])
	}

	for _, c := range causes {
		p = p.with(c, s.uncovered(p, c))
		for _, i := range c.leaves {
			p.covered[i] = true
		}
	}
	return p
}

func (s *search) uncovered(p partition, c *candidate) (m moments) {
	for _, i := range c.leaves {
		if !p.covered[i] {
			m.add(&s.leaves[i])
		}
	}
	return m
}

// extension is a candidate and the cost of a model after adding it.
type extension struct {
	*candidate
	cost float64
}

// extensions returns the candidates that can be added to causes at a cost below limit, best first.
func (s *search) extensions(causes []*candidate, limit float64) (found []extension) {
	p := s.fit(causes)
	for _, c := range s.candidates {
		m := s.uncovered(p, c)
		next := p.with(c, m)
		if next.background.count == 0 || !m.exceedsVariance() || math.Abs(m.mean()) <= math.Abs(next.background.mean()) {
			continue
		}

		if cost := s.cost(next); cost < limit && !c.containsAny(causes) {
			found = append(found, extension{c, cost})
		}
	}

	slices.SortStableFunc(found, func(a, b extension) int { return cmp.Compare(a.cost, b.cost) })
	return found
}

// containsAny reports whether c has all leaves of one of the others.
func (c *candidate) containsAny(others []*candidate) bool {
	for _, o := range others {
		if len(o.leaves) <= len(c.leaves) && c.overlap(o) == len(o.leaves) {
			return true
		}
	}
	return false
}

// run returns the best model that a beam search finds.
func (s *search) run() model {
	best := model{cost: s.cost(s.fit(nil))}
	beam := []model{best}
	for len(beam) > 0 && len(beam[0].causes) < min(maxCauses, len(best.causes)+3) {
		var next []model
		for _, m := range beam {
			// The cost may rise at first, because causes that are not yet included count as noise.
			found := s.extensions(m.causes, m.cost+beamSlack)
			for _, e := range found[:min(beamWidth, len(found))] {
				next = append(next, model{append(slices.Clip(m.causes), e.candidate), e.cost})
			}
		}
		slices.SortStableFunc(next, func(a, b model) int { return cmp.Compare(a.cost, b.cost) })
		next = slices.CompactFunc(next, func(a, b model) bool { return math.Abs(a.cost-b.cost) < 1e-6 })
		if beam = next[:min(beamWidth, len(next))]; len(beam) > 0 && beam[0].cost < best.cost {
			best = beam[0]
		}
	}
	return best
}
