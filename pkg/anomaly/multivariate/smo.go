package multivariate

import (
	"fmt"
	"math"
	"slices"
)

const (
	relativeTolerance = 1e-7 // of the KKT conditions, relative to the largest kernel value
	iterationsPerRow  = 1000
)

// smoSolver minimizes αᵀKα/2 subject to 0 ≤ α ≤ 1 and Σα = νn by sequential minimal optimization.
type smoSolver struct {
	gram            [][]float64
	alpha, gradient []float64
	tolerance       float64
}

func newSMOSolver(gram [][]float64, nu float64) *smoSolver {
	n := len(gram)
	s := &smoSolver{gram: gram, alpha: make([]float64, n), gradient: make([]float64, n)}
	for i, row := range gram {
		s.alpha[i] = min(max(nu*float64(n)-float64(i), 0), 1)
		s.tolerance = max(s.tolerance, relativeTolerance*row[i]*min(nu*float64(n), 1))
		for j, k := range row {
			s.gradient[j] += s.alpha[i] * k
		}
	}
	return s
}

func (s *smoSolver) solve() error {
	limit := iterationsPerRow * len(s.alpha)
	for range limit {
		up, down, ok := s.selectPair()
		if !ok {
			return nil
		}

		step := min((s.gradient[down]-s.gradient[up])/s.curvature(up, down), 1-s.alpha[up], s.alpha[down])
		s.alpha[up] += step
		s.alpha[down] -= step
		for i := range s.gradient {
			s.gradient[i] += step * (s.gram[up][i] - s.gram[down][i])
		}
	}
	return fmt.Errorf("SMO did not converge in %d iterations", limit)
}

// selectPair returns the coefficients to increase and decrease, using second-order information
// (Fan, Chen and Lin 2005). It returns false at the optimum.
func (s *smoSolver) selectPair() (up, down int, ok bool) {
	lowest := math.Inf(1)
	for i, g := range s.gradient {
		if s.alpha[i] < 1 && g < lowest {
			up, lowest = i, g
		}
	}
	var best float64
	for i, g := range s.gradient {
		if violation := g - lowest; s.alpha[i] > 0 && violation > s.tolerance {
			if gain := violation / s.curvature(up, i) * violation; gain > best {
				down, best = i, gain
			}
		}
	}
	return up, down, best > 0
}

func (s *smoSolver) curvature(i, j int) float64 {
	return max(s.gram[i][i]+s.gram[j][j]-2*s.gram[i][j], s.tolerance)
}

// rho returns the midpoint of the offsets that satisfy the KKT conditions.
func (s *smoSolver) rho() float64 {
	roundingError := 1e-12 * slices.Max(s.alpha)
	lower, upper := math.Inf(-1), math.Inf(1)
	for i, g := range s.gradient {
		if s.alpha[i] > roundingError {
			lower = max(lower, g)
		}
		if s.alpha[i] < 1-roundingError {
			upper = min(upper, g)
		}
	}
	if math.IsInf(upper, 1) { // ν = 1
		return lower
	}
	return (lower + upper) / 2
}
