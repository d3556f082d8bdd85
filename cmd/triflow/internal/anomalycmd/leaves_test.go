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
		"actual,expected":                    "line 1: no rows follow the header",
		"actual,expected\n1,":                `line 2: column "expected" must be a finite number`,
	} {
		_, err := readLeaves(strings.NewReader(input))
		require.ErrorContains(t, err, want)
	}
}

func TestOrdinaryFormsGiveTheLeavesOfACleanFile(t *testing.T) {
	const header, rows = "zone,version,actual,expected\n", "north,1.0,10.5,10\nnorth,1.1,1,10\nsouth,1.0,20,20\n"

	want, err := readLeaves(strings.NewReader(header + rows))
	require.NoError(t, err)
	require.Len(t, want.Leaves, 3)

	for name, input := range map[string]string{
		"semicolons":     strings.ReplaceAll(header+rows, ",", ";"),
		"tabs":           strings.ReplaceAll(header+rows, ",", "\t"),
		"capitals":       "zone,version,Actual,EXPECTED\n" + rows,
		"title":          "Orders by zone,,,\n\n" + header + rows + ",,,\n",
		"total":          header + rows + "Total,,31.5,40\n",
		"total first":    header + "TOTAL,3.1,31.5,40\n" + rows,
		"subtotals":      header + rows + "north,Total,11.5,20\nsouth Total,,20,20\nGrand Total,,31.5,40\n",
		"total in Dutch": header + rows + "Totaal,,31.5,40\n",
		"pandas margins": header + rows + "All,All,31.5,40\n",
		"SQL rollup":     header + "NULL,NULL,31.5,40\n" + rows + "north,NULL,11.5,20\nsouth,NULL,20,20\n",
		"cube":           header + rows + "north,,11.5,20\nsouth,,20,20\n,1.0,30.5,30\n,1.1,1,10\n,,31.5,40\n",
		"pipes":          strings.ReplaceAll(header+rows, ",", "|"),
	} {
		got, err := readLeaves(strings.NewReader(input))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}

	_, err = readLeaves(strings.NewReader(header + rows + "Total,,7,7\n"))
	require.ErrorContains(t, err, "line 5: the row is labeled as a total, but is not the sum of other rows")

	_, err = readLeaves(strings.NewReader(header + rows + "Gesamt,Gesamt,31.5,40\n"))
	require.ErrorContains(t, err, "line 5: the last row is the sum of all others")
}

func TestRowWithAMissingAttributeIsKeptUnlessItIsATotal(t *testing.T) {
	const rows = "zone,version,actual,expected\nnorth,1.0,10,10\nnorth,1.1,1,10\nnorth,,5,5\nsouth,1.0,7,7\n"

	for text, wantLeaves := range map[string]int{
		rows:                           4,
		rows + "south,NULL,7,7\n":      5,
		rows + "south,,7,7\n,,23,32\n": 4,
	} {
		got, err := readLeaves(strings.NewReader(text))
		require.NoError(t, err)
		require.Len(t, got.Leaves, wantLeaves, text)
	}
}

func TestPivotTableGivesTheLeavesOfACleanFile(t *testing.T) {
	const header = "zone,host,version,actual,expected\n"

	want, err := readLeaves(strings.NewReader(header + "north,a,1,1,2\nnorth,a,2,3,4\nnorth,b,1,5,6\nsouth,a,1,7,8\nsouth,a,2,9,10\n"))
	require.NoError(t, err)

	for name, rows := range map[string]string{
		"plain":  "north,a,1,1,2\n,,2,3,4\n,b,1,5,6\nsouth,a,1,7,8\n,,2,9,10\n",
		"totals": "north,a,1,1,2\n,,2,3,4\n,a Total,,4,6\n,b,1,5,6\nnorth Total,,,9,12\nsouth,a,1,7,8\n,,2,9,10\nGrand Total,,,25,30\n",
	} {
		got, err := readLeaves(strings.NewReader(header + rows))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

func TestEmptyFirstLabelIsAMissingValueOrAnErrorOutsideAPivotTable(t *testing.T) {
	const header = "zone,host,actual,expected\n"

	for _, rows := range []string{"north,a,1,2\nnorth,b,3,4\n,c,5,9\n", "north,a,1,2\nsouth,a,3,4\n,a,5,9\n"} {
		got, err := readLeaves(strings.NewReader(header + rows))
		require.NoError(t, err)
		require.Empty(t, got.Leaves[2].Values[0])
	}

	_, err := readLeaves(strings.NewReader(header + "north,a,1,2\n,b,3,4\nsouth,c,5,9\n"))
	require.ErrorContains(t, err, "line 3: an empty label may repeat the label above")
}
