package localize

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// cube returns the leaves 000 to 444 with 3 % noise, and triples those that match a pattern.
func cube(pattern string, unit float64) Table {
	t, random, affected := Table{Attributes: []string{"a", "b", "c"}}, rand.New(rand.NewPCG(1, 2)), regexp.MustCompile(pattern)
	for i := range 125 {
		name, size := fmt.Sprintf("%d%d%d", i/25, i/5%5, i%5), unit*(1+9*random.Float64())
		l := Leaf{Values: strings.Split(name, ""), Actual: size * (1 + 0.03*random.NormFloat64()), Expected: size, ActualDenominator: 9 * size, ExpectedDenominator: 9 * size}
		if affected.MatchString(name) {
			l.Actual *= 3
		}

		t.Leaves = append(t.Leaves, l)
	}
	return t
}

func TestFindsInjectedCauses(t *testing.T) {
	for _, test := range []struct {
		pattern string
		outcome Outcome
		causes  []map[string]string
	}{
		{"none", Inconclusive, nil},
		{"...", Uniform, nil},
		{"1..", Localized, []map[string]string{{"a": "1"}}},
		{"12.|13.", Localized, []map[string]string{{"a": "1", "b": "2"}, {"a": "1", "b": "3"}}},
		{"..0|234", Localized, []map[string]string{{"c": "0"}, {"a": "2", "b": "3", "c": "4"}}},
	} {
		for i, unit := range []float64{1e-9, 1, 1e9} {
			table := cube(test.pattern, unit)
			table.Ratio = i == 1
			r, err := Find(table)
			require.NoError(t, err)
			require.Equal(t, test.outcome, r.Outcome, test.pattern)
			var causes []map[string]string
			for _, c := range r.Causes {
				causes = append(causes, c.Attributes)
				require.InDelta(t, 3, c.Actual/c.Expected, 0.3)
				require.Greater(t, c.Confidence, 0.9)
			}
			require.ElementsMatch(t, test.causes, causes)
		}
	}
}

func TestEquivalentAttributesTie(t *testing.T) {
	r, err := Find(Table{Attributes: []string{"host", "version"}, Ratio: true, Leaves: []Leaf{
		{Values: []string{"a", "1"}, ActualDenominator: 100, ExpectedDenominator: 200},
		{Values: []string{"b", "2"}, Actual: 30, ActualDenominator: 100},
	}})
	require.NoError(t, err)
	require.Len(t, r.Causes, 1)
	c := r.Causes[0]
	require.ElementsMatch(t, []map[string]string{{"host": "b"}, {"version": "2"}}, append(c.Ties, c.Attributes))
	require.InDelta(t, 0.5, c.Confidence, 0.01)
}

func TestSmallChangeRequiresKnownVariance(t *testing.T) {
	for variance, want := range map[float64]Outcome{0: Inconclusive, 1: Localized, 400: Inconclusive} {
		table := Table{Attributes: []string{"pod"}}
		for i, actual := range []float64{1001, 999, 1030} {
			table.Leaves = append(table.Leaves, Leaf{Values: []string{fmt.Sprint(i)}, Actual: actual, Expected: 1000, Variance: variance})
		}

		r, err := Find(table)
		require.NoError(t, err)
		require.Equal(t, want, r.Outcome, variance)
	}
}

func TestEmptyAndInvalidTables(t *testing.T) {
	r, err := Find(Table{})
	require.NoError(t, err)
	require.Zero(t, r)

	for _, l := range []Leaf{{Actual: math.NaN()}, {ActualDenominator: -1}, {Values: []string{"a"}}} {
		_, err := Find(Table{Leaves: []Leaf{l}})
		require.Error(t, err)
	}
}

func TestOppositeChangesAreSeparateCauses(t *testing.T) {
	table := Table{Attributes: []string{"zone", "version"}}
	for i, actual := range []float64{100, 0, 100, 200} {
		table.Leaves = append(table.Leaves, Leaf{Values: []string{fmt.Sprint(i / 2), fmt.Sprint(i % 2)}, Actual: actual, Expected: 100})
	}

	r, err := Find(table)
	require.NoError(t, err)
	require.Len(t, r.Causes, 2)

	for _, c := range r.Causes {
		require.Equal(t, "1", c.Attributes["version"])
		require.Empty(t, c.Ties)
	}
}
