package bayesnet

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
)

// factor is a table of logarithms over the joint states of variables, the last varying fastest.
type factor struct {
	variables []Variable
	logs      []float64
}

func appendLogs(logs, values []float64) []float64 {
	for _, v := range values {
		logs = append(logs, math.Log(v))
	}
	return logs
}

// ones returns the factor that is 1 everywhere.
func (n *Network) ones(variables []Variable) factor {
	size := 1
	for _, v := range variables {
		size *= n.states[v]
	}
	return factor{variables: variables, logs: make([]float64, size)}
}

// project returns, for each entry of f, the matching index in a factor over a subset of its variables.
func (n *Network) project(f factor, subset []Variable) []int32 {
	strides, stride := make([]int32, len(f.variables)), 1
	for _, v := range slices.Backward(subset) {
		strides[slices.Index(f.variables, v)] = int32(stride)
		stride *= n.states[v]
	}

	indexes := make([]int32, 1, len(f.logs))
	for i, v := range slices.Backward(f.variables) {
		block := indexes
		for state := 1; state < n.states[v]; state++ {
			for _, index := range block {
				indexes = append(indexes, index+int32(state)*strides[i])
			}
		}
	}
	return indexes
}

// multiply multiplies f in place by g, whose variables are a subset of its own.
func (n *Network) multiply(f, g factor) {
	for i, j := range n.project(f, g.variables) {
		f.logs[i] += g.logs[j]
	}
}

// maximize and sum remove all variables from f except keep.
func (n *Network) maximize(f factor, keep []Variable) factor {
	out := n.ones(keep)
	floats.AddConst(math.Inf(-1), out.logs)

	for i, j := range n.project(f, keep) {
		out.logs[j] = max(out.logs[j], f.logs[i])
	}
	return out
}

func (n *Network) sum(f factor, keep []Variable) factor {
	out := n.maximize(f, keep)
	sums := make([]float64, len(out.logs))
	for i, j := range n.project(f, keep) {
		if !math.IsInf(f.logs[i], -1) {
			sums[j] += math.Exp(f.logs[i] - out.logs[j])
		}
	}

	for j, s := range sums {
		out.logs[j] += math.Log(s)
	}
	return out
}

// distribution returns the normalized marginal of v in f.
func (n *Network) distribution(f factor, v Variable) []float64 {
	p := n.sum(f, []Variable{v}).logs
	total := floats.LogSumExp(p)
	for i := range p {
		p[i] = math.Exp(p[i] - total)
	}
	return p
}
