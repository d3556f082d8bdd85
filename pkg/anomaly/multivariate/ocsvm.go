package multivariate

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// oneClassSVM is a trained one-class SVM. It is safe for concurrent use.
//
// The algorithm is the one-class support vector machine (Schölkopf et al. 2001).
type oneClassSVM struct {
	kernel  svmKernel
	vectors [][]float64
	alpha   []float64
	rho     float64
}

// fitSVM trains a model in O(len(rows)²) memory. nu, in (0, 1], is an upper bound on the fraction of
// training outliers and a lower bound on the fraction of support vectors. It returns an error if
// rows is empty, ragged or not finite, or if the solver does not converge. It does not retain rows.
func fitSVM(rows [][]float64, kernel svmKernel, nu float64) (*oneClassSVM, error) {
	if !(nu > 0 && nu <= 1) {
		return nil, fmt.Errorf("nu must be in (0, 1], got %g", nu)
	}

	gram, err := gramMatrix(rows, kernel)
	if err != nil {
		return nil, err
	}

	s := newSMOSolver(gram, nu)
	if err := s.solve(); err != nil {
		return nil, err
	}

	m := &oneClassSVM{kernel: kernel, rho: s.rho()}
	for i, alpha := range s.alpha {
		if alpha > 0 {
			m.vectors, m.alpha = append(m.vectors, slices.Clone(rows[i])), append(m.alpha, alpha)
		}
	}
	return m, nil
}

// Decision returns −ρ + Σ αᵢk(xᵢ, row), which is negative for outliers. As in LIBSVM, each α is
// in [0, 1] and they sum to nu times the number of training rows.
func (m *oneClassSVM) Decision(row []float64) float64 {
	sum := -m.rho
	for i, vector := range m.vectors {
		sum += m.alpha[i] * m.kernel(vector, row)
	}
	return sum
}

func gramMatrix(rows [][]float64, kernel svmKernel) ([][]float64, error) {
	if len(rows) == 0 {
		return nil, errors.New("one-class SVM requires at least 1 row")
	}

	gram := make([][]float64, len(rows))
	for i, row := range rows {
		if len(row) != len(rows[0]) {
			return nil, fmt.Errorf("row %d must have %d values, got %d", i, len(rows[0]), len(row))
		}

		gram[i] = make([]float64, len(rows))
		for j := range i + 1 {
			k := kernel(row, rows[j])
			if math.IsNaN(k) || math.IsInf(k, 0) {
				return nil, fmt.Errorf("kernel of rows %d and %d is not finite", j, i)
			}

			gram[i][j], gram[j][i] = k, k
		}
	}
	return gram, nil
}
