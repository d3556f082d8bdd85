package anomalycmd

import (
	"cmp"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/csvtable"
)

// The days from 2000 to 2099, as spreadsheets number them.
const (
	firstSerialDay = 36526
	lastSerialDay  = 73050
)

// seriesFile is a CSV file with a column of times, and columns of values with any names.
type seriesFile struct {
	// Columns has the names of the value columns, and Ignored has the columns that contain no number.
	Columns, Ignored []string

	table         *csvtable.Table
	numbers       csvtable.Numbers
	times         csvtable.Times
	timeColumn    int
	valueColumns  []int
	isNewestFirst bool
}

// readSeries checks the header and all timestamps.
func readSeries(in io.Reader) (*seriesFile, error) {
	table, err := csvtable.Read(in, isSeriesHeader)
	if err != nil {
		return nil, err
	}

	f := &seriesFile{table: table}

	for first, err := range table.Rows() {
		if err == nil {
			f.timeColumn = findTimeColumn(table.Header, first)
		}
		break
	}

	if hasTime(table.Header, f.timeColumn) || len(table.Header.Cells) < 2 {
		return nil, table.Header.Errorf("expected the header timestamp,value[,value...]")
	}

	f.times = table.Times(f.timeColumn)

	if err := f.checkTimes(); err != nil {
		return nil, err
	}
	if err := f.findValueColumns(); err != nil {
		return nil, err
	}

	f.numbers = table.Numbers(f.valueColumns)
	return f, nil
}

func hasTime(row csvtable.Row, column int) bool {
	return column < len(row.Cells) && csvtable.IsTime(row.Cells[column])
}

// isSeriesHeader reports whether a row of names precedes rows with times. A row with a number is data, even
// if its time is invalid.
func isSeriesHeader(row csvtable.Row, following []csvtable.Row) bool {
	if len(row.Cells) < 2 || len(following) == 0 {
		return false
	}

	column := findTimeColumn(row, following[0])
	isNamed := row.Index("timestamp", "time") == column

	if !isNamed && slices.ContainsFunc(row.Cells, csvtable.IsNumber) {
		return false
	}

	for _, next := range following[:min(len(following), 2)] {
		if !hasTime(next, column) {
			return false
		}
	}
	return !hasTime(row, column)
}

// findTimeColumn returns the first column that has a date or the name timestamp, or else the first column.
func findTimeColumn(header, first csvtable.Row) int {
	for i, cell := range first.Cells[:min(len(first.Cells), len(header.Cells))] {
		isDate := hasTime(first, i) && !csvtable.IsNumber(cell)
		if isDate || i == header.Index("timestamp") {
			return i
		}
	}
	return 0
}

// dataRows yields the rows other than totals, in the order of the file.
func (f *seriesFile) dataRows() iter.Seq2[csvtable.Row, error] {
	return func(yield func(csvtable.Row, error) bool) {
		for row, err := range f.table.Rows() {
			isTotal := err == nil && slices.ContainsFunc(row.Cells, csvtable.IsTotalLabel) && !hasTime(row, f.timeColumn)
			if !isTotal && !yield(row, err) {
				return
			}
		}
	}
}

// checkTimes finds the order of the rows. A few may be out of order, as when a clock is set back.
func (f *seriesFile) checkTimes() error {
	var (
		previous                       time.Time
		firstRepeat                    csvtable.Row
		rows, later, earlier, repeated int
	)

	areSerialDays := true

	for row, err := range f.dataRows() {
		if err != nil {
			return err
		}

		t, err := f.times.Parse(row)
		if err != nil {
			return err
		}

		switch {
		case rows == 0:
		case t.After(previous):
			later++
		case t.Before(previous):
			earlier++
		default:
			repeated++
			firstRepeat.Line = cmp.Or(firstRepeat.Line, row.Line)
		}

		rows++
		previous = t
		areSerialDays = areSerialDays && t.Unix() >= firstSerialDay && t.Unix() <= lastSerialDay
	}

	f.isNewestFirst = earlier > later

	switch header := f.table.Header; {
	case rows == 0:
		return header.Errorf("no rows follow the header")
	case areSerialDays:
		return header.Errorf("the timestamps may be Unix seconds or the serial days of a spreadsheet; format them as YYYY-MM-DD hh:mm:ss")
	case 2*repeated >= rows:
		return firstRepeat.Errorf("%d of %d rows repeat a timestamp; give each series its own column", repeated, rows)
	case 4*min(earlier, later) > rows:
		return header.Errorf("the rows are not in the order of time; sort them by column %q", header.Cells[f.timeColumn])
	}
	return nil
}

// findValueColumns selects the named columns that have a number. Any other column would change the method.
func (f *seriesFile) findValueColumns() error {
	header := f.table.Header
	hasNumber := make([]bool, len(header.Cells))
	hasNumber[f.timeColumn] = true

	for row, err := range f.dataRows() {
		if err != nil || !slices.Contains(hasNumber, false) {
			break
		}

		for i, cell := range row.Cells {
			hasNumber[i] = hasNumber[i] || csvtable.IsNumber(cell)
		}
	}

	for i, name := range header.Cells {
		switch {
		case i == f.timeColumn, name == "": // pandas writes its row numbers without a name
		case hasNumber[i]:
			f.valueColumns = append(f.valueColumns, i)
			f.Columns = append(f.Columns, name)
		default:
			f.Ignored = append(f.Ignored, name)
		}
	}

	if len(f.Columns) == 0 {
		return cmp.Or(f.findUnit(), header.Errorf("none of the columns %q has a number", f.Ignored))
	}
	return nil
}

// findUnit returns an error for the first value that has a unit, or nil.
func (f *seriesFile) findUnit() error {
	for row, err := range f.dataRows() {
		if err != nil {
			return err
		}

		for column := range row.Cells {
			if err := csvtable.CheckUnit(f.table.Header, row, column); err != nil && column != f.timeColumn {
				return err
			}
		}
	}

	return nil
}

// Points yields the rows, oldest first, with only the fields Line, Timestamp, Time and Values. Values is
// valid until the next row.
func (f *seriesFile) Points() iter.Seq2[scoredRow, error] {
	return func(yield func(scoredRow, error) bool) {
		values := make([]float64, len(f.valueColumns))

		for row := range f.oldestFirst() {
			point := scoredRow{Line: row.Line, Timestamp: row.Cells[f.timeColumn], Values: values}
			point.Time, _ = f.times.Parse(row) // readSeries has checked it

			for i, column := range f.valueColumns {
				v, err := f.numbers.Parse(row, column)
				if err != nil {
					yield(scoredRow{}, err)
					return
				}

				values[i] = v
			}

			if !yield(point, nil) {
				return
			}
		}
	}
}

func (f *seriesFile) oldestFirst() iter.Seq[csvtable.Row] {
	inFileOrder := func(yield func(csvtable.Row) bool) {
		for row, err := range f.dataRows() {
			if err != nil || !yield(row) { // readSeries has reported any error
				return
			}
		}
	}
	if !f.isNewestFirst {
		return inFileOrder
	}

	rows := slices.Collect(inFileOrder)
	slices.Reverse(rows)
	return slices.Values(rows)
}
