package call

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat/combin"
)

const (
	// A description has minCoverage of the harmed calls. Its controls are harmed at most maxOfHarmed times as often as
	// its own calls, and in at most maxControlShare of the cases.
	minCoverage, maxOfHarmed, maxControlShare = 0.8, 0.2, 0.1
	// maxChance is the highest probability with which controls may look unharmed by chance. It is low because several
	// columns are tested, each time that an incident is analyzed.
	maxChance = 0.005
)

// Tally counts calls.
type Tally struct{ Calls, Harmed float64 }

// Plus returns the sum of two tallies.
func (t Tally) Plus(o Tally) Tally {
	return Tally{Calls: t.Calls + o.Calls, Harmed: t.Harmed + o.Harmed}
}

// Share returns the part of the calls that is harmed, or 0 if there are none.
func (t Tally) Share() float64 { return t.Harmed / max(t.Calls, 1) }

// Split is a description of the harm that no control contradicts: the calls with some values are harmed, and the
// concurrent calls with other values work.
type Split struct {
	// Values and Others are sorted.
	Values, Others []string
	// Inside counts the calls with Values, and Controls those with Others.
	Inside, Controls Tally
}

// Divide returns the smallest set of values that covers the harm, given the calls with each value. It returns nil
// unless the other values have enough calls to show that they work (Fisher's exact test).
func Divide(tallies map[string]Tally) *Split {
	var worst float64
	for _, t := range tallies {
		worst = max(worst, t.Harmed/(t.Calls+1))
	}

	s := &Split{}

	for _, value := range slices.Sorted(maps.Keys(tallies)) {
		t := tallies[value]

		if t.Harmed > 0 && t.Share() > maxOfHarmed*worst && t.Share() > min(maxControlShare, worst/2) {
			s.Values = append(s.Values, value)
			s.Inside = s.Inside.Plus(t)
		} else if t.Calls > 0 {
			s.Others = append(s.Others, value)
			s.Controls = s.Controls.Plus(t)
		}
	}

	covers := s.Inside.Harmed > 0 && s.Inside.Harmed >= minCoverage*(s.Inside.Harmed+s.Controls.Harmed)
	works := s.Controls.Calls > 0 && s.Controls.Share() <= min(maxControlShare, maxOfHarmed*s.Inside.Share())

	if !covers || !works || s.chance() > maxChance {
		return nil
	}
	return s
}

// chance returns the probability that the controls have so few of the harmed calls if all calls are alike.
func (s *Split) chance() (p float64) {
	inside, controls := math.Ceil(s.Inside.Calls), math.Ceil(s.Controls.Calls)
	harmed := math.Floor(s.Inside.Harmed) + math.Floor(s.Controls.Harmed)

	// The terms fall geometrically, so the largest few suffice.
	const maxTerms = 50

	observed := math.Floor(s.Controls.Harmed)
	for k := observed; k >= max(0, harmed-inside, observed-maxTerms); k-- {
		ways := combin.LogGeneralizedBinomial(controls, k) + combin.LogGeneralizedBinomial(inside, harmed-k)
		p += math.Exp(ways - combin.LogGeneralizedBinomial(inside+controls, harmed))
	}
	return p
}
