package successor

import (
	"cmp"
	"math"
	"slices"
)

const (
	maxExamples = 10
	// A significant change has at least minMissing broken sequences, a share that is lower by
	// minDrop, and a log-likelihood ratio of minEvidence (a one-sided p-value of about 2e-7).
	minMissing  = 5
	minDrop     = 0.08
	minEvidence = 13
)

// Counts holds the number of sequences with a template, and how many of them lack its successor.
type Counts struct{ Total, Missing int }

// Share returns the fraction of sequences that have the successor. Total must be positive.
func (c Counts) Share() float64 { return 1 - float64(c.Missing)/float64(c.Total) }

func (c Counts) logLikelihood() float64 {
	if c.Missing == 0 || c.Missing == c.Total {
		return 0
	}
	return float64(c.Missing)*math.Log(1-c.Share()) + float64(c.Total-c.Missing)*math.Log(c.Share())
}

// Change compares how often a rule holds in two periods.
type Change struct {
	Rule
	Usual, Observed Counts
	// Examples holds the IDs of up to 10 sequences that lack the successor.
	Examples []string
}

// Score returns the square root of the G statistic for equal shares. If nothing has changed, it
// is approximately the absolute value of a standard normal variable.
func (c Change) Score() float64 { return math.Sqrt(2 * c.evidence()) }

func (c Change) evidence() float64 {
	pooled := Counts{c.Usual.Total + c.Observed.Total, c.Usual.Missing + c.Observed.Missing}
	return max(0, c.Usual.logLikelihood()+c.Observed.logLikelihood()-pooled.logLikelihood())
}

// Significant reports whether the drop justifies an alert. A Detector starts a test at every
// ordinary exception to a rule, so the threshold has a Bonferroni correction for their number.
func (c Change) Significant() bool {
	return c.Observed.Missing >= minMissing && c.Usual.Share()-c.Observed.Share() >= minDrop &&
		c.evidence() >= minEvidence+math.Log1p(float64(c.Usual.Missing))
}

func (c *Change) addExample(id string) {
	if len(c.Examples) < maxExamples {
		c.Examples = append(c.Examples, id)
	}
}

// Compare returns the rules of the normal sequences that hold less often in the observed ones,
// highest score first, whether significant or not. A sequence counts against its first broken rule.
func Compare(normal, observed []Sequence) []Change {
	b := Baseline{}
	for _, s := range normal {
		b.Add(s)
	}
	totals, broken := map[Template]int{}, map[Rule]Change{}
	for _, s := range observed {
		for _, step := range s.Steps {
			totals[step.Template]++
		}
		if rule, ok := b.FirstBroken(s); ok {
			c := broken[rule]
			c.Observed.Missing++
			c.addExample(s.ID)
			broken[rule] = c
		}
	}
	var changes []Change
	for rule, c := range broken {
		c.Rule, c.Usual, c.Observed.Total = rule, b.counts(rule), totals[rule.Template]
		if c.Observed.Share() < c.Usual.Share() {
			changes = append(changes, c)
		}
	}
	slices.SortFunc(changes, func(a, b Change) int {
		return cmp.Or(cmp.Compare(b.Score(), a.Score()), cmp.Compare(a.Template, b.Template), cmp.Compare(a.Successor, b.Successor))
	})
	return changes
}
