package contrast

import (
	"math/big"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// exactFisher returns twice the upper hypergeometric tail for a of n against b of m, in rational arithmetic.
func exactFisher(a, n, b, m int64) float64 {
	tail := new(big.Int)
	for x := a; x <= min(n, a+b); x++ {
		ways := new(big.Int).Binomial(n, x)
		tail.Add(tail, ways.Mul(ways, new(big.Int).Binomial(m, a+b-x)))
	}

	p, _ := new(big.Rat).SetFrac(tail, new(big.Int).Binomial(n+m, a+b)).Float64()
	return min(1, 2*p)
}

func TestValuesMatchExactReference(t *testing.T) {
	// In each set, the first hits traces have the value "yes" and the others up to total have "no".
	type counts struct{ hits, total int64 }

	attributes := []struct {
		name               string
		selected, baseline counts
	}{
		{name: "strong", selected: counts{hits: 38, total: 40}, baseline: counts{hits: 9, total: 160}},
		{name: "rarely present", selected: counts{hits: 27, total: 30}, baseline: counts{hits: 11, total: 50}},
		{name: "weak", selected: counts{hits: 25, total: 40}, baseline: counts{hits: 52, total: 160}},
		{name: "irrelevant", selected: counts{hits: 21, total: 40}, baseline: counts{hits: 80, total: 160}},
		{name: "only selected", selected: counts{hits: 20, total: 40}},
	}

	c := New()
	for set, size := range []int64{Selected: 40, Baseline: 160} {
		for n := range size {
			var values []Feature
			for _, a := range attributes {
				switch in := []counts{a.selected, a.baseline}[set]; {
				case n < in.hits:
					values = append(values, Feature{Kind: SpanAttribute, Name: a.name, Value: "yes"})
				case n < in.total:
					values = append(values, Feature{Kind: SpanAttribute, Name: a.name, Value: "no"})
				}
			}

			// A weight that is the same for a whole set must not add significance.
			c.AddValues(Set(set), []float64{Selected: 1, Baseline: 20}[set], values)
		}
	}

	// Benjamini and Yekutieli for the four testable attributes, whose p-values are in increasing order.
	const tested, harmonic = 4, 1 + 1.0/2 + 1.0/3 + 1.0/4

	var adjusted []float64
	for i, a := range attributes[:tested] {
		p := exactFisher(a.selected.hits, a.selected.total, a.baseline.hits, a.baseline.total)
		adjusted = append(adjusted, p*tested*harmonic/float64(i+1))
	}

	require.True(t, slices.IsSorted(adjusted))

	findings := c.Report(0.05).Findings
	require.Len(t, findings, 3)

	for i, f := range findings {
		a := attributes[i]
		require.Equal(t, []Feature{{Kind: SpanAttribute, Name: a.name, Value: "yes", HasValue: true}}, f.Features)
		require.InDelta(t, float64(a.baseline.hits)/float64(a.baseline.total), f.Baseline, 1e-12, a.name)
		require.InEpsilon(t, adjusted[i], f.Difference.P, 1e-9, a.name)
	}
}
