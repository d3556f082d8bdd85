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
	missing := func(a int) bool { return !slices.Contains(o.attributes, a) }
	return len(c.attributes) < len(o.attributes) && !slices.ContainsFunc(c.attributes, missing) && c.overlap(o) > 0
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
		return len(inside) > 1
	}
	return (rest.mean()-background.mean())/(affected.mean()-background.mean()) > minRestEffect && math.Abs(rest.mean()) > math.Abs(background.mean())
}
