package main

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/optimize"
)

const (
	// ridge is the penalty on the square of each weight. It is a normal prior with a standard deviation of about 3.
	ridge = 0.05
	// maxPagesPerApplication is the most that the pages of one application count together, so that no application dominates.
	maxPagesPerApplication = 24
	// gradientTolerance is far below the precision of the stored weights.
	gradientTolerance = 1e-4
)

// choice is a page as a matrix. Its last outcome has no scores, and stands for a cause that is no candidate.
type choice struct {
	outcomes   [][]float64
	isAccepted []bool
	weight     float64
}

func newChoice(candidates scores, truth, features []string, weight float64) choice {
	c := choice{weight: weight}

	for _, id := range slices.Sorted(maps.Keys(candidates)) {
		outcome := make([]float64, len(features))
		for i, name := range features {
			outcome[i] = candidates[id][name]
		}

		c.outcomes = append(c.outcomes, outcome)
		c.isAccepted = append(c.isAccepted, slices.Contains(truth, id))
	}

	c.outcomes = append(c.outcomes, make([]float64, len(features)))
	c.isAccepted = append(c.isAccepted, !slices.Contains(c.isAccepted, true))

	return c
}

// probabilities returns the softmax of the weighted outcomes, and the probability of the accepted outcomes together.
func (c choice) probabilities(weights []float64) (each []float64, accepted float64) {
	each = make([]float64, len(c.outcomes))
	for i, outcome := range c.outcomes {
		each[i] = floats.Dot(outcome, weights)
	}

	total := floats.LogSumExp(each)

	for i := range each {
		if each[i] = math.Exp(each[i] - total); c.isAccepted[i] {
			accepted += each[i]
		}
	}

	return each, accepted
}

// loss returns the penalized negative log-likelihood of some weights, and sets its gradient unless that is nil.
func loss(choices []choice, weights, gradient []float64) float64 {
	total := ridge * floats.Dot(weights, weights)

	if gradient != nil {
		floats.ScaleTo(gradient, 2*ridge, weights)
	}

	for _, c := range choices {
		each, accepted := c.probabilities(weights)
		total -= c.weight * math.Log(accepted)

		for i := 0; i < len(each) && gradient != nil; i++ {
			residual := each[i]
			if c.isAccepted[i] {
				residual -= each[i] / accepted
			}

			floats.AddScaled(gradient, c.weight*residual, c.outcomes[i])
		}
	}

	return total
}

// fit returns the weights of a conditional logit model (McFadden 1974) with the highest posterior probability, by feature.
func fit(pages []page, features []string) (map[string]float64, error) {
	counts := map[string]float64{}
	for _, p := range pages {
		counts[p.Application]++
	}

	var choices []choice

	for _, p := range pages {
		weight := min(1, maxPagesPerApplication/counts[p.Application])
		choices = append(choices, newChoice(p.Candidates, p.Truth, features, weight))

		if len(p.Corrected) > 0 {
			choices = append(choices, newChoice(p.Corrected, p.Truth, features, weight))
		}
	}

	problem := optimize.Problem{
		Func: func(weights []float64) float64 { return loss(choices, weights, nil) },
		Grad: func(gradient, weights []float64) { loss(choices, weights, gradient) },
	}

	result, err := optimize.Minimize(problem, make([]float64, len(features)), &optimize.Settings{GradientThreshold: gradientTolerance}, &optimize.BFGS{})
	if err != nil {
		return nil, fmt.Errorf("minimize the loss: %w", err)
	}

	weights := map[string]float64{}
	for i, name := range features {
		weights[name] = math.Round(100*result.X[i]) / 100
	}

	return weights, nil
}
