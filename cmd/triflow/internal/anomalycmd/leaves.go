package anomalycmd

import (
	"errors"
	"io"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/localize"
)

// readLeaves reads the columns actual and expected and, for a ratio, actual_denominator and
// expected_denominator. All other columns are attributes.
func readLeaves(in io.Reader) (t localize.Table, err error) {
	r, err := newCSVReader(in)
	if err != nil {
		return t, err
	}

	measures := []string{"actual", "expected", "actual_denominator", "expected_denominator"}
	if t.Ratio = slices.Contains(r.Header, measures[2]) || slices.Contains(r.Header, measures[3]); !t.Ratio {
		measures = measures[:2]
	}

	for _, name := range measures {
		if !slices.Contains(r.Header, name) {
			return t, r.Errorf("missing column %q", name)
		}
	}

	for i, name := range r.Header {
		if slices.Index(r.Header, name) != i {
			return t, r.Errorf("duplicate column %q", name)
		}
		if !slices.Contains(measures, name) {
			t.Attributes = append(t.Attributes, name)
		}
	}

	for len(t.Leaves) <= localize.MaxLeaves {
		leaf, err := r.nextLeaf(measures)
		if errors.Is(err, io.EOF) {
			return t, nil
		} else if err != nil {
			return t, err
		}

		t.Leaves = append(t.Leaves, leaf)
	}
	return t, r.Errorf("at most %d rows are supported", localize.MaxLeaves)
}

func (r *csvReader) nextLeaf(measures []string) (l localize.Leaf, err error) {
	if err := r.Next(); err != nil {
		return l, err
	}

	fields := []*float64{&l.Actual, &l.Expected, &l.ActualDenominator, &l.ExpectedDenominator}
	for column, name := range r.Header {
		if i := slices.Index(measures, name); i < 0 {
			l.Values = append(l.Values, r.Text(column))
		} else if *fields[i], err = r.Number(column); err != nil || math.IsNaN(*fields[i]) {
			return l, r.Errorf("column %q must be a finite number, got %.40q", name, r.Text(column))
		}
	}
	return l, nil
}
