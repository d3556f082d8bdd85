package localize

import (
	"math"
	"slices"
)

// minRestEffect is the fraction of a cause's deviation at which other leaves count as affected.
const minRestEffect = 1.0 / 3

// simplify corrects for causes that affect their leaves unequally, which the search splits into
// several narrow causes.
func (s *search) simplify(m model) model {
	for _, parent := range slices.Backward(s.candidates) {
		var inside, outside []*candidate
		for _, c := range m.causes {
			if parent.generalizes(c) {
				inside = append(inside, c)
			} else {
				outside = append(outside, c)
			}
		}
		if len(inside) > 0 && s.restDeviates(parent, inside, m.causes) {
			m.causes = append(outside, parent)
		}
	}
	return m
}

// generalizes reports whether o has all attribute values of c, and more.
func (c *candidate) generalizes(o *candidate) bool {
	if len(c.attributes) >= len(o.attributes) {
		return false
	}

	for _, a := range c.attributes {
		if !slices.Contains(o.attributes, a) {
			return false
		}
	}
	return c.overlap(o) > 0
}

// restDeviates reports whether the leaves of parent that belong to no cause deviate like the causes
// inside it.
func (s *search) restDeviates(parent *candidate, inside, causes []*candidate) bool {
	p := s.fit(causes)
	rest := s.uncovered(p, parent)
	background := p.background.minus(rest)
	if background.count == 0 {
		return false
	}

	affected := s.fit(nil).background.minus(s.fit(inside).background)
	if rest.count == 0 {
		return len(inside) > 1 && s.sameDirection(inside)
	}

	if s.restChanged(parent, p) {
		return true
	}

	return (rest.mean()-background.mean())/(affected.mean()-background.mean()) > minRestEffect && math.Abs(rest.mean()) > math.Abs(background.mean())
}

// sameDirection reports whether either all or none of the causes are above their expected value.
func (s *search) sameDirection(causes []*candidate) bool {
	increased := 0
	for _, c := range causes {
		if d := s.describe(c); d.Actual > d.Expected {
			increased++
		}
	}
	return increased == 0 || increased == len(causes)
}

// restChanged reports whether the leaves of parent that no cause covers changed significantly, and
// at least half as much as the others in relative or, for a ratio, absolute terms. For example, a
// constant delay changes fast operations by the largest factor but is not specific to them.
// Significance requires known variances.
func (s *search) restChanged(parent *candidate, p partition) bool {
	var inside, outside Leaf
	for _, i := range parent.leaves {
		l := s.leaves[i].Leaf
		l.Expected = s.leaves[i].forecast
		if p.covered[i] {
			inside.Add(l)
		} else {
			outside.Add(l)
		}
	}

	change := outside.Actual - outside.Expected
	if outside.Variance == 0 || math.Abs(change) <= 2*math.Sqrt(outside.Variance) {
		return false
	}

	scale := max(quotient(inside.Expected, outside.Expected), quotient(inside.ActualDenominator, outside.ActualDenominator))
	return scale*quotient(change, inside.Actual-inside.Expected) >= 0.5
}
