package anomalycmd

import (
	"fmt"
	"slices"
)

// withRepeatedLabels fills in the labels that a pivot table omits because the row above has them.
// It returns other tables unchanged, and an error if the empty cells may also be missing values.
func withRepeatedLabels(rows []leafRow) ([]leafRow, error) {
	filled, firstLine := fillLabels(rows)

	switch {
	case firstLine == 0, hasDuplicates(filled):
		return rows, nil
	case hasDuplicates(rows):
		return filled, nil
	}

	return nil, fmt.Errorf("line %d: an empty label may repeat the label above, as in a pivot table, or be a missing value; "+
		"fill in all labels, and write (none) for a missing value", firstLine)
}

// fillLabels copies the leading empty labels of each row from the row above, and returns the line
// of the first such row. That line is 0 if there is none, or if the table also writes a repeated label.
func fillLabels(rows []leafRow) (filled []leafRow, firstLine int) {
	var above []string

	for _, row := range rows {
		omitted := slices.IndexFunc(row.Values, func(value string) bool { return value != "" })
		_, isTotal := totalGroup(row.Values)

		switch {
		case omitted < 0, omitted == 0 && isTotal:
			filled = append(filled, row)
			continue
		case above == nil && omitted > 0, above != nil && above[omitted] == row.Values[omitted]:
			return nil, 0
		case omitted > 0:
			row.Values = slices.Concat(above[:omitted], row.Values[omitted:])
		}

		if omitted > 0 && firstLine == 0 {
			firstLine = row.line
		}

		filled = append(filled, row)
		above = row.Values
	}

	if hasRecurringFirstLabel(rows) {
		return nil, 0
	}

	return filled, firstLine
}

// hasRecurringFirstLabel reports whether a label of the first attribute is written twice, which a pivot table never does.
func hasRecurringFirstLabel(rows []leafRow) bool {
	seen := map[string]bool{}

	for _, row := range rows {
		if _, isTotal := totalGroup(row.Values); isTotal || len(row.Values) == 0 || row.Values[0] == "" {
			continue
		}
		if seen[row.Values[0]] {
			return true
		}

		seen[row.Values[0]] = true
	}

	return false
}

// hasDuplicates reports whether two rows other than totals have the same labels.
func hasDuplicates(rows []leafRow) bool {
	seen := map[string]bool{}

	for _, row := range rows {
		if _, isTotal := totalGroup(row.Values); isTotal {
			continue
		}

		key := groupKey(row.Values)
		if seen[key] {
			return true
		}

		seen[key] = true
	}

	return false
}
