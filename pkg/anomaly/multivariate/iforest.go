package multivariate

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
)

// forestOptions configures fitForest. The paper recommends 100 trees and a sample size of 256.
type forestOptions struct {
	Trees int
	// SampleSize is the maximum number of rows per tree, drawn without replacement.
	SampleSize int
}

// forestNode is a split or a leaf. The left child of a split is the next node.
type forestNode struct {
	value   float64 // threshold of a split, or path length of a leaf
	feature int32
	right   int32 // 0 in a leaf
}

// isolationForest is a trained model. It is safe for concurrent use.
//
// The algorithm is Isolation Forest (Liu, Ting and Zhou 2008).
type isolationForest struct {
	nodes      []forestNode
	roots      []int32
	sampleSize int
}

// fitForest trains a forest. It returns an error unless there are at least two rows, all finite and of
// equal length. It does not retain or modify rows.
func fitForest(rows [][]float64, opts forestOptions, random *rand.Rand) (*isolationForest, error) {
	size := min(opts.SampleSize, len(rows))
	if opts.Trees < 1 || size < 2 {
		return nil, errors.New("isolation forest requires at least 1 tree and 2 rows per tree")
	}

	for i, row := range rows {
		if len(row) != len(rows[0]) || !allFinite(row) {
			return nil, fmt.Errorf("row %d must have %d finite values", i, len(rows[0]))
		}
	}

	f := &isolationForest{sampleSize: size}
	rows = slices.Clone(rows)
	for range opts.Trees {
		for i := range size {
			j := i + random.IntN(len(rows)-i)
			rows[i], rows[j] = rows[j], rows[i]
		}

		f.roots = append(f.roots, int32(len(f.nodes)))
		f.grow(rows[:size], 0, random)
	}

	return f, nil
}

func allFinite(row []float64) bool {
	for _, x := range row {
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return false
		}
	}
	return true
}

// grow appends the subtree for rows, which it reorders. The height limit is ⌈log₂ sampleSize⌉.
func (f *isolationForest) grow(rows [][]float64, depth int, random *rand.Rand) {
	index := len(f.nodes)
	f.nodes = append(f.nodes, forestNode{value: float64(depth) + averagePathLength(len(rows))})
	if len(rows) < 2 || depth == bits.Len(uint(f.sampleSize-1)) {
		return
	}

	feature, threshold, ok := chooseSplit(rows, random)
	if !ok {
		return
	}

	left := 0
	for i, row := range rows {
		if row[feature] <= threshold {
			rows[left], rows[i] = row, rows[left]
			left++
		}
	}
	f.grow(rows[:left], depth+1, random)
	f.nodes[index] = forestNode{value: threshold, feature: int32(feature), right: int32(len(f.nodes))}
	f.grow(rows[left:], depth+1, random)
}

// chooseSplit draws a non-constant feature and a threshold in its range. It returns false if all
// rows are equal.
func chooseSplit(rows [][]float64, random *rand.Rand) (feature int, threshold float64, ok bool) {
	for _, feature := range random.Perm(len(rows[0])) {
		low, high := math.Inf(1), math.Inf(-1)
		for _, row := range rows {
			low, high = min(low, row[feature]), max(high, row[feature])
		}
		if low < high {
			u := random.Float64()
			return feature, (1-u)*low + u*high, true
		}
	}
	return 0, 0, false
}

// Score returns 2^(−E[h]/c(n)) for a row as long as the training rows. Scores near 1 indicate
// anomalies, and scores up to about 0.5 normal rows.
func (f *isolationForest) Score(row []float64) float64 {
	var total float64
	for _, i := range f.roots {
		for n := f.nodes[i]; n.right != 0; n = f.nodes[i] {
			i++
			if row[n.feature] > n.value {
				i = n.right
			}
		}

		total += f.nodes[i].value
	}
	return math.Exp2(-total / float64(len(f.roots)) / averagePathLength(f.sampleSize))
}

// averagePathLength returns c(n), the mean length of an unsuccessful search in a binary search tree.
func averagePathLength(n int) float64 {
	const eulerGamma = 0.5772156649015329
	if n <= 2 {
		return float64(max(n-1, 0))
	}
	return 2*(math.Log(float64(n-1))+eulerGamma) - 2*float64(n-1)/float64(n)
}
