// Package bayesnet implements exact inference in discrete Bayesian networks, by variable elimination
// (Zhang and Poole 1994) and on a junction tree (Lauritzen and Spiegelhalter 1988).
//
// Both take time and memory exponential in the width of the elimination order, so they return
// ErrTooComplex instead of building a table with more than MaxTableSize entries. Probabilities are
// held as logarithms, so that large amounts of evidence do not underflow.
package bayesnet

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// MaxTableSize bounds the joint states of a clique. For binary variables it allows a treewidth of 17.
const MaxTableSize = 1 << 18

var (
	// ErrImpossible is returned for evidence with probability zero.
	ErrImpossible = errors.New("evidence has probability zero")
	// ErrTooComplex is returned if inference needs a table larger than MaxTableSize.
	ErrTooComplex = errors.New("network is too densely connected for exact inference")
)

// Variable identifies a node. Variables are numbered from 0 in the order in which they were added.
type Variable int

// Network is a Bayesian network. The zero value is empty. Queries may run concurrently with each
// other, but not with Add.
type Network struct {
	states  []int
	factors []factor
}

// Add adds a variable whose parents have already been added. table has one row per combination of
// parent states, with the last parent varying fastest, and each row is a distribution over the
// variable's states.
func (n *Network) Add(parents []Variable, table [][]float64) (Variable, error) {
	rows := 1
	for i, p := range parents {
		if !n.has(p) || slices.Contains(parents[:i], p) {
			return 0, fmt.Errorf("parent %d is unknown or repeated", p)
		}

		rows *= n.states[p]
		if rows > MaxTableSize {
			return 0, ErrTooComplex
		}
	}
	if len(table) != rows {
		return 0, fmt.Errorf("table must have %d rows, got %d", rows, len(table))
	}

	v, states := Variable(len(n.states)), len(table[0])
	f := factor{variables: append(slices.Clone(parents), v), logs: make([]float64, 0, rows*states)}
	for i, row := range table {
		if len(row) != states || !isDistribution(row) {
			return 0, fmt.Errorf("row %d must have %d probabilities that sum to 1, got %v", i, states, row)
		}

		f.logs = appendLogs(f.logs, row)
	}

	n.states = append(n.states, states)
	n.factors = append(n.factors, f)
	return v, nil
}

func (n *Network) has(v Variable) bool { return v >= 0 && int(v) < len(n.states) }

func isDistribution(row []float64) bool {
	sum := 0.0
	for _, p := range row {
		sum += p
	}
	return math.Abs(sum-1) < 1e-6 && slices.Min(row) >= 0
}

// Evidence holds, for each observed variable, the likelihood of the observation given each of its
// states (virtual evidence, Pearl 1988). A certain observation is 1 for one state and 0 for the others.
type Evidence map[Variable][]float64

// withEvidence returns the factors of the network and of e.
func (n *Network) withEvidence(e Evidence) ([]factor, error) {
	factors := slices.Clone(n.factors)
	for v, likelihoods := range e {
		if !n.has(v) {
			return nil, fmt.Errorf("evidence refers to unknown variable %d", v)
		}
		if len(likelihoods) != n.states[v] || !(slices.Min(likelihoods) >= 0) || math.IsInf(slices.Max(likelihoods), 1) {
			return nil, fmt.Errorf("variable %d must have %d finite, non-negative likelihoods, got %v", v, n.states[v], likelihoods)
		}

		factors[v].logs = slices.Clone(factors[v].logs)
		n.multiply(factors[v], factor{variables: []Variable{v}, logs: appendLogs(nil, likelihoods)})
	}
	return factors, nil
}

// Estimate returns the posterior mean of one table row, given the observed count of each state and a
// Dirichlet prior with the given mean and a positive equivalent sample size (Heckerman 1995).
func Estimate(prior []float64, sampleSize float64, counts []float64) []float64 {
	total := sampleSize
	for _, c := range counts {
		total += c
	}

	row := make([]float64, len(prior))
	for i, p := range prior {
		row[i] = (p*sampleSize + counts[i]) / total
	}
	return row
}
