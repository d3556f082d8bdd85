package anomalycmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/anomaly/localize"
)

func TestReadLeavesMatchesColumnsByName(t *testing.T) {
	got, err := readLeaves(strings.NewReader("expected,zone,actual,expected_denominator,actual_denominator\n1,a,2,3,4"))
	require.NoError(t, err)

	leaf := localize.Leaf{Values: []string{"a"}, Expected: 1, Actual: 2, ExpectedDenominator: 3, ActualDenominator: 4}
	require.Equal(t, localize.Table{Attributes: []string{"zone"}, Ratio: true, Leaves: []localize.Leaf{leaf}}, got)

	for input, want := range map[string]string{
		"actual,expected,actual_denominator": `line 1: missing column "expected_denominator"`,
		"actual,expected\n1,":                `line 2: column "expected" must be a finite number`,
	} {
		_, err := readLeaves(strings.NewReader(input))
		require.ErrorContains(t, err, want)
	}
}
