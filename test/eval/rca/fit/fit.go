// Package fit estimates the weights of package rank from labeled incidents, and validates them on
// systems that were left out.
package fit

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/optimize"

	"github.com/triflow/triflow/pkg/rca/fallback/rank"
	"github.com/triflow/triflow/pkg/rca/result"
)

// priorSpread is the standard deviation of the logarithm of each weight before any example is seen.
const priorSpread = 0.6

// priorWeights returns the weights without examples. They are round estimates: 4 for evidence that is
// almost sufficient, 2 for evidence that needs support, and 0.5 for a hint. Features that are rare in
// the examples stay close to them.
func priorWeights() rank.Weights {
	return rank.Weights{
		rank.ExplainedHarm: 4, rank.CriticalPath: 4, rank.ErrorOrigin: 4, rank.Resources: 4, rank.Silence: 4,
		rank.CodePath: 4, rank.Changes: 4, rank.BadState: 4, rank.Unlisted: 4,
		rank.OwnHarm: 2, rank.Slowdown: 2, rank.AddedTime: 2, rank.FailureRatio: 2, rank.Failures: 2, rank.Depth: 2,
		rank.OwnTime: 2, rank.OwnErrors: 2, rank.ErrorLogs: 2, rank.Pattern: 2, rank.Unharmed: 2, rank.Unlocated: 2, rank.Late: 2,
		rank.Precedence: 0.5, rank.Other: 0.5,
	}
}

// Example is one ranking with its right answers.
type Example struct {
	Candidates []result.Features
	// Right has one element per candidate. If none is true, the cause is unlisted.
	Right []bool
	// Weight is the influence of the example.
	Weight float64
}

// Weights returns the maximum a posteriori estimate of a conditional logit model (McFadden 1974). The
// prior is log-normal, so all weights are positive. Scale is 1.
func Weights(examples []Example) (rank.Weights, error) {
	weights := priorWeights()
	features := slices.Sorted(maps.Keys(weights))
	prior := make([]float64, len(features))
	for i, f := range features {
		prior[i] = math.Log(weights[f])
	}

	choices := make([]choice, len(examples))
	for i, e := range examples {
		choices[i] = newChoice(e, features)
	}
	// loss returns the negative log posterior and stores its gradient.
	loss := func(gradient, logs []float64) (sum float64) {
		w := make([]float64, len(logs))
		for i := range logs {
			w[i] = math.Exp(logs[i])
		}
		clear(gradient)

		for _, c := range choices {
			sum += c.loss(gradient, w)
		}

		for i := range logs {
			z := (logs[i] - prior[i]) / priorSpread
			sum += z * z / 2
			gradient[i] = gradient[i]*w[i] + z/priorSpread
		}
		return sum
	}
	result, err := optimize.Minimize(optimize.Problem{
		Func: func(x []float64) float64 { return loss(make([]float64, len(x)), x) },
		Grad: func(gradient, x []float64) { loss(gradient, x) },
	}, prior, &optimize.Settings{GradientThreshold: 1e-4}, nil)
	if err != nil {
		return nil, err
	}

	for i, f := range features {
		weights[f] = round(math.Exp(result.X[i]))
	}

	weights[rank.Scale] = 1
	return weights, nil
}

func round(weight float64) float64 { return math.Round(weight*100) / 100 }

// choice is an example as a matrix. Its last row is the unlisted cause.
type choice struct {
	rows   [][]float64
	right  []bool
	weight float64
}

func newChoice(e Example, features []result.Feature) choice {
	c := choice{right: append(slices.Clone(e.Right), !slices.Contains(e.Right, true)), weight: e.Weight}
	for _, candidate := range append(slices.Clone(e.Candidates), result.Features{rank.Unlisted: 1}) {
		row := make([]float64, len(features))
		for i, f := range features {
			row[i] = candidate[f]
		}

		c.rows = append(c.rows, row)
	}
	return c
}

// loss returns the negative log probability of a right answer, and adds its gradient to gradient.
func (c choice) loss(gradient, w []float64) float64 {
	var all, right []float64
	for i, row := range c.rows {
		all = append(all, floats.Dot(w, row))
		if c.right[i] {
			right = append(right, all[i])
		}
	}

	total, totalRight := floats.LogSumExp(all), floats.LogSumExp(right)
	for i, row := range c.rows {
		residual := math.Exp(all[i] - total)
		if c.right[i] {
			residual -= math.Exp(all[i] - totalRight)
		}
		floats.AddScaled(gradient, c.weight*residual, row)
	}
	return c.weight * (total - totalRight)
}

// Fold is a set of examples with weights that were fitted without them.
type Fold struct {
	Weights  rank.Weights
	Examples []Example
}

// Scale returns the factor of the log-odds, up to 1, with which the folds are best predicted.
func Scale(folds []Fold) float64 {
	const step = 0.05
	best, lowest := 1.0, math.Inf(1)
	for scale := 1.0; scale > step; scale -= step {
		sum := 0.0
		for _, fold := range folds {
			features := slices.Sorted(maps.Keys(fold.Weights))
			w := make([]float64, len(features))
			for i, f := range features {
				w[i] = scale * fold.Weights[f]
			}

			for _, e := range fold.Examples {
				sum += newChoice(e, features).loss(make([]float64, len(w)), w)
			}
		}
		if sum < lowest {
			best, lowest = scale, sum
		}
	}
	return round(best)
}
