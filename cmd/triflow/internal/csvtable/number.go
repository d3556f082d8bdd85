package csvtable

import (
	"cmp"
	"math"
	"regexp"
	"strconv"
	"strings"
)

var (
	// withDecimalPoint and withDecimalComma match numbers whose thousands may be separated, once their spaces are removed.
	withDecimalPoint = regexp.MustCompile(`^[-+]?(\d*|[1-9]\d{0,2}(,\d{3})+)(\.\d+)?([eE][-+]?\d+)?$`)
	withDecimalComma = regexp.MustCompile(`^[-+]?(\d*|[1-9]\d{0,2}(\.\d{3})+)(,\d+)?([eE][-+]?\d+)?$`)
	// withSpaces matches a number whose thousands are separated by spaces.
	withSpaces = regexp.MustCompile(`^[-+]?\d{1,3}(\p{Zs}\d{3})+([.,]\d+)?$`)
	// withUnit matches a number that a currency precedes or a unit follows, as in "$12" and "1219.3 ms".
	withUnit = regexp.MustCompile(`^[-+]?(?:(\p{Sc})\p{Zs}?[-+]?\d[\d.,]*|\d[\d.,]*\p{Zs}?([\pL\p{Sc}%°/]+))$`)
)

// Numbers parses the numbers of a table, which all have the same decimal separator. It is safe for concurrent use.
type Numbers struct {
	header Row
	// decimal is the decimal separator, or 0 if no number shows it.
	decimal rune
	// mayUseComma is true if the separator of the cells is usual where the decimal separator is a comma.
	mayUseComma bool
}

// Numbers returns the parser for some columns. The first number that only one decimal separator can
// explain, such as 12,5 or 1,234.5, determines that separator.
func (t *Table) Numbers(columns []int) Numbers {
	for row, err := range t.Rows() {
		if err != nil {
			break // the caller gets it from Rows
		}

		for _, column := range columns {
			if decimal := decimalSeparator(row.Cells[column]); decimal != 0 {
				return Numbers{header: t.Header, decimal: decimal}
			}
		}
	}
	return Numbers{header: t.Header, mayUseComma: t.separator == ';'}
}

// decimalSeparator returns the only separator with which text is a number, or 0.
func decimalSeparator(text string) rune {
	if !strings.ContainsAny(text, ".,") {
		return 0
	}

	text = removeSpaces(text)

	switch allowsPoint, allowsComma := withDecimalPoint.MatchString(text), withDecimalComma.MatchString(text); {
	case allowsPoint == allowsComma:
		return 0
	case allowsPoint:
		return '.'
	}
	return ','
}

func removeSpaces(text string) string {
	if withSpaces.MatchString(text) {
		return strings.Join(strings.Fields(text), "")
	}
	return text
}

// IsNumber reports whether a cell is a number with either decimal separator.
func IsNumber(cell string) bool {
	_, withPoint := Numbers{decimal: '.'}.parse(cell)
	_, withComma := Numbers{decimal: ','}.parse(cell)

	return withPoint || withComma
}

// Parse returns the number in a cell, or NaN if the value is missing or not finite. The error names the line.
func (n Numbers) Parse(row Row, column int) (float64, error) {
	cell, name := row.Cells[column], n.header.Cells[column]
	if isMissing(cell) {
		return math.NaN(), nil
	}

	v, ok := n.parse(cell)

	switch {
	case ok && n.mayUseComma && strings.Contains(cell, ".") && withDecimalComma.MatchString(cell):
		return 0, row.Errorf("column %q: the point in %.40q may separate thousands or decimals; omit it, or separate the columns with commas", name, cell)
	case ok && math.IsInf(v, 0):
		return math.NaN(), nil
	case ok:
		return v, nil
	case !IsNumber(cell):
		return 0, cmp.Or(CheckUnit(n.header, row, column), row.Errorf("column %q must be a number, got %.40q", name, cell))
	case n.decimal == 0:
		return 0, row.Errorf("column %q: the comma in %.40q may separate thousands or decimals; use a decimal point and no other separator", name, cell)
	}
	return 0, row.Errorf("column %q must have the decimal separator %q like earlier numbers, got %.40q", name, n.decimal, cell)
}

// CheckUnit returns an error that names the line and the unit if a cell is a number with a unit. Such
// numbers are not read, because the unit can change between rows, as from ms to s.
func CheckUnit(header, row Row, column int) error {
	match := withUnit.FindStringSubmatch(row.Cells[column])
	if match == nil {
		return nil
	}

	return row.Errorf("column %q has the unit %.10q in %.40q; export plain numbers (in Grafana, turn off \"Formatted data\")",
		header.Cells[column], match[1]+match[2], row.Cells[column])
}

// isMissing recognizes how databases, spreadsheets, R and Python write a missing value.
func isMissing(cell string) bool {
	switch strings.ToLower(cell) {
	case "", "null", `\n`, "na", "n/a", "#n/a", "none":
		return true
	}
	return false
}

func (n Numbers) parse(text string) (float64, bool) {
	if v, err := strconv.ParseFloat(text, 64); err == nil && (n.decimal != ',' || !strings.Contains(text, ".")) {
		return v, true
	}

	text = removeSpaces(text)

	switch {
	case n.decimal == ',' && withDecimalComma.MatchString(text):
		text = strings.Replace(strings.ReplaceAll(text, ".", ""), ",", ".", 1)
	case n.decimal == ',':
		return 0, false
	case n.decimal == '.' && withDecimalPoint.MatchString(text):
		text = strings.ReplaceAll(text, ",", "")
	}

	v, err := strconv.ParseFloat(text, 64)
	return v, err == nil
}
