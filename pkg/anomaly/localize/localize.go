// Package localize finds the attribute combinations that account for the difference between the
// actual and expected values of a measure.
//
// It assumes the generalized ripple effect (Li et al. 2019): a cause changes all of its leaves by
// about the same factor. A beam search selects the causes that minimize a penalized weighted least
// squares criterion. Results are deterministic and independent of the unit of the measure.
package localize

import (
	"fmt"
	"math"
)

// Limits of a Table.
const (
	MaxAttributes = 32
	MaxLeaves     = 200_000
	maxMagnitude  = 1e100
)

// Leaf holds the measure for one combination of the values of all attributes.
type Leaf struct {
	// Values has one entry per attribute.
	Values []string
	// Actual and Expected are the measure, or its numerator if it is a ratio.
	Actual, Expected float64
	// The denominators are used only for ratios, and must not be negative.
	ActualDenominator, ExpectedDenominator float64
	// Variance is the normal variance of Actual around its forecast, or 0 if unknown.
	Variance float64
}

// Table is a measure broken down by attributes.
type Table struct {
	Attributes []string
	Leaves     []Leaf
	// Ratio selects the quotient of two sums as the measure, instead of a sum.
	Ratio bool
}

// Outcome classifies a Result.
type Outcome int

// Outcomes.
const (
	// Inconclusive means that no change can be distinguished from noise.
	Inconclusive Outcome = iota
	// Localized means that there is at least one cause.
	Localized
	// Uniform means that the measure changed, but no combination differs from the rest.
	Uniform
)

// Cause is a set of leaves that deviates from the rest.
type Cause struct {
	// Attributes selects the leaves.
	Attributes map[string]string
	// Ties lists other combinations that the data supports about equally well.
	Ties []map[string]string
	// Actual and Expected are the measure over these leaves.
	Actual, Expected float64
	// Share is the fraction of the absolute deviation of all leaves that is in these leaves.
	Share float64
	// Confidence, from 0 to 1, is the approximate posterior probability of this combination
	// relative to those that overlap it and to no cause.
	Confidence float64
}

// Result is the localization of a Table.
type Result struct {
	Outcome Outcome
	// Causes is ordered by decreasing share.
	Causes []Cause
	// Actual and Expected are the measure over all leaves.
	Actual, Expected float64
}

// Find returns up to 8 causes of up to 4 attributes each, or fewer attributes in very large tables.
// It returns an error if t exceeds a limit or has an invalid leaf. It does not modify t.
func Find(t Table) (Result, error) {
	if err := t.validate(); err != nil {
		return Result{}, err
	}

	s := newSearch(t)
	if !t.Ratio {
		s.fitWeights(s.run())
	}
	return s.result(s.simplify(s.run())), nil
}

func (t Table) validate() error {
	if len(t.Attributes) > MaxAttributes {
		return fmt.Errorf("at most %d attributes are supported, got %d", MaxAttributes, len(t.Attributes))
	}
	if len(t.Leaves) > MaxLeaves {
		return fmt.Errorf("at most %d leaves are supported, got %d", MaxLeaves, len(t.Leaves))
	}

	for _, l := range t.Leaves {
		magnitude := math.Abs(l.Actual) + math.Abs(l.Expected) + l.ActualDenominator + l.ExpectedDenominator
		switch {
		case len(l.Values) != len(t.Attributes):
			return fmt.Errorf("leaf %q must have %d attribute values", l.Values, len(t.Attributes))
		case l.ActualDenominator < 0 || l.ExpectedDenominator < 0:
			return fmt.Errorf("leaf %q: denominators must not be negative", l.Values)
		case math.IsNaN(magnitude) || magnitude > maxMagnitude:
			return fmt.Errorf("leaf %q: values must be numbers of magnitude at most %g", l.Values, maxMagnitude)
		}
	}
	return nil
}

// Add adds the numbers of o to l.
func (l *Leaf) Add(o Leaf) {
	l.Actual += o.Actual
	l.Expected += o.Expected
	l.ActualDenominator += o.ActualDenominator
	l.ExpectedDenominator += o.ExpectedDenominator
	l.Variance += o.Variance
}

// quotient returns a/b, or 0 if b is 0.
func quotient(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}
