package anomalycmd

import (
	"io"
	"math"
	"slices"

	"github.com/triflow/triflow/cmd/triflow/internal/csvtable"
	"github.com/triflow/triflow/pkg/anomaly/localize"
)

// leafColumns has the positions of the columns of a file.
type leafColumns struct {
	// measures has actual and expected and, for a ratio, their denominators.
	measures, attributes []int
}

// readLeaves reads the columns actual and expected and, for a ratio, actual_denominator and
// expected_denominator. All other named columns are attributes. It omits rows of totals.
func readLeaves(in io.Reader) (t localize.Table, err error) {
	table, err := csvtable.Read(in, func(row csvtable.Row, _ []csvtable.Row) bool {
		return row.Index("actual") >= 0 && row.Index("expected") >= 0
	})
	if err != nil {
		return t, err
	}

	columns, err := findLeafColumns(table.Header)
	if err != nil {
		return t, err
	}

	t.Ratio = len(columns.measures) > 2
	for _, column := range columns.attributes {
		t.Attributes = append(t.Attributes, table.Header.Cells[column])
	}

	var rows []leafRow

	numbers := table.Numbers(columns.measures)

	for row, err := range table.Rows() {
		if err != nil {
			return t, err
		}
		if len(rows) == localize.MaxLeaves {
			return t, row.Errorf("at most %d rows are supported", localize.MaxLeaves)
		}

		leaf, err := columns.parse(table.Header, row, numbers)
		if err != nil {
			return t, err
		}

		rows = append(rows, leafRow{Leaf: leaf, line: row.Line})
	}

	if len(rows) == 0 {
		return t, table.Header.Errorf("no rows follow the header")
	}

	if rows, err = withRepeatedLabels(rows); err != nil {
		return t, err
	}

	t.Leaves, err = withoutTotals(rows)
	return t, err
}

func findLeafColumns(header csvtable.Row) (c leafColumns, err error) {
	measures := []string{"actual", "expected", "actual_denominator", "expected_denominator"}
	if header.Index(measures[2:]...) < 0 {
		measures = measures[:2]
	}

	for _, name := range measures {
		if header.Index(name) < 0 {
			return c, header.Errorf("missing column %q", name)
		}

		c.measures = append(c.measures, header.Index(name))
	}

	for i, name := range header.Cells {
		switch {
		case name == "": // pandas writes its row numbers without a name
		case header.Index(name) != i:
			return c, header.Errorf("duplicate column %q", name)
		case !slices.Contains(c.measures, i):
			c.attributes = append(c.attributes, i)
		}
	}
	return c, nil
}

func (c leafColumns) parse(header, row csvtable.Row, numbers csvtable.Numbers) (l localize.Leaf, err error) {
	for _, column := range c.attributes {
		l.Values = append(l.Values, row.Cells[column])
	}

	fields := []*float64{&l.Actual, &l.Expected, &l.ActualDenominator, &l.ExpectedDenominator}

	for i, column := range c.measures {
		v, err := numbers.Parse(row, column)
		if err != nil {
			return l, err
		}
		if math.IsNaN(v) {
			return l, row.Errorf("column %q must be a finite number, got %.40q", header.Cells[column], row.Cells[column])
		}

		*fields[i] = v
	}
	return l, nil
}
