package budget

import (
	"cmp"
	"slices"
)

// claim is a demand with a positive weight.
type claim struct{ want, weight float64 }

// waterFill divides amount by weighted max-min fairness. Each claim is either satisfied or receives
// the same amount per unit of weight as every other unsatisfied claim.
func waterFill(amount float64, claims []claim) []float64 {
	order := make([]int, len(claims))
	for i := range claims {
		order[i] = i
	}

	// Claims that want the least per unit of weight come first, and ties keep their order.
	wantPerWeight := func(i int) float64 { return claims[i].want / claims[i].weight }
	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(wantPerWeight(i), wantPerWeight(j)) })

	rest := make([]float64, len(claims)+1) // suffix sums of weights; subtraction would lose small ones
	for at, i := range slices.Backward(order) {
		rest[at] = rest[at+1] + claims[i].weight
	}

	shares := make([]float64, len(claims))
	for at, i := range order {
		shares[i] = min(claims[i].want, max(0, amount)*(claims[i].weight/rest[at]))
		amount -= shares[i]
	}

	return shares
}
