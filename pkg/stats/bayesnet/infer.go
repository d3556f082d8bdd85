package bayesnet

import (
	"fmt"
	"math"
	"slices"
)

// Posterior returns the distribution of v given e, by variable elimination. It returns
// ErrImpossible, ErrTooComplex, or an error for an unknown variable or malformed evidence.
func (n *Network) Posterior(v Variable, e Evidence) ([]float64, error) {
	if !n.has(v) {
		return nil, fmt.Errorf("unknown variable %d", v)
	}

	buckets, _, err := n.eliminate(e, v)
	if err != nil {
		return nil, err
	}
	return n.distribution(buckets[len(buckets)-1].table, v), nil
}

// Marginals returns the distribution of every variable given e, indexed by Variable, and the natural
// logarithm of the probability of e. It propagates beliefs on a junction tree, which costs about three
// times as much as one call of Posterior, and returns the same errors.
func (n *Network) Marginals(e Evidence) (marginals [][]float64, logEvidence float64, err error) {
	buckets, logEvidence, err := n.eliminate(e, none)
	if err != nil {
		return nil, 0, err
	}

	marginals = make([][]float64, len(buckets))
	for _, b := range slices.Backward(buckets) {
		if b.parent != nil {
			update := n.sum(b.parent.table, b.message.variables)
			for i, sent := range b.message.logs {
				if !math.IsInf(sent, -1) { // 0/0 is 0
					update.logs[i] -= sent
				}
			}
			n.multiply(b.table, update)
		}

		v := b.table.variables[0]
		marginals[v] = n.distribution(b.table, v)
	}
	return marginals, logEvidence, nil
}

// bucket is one step of elimination and one clique of the junction tree.
type bucket struct {
	table   factor // its first variable is the eliminated one
	message factor // table without that variable
	parent  *bucket
}

// eliminate sums out all variables in turn (Dechter 1999), which is also the inward pass on the
// junction tree. It returns the buckets in that order and the logarithm of the result.
func (n *Network) eliminate(e Evidence, last Variable) ([]bucket, float64, error) {
	factors, err := n.withEvidence(e)
	if err != nil {
		return nil, 0, err
	}

	cliques, err := n.cliques(last)
	if err != nil {
		return nil, 0, err
	}

	buckets, position := make([]bucket, len(cliques)), make([]int, len(cliques))
	for i, c := range cliques {
		buckets[i].table, position[c[0]] = n.ones(c), i
	}

	place := func(f factor) *bucket {
		first := slices.MinFunc(f.variables, func(a, b Variable) int { return position[a] - position[b] })
		b := &buckets[position[first]]
		n.multiply(b.table, f)
		return b
	}
	for _, f := range factors {
		place(f)
	}

	total := 0.0
	for i := range buckets {
		b := &buckets[i]
		b.message = n.sum(b.table, b.table.variables[1:])
		if len(b.message.variables) > 0 {
			b.parent = place(b.message)
		} else {
			total += b.message.logs[0]
		}
	}
	if math.IsInf(total, -1) {
		return nil, 0, ErrImpossible
	}
	return buckets, total, nil
}
