// Package csvtable reads the CSV files that people and spreadsheets write. A file may have any of the
// separators comma, semicolon, tab and pipe, any line ends, text above its header, and empty rows and columns.
// It is UTF-8, or UTF-16 with a byte order mark.
package csvtable

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/triflow/triflow/internal/textfile"
)

// headRows is the number of rows, other than empty ones, in which the separator and the header are sought.
const headRows = 100

// Row is a row that is not empty.
type Row struct {
	// Line counts from 1.
	Line int
	// Cells have no surrounding spaces.
	Cells []string
}

// Errorf returns an error that names the line of r.
func (r Row) Errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: %s", r.Line, fmt.Sprintf(format, args...))
}

// Index returns the first column that has one of some names in any letter case, or -1.
func (r Row) Index(names ...string) int {
	for i, cell := range r.Cells {
		for _, name := range names {
			if strings.EqualFold(cell, name) {
				return i
			}
		}
	}
	return -1
}

// width returns the number of cells up to the last one that is not empty.
func (r Row) width() int {
	n := len(r.Cells)
	for n > 0 && r.Cells[n-1] == "" {
		n--
	}
	return n
}

// Table is a file in memory. It does not change, and is safe for concurrent use.
type Table struct {
	// Header has the names of the columns. Only the last one is certain not to be empty.
	Header Row

	text      []byte
	separator rune
}

// Read reads a whole file. The header is the first row for which isHeader, given that row and some of the
// following ones, returns true. Without one, it is the first row that has the usual number of cells.
func Read(in io.Reader, isHeader func(row Row, following []Row) bool) (*Table, error) {
	text, err := io.ReadAll(norm.NFC.Reader(textfile.NewReader(in)))
	if err != nil {
		return nil, err
	}

	// Package csv does not end a line at a carriage return alone.
	if bytes.ContainsRune(text, '\r') {
		text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	}

	if err := textfile.Validate(text); err != nil {
		return nil, err
	}

	t := &Table{text: text, separator: findSeparator(text)}

	head, err := readHead(text, t.separator)
	if len(head) == 0 && err != nil {
		return nil, err
	}
	if len(head) == 0 {
		return nil, errors.New("line 1: missing header")
	}

	t.Header = findHeader(head, isHeader)
	t.Header.Cells = t.Header.Cells[:t.Header.width()]
	return t, nil
}

// findSeparator returns the separator that gives the most rows the same number of cells. A comma is the last
// choice, because it also occurs in numbers and titles.
func findSeparator(text []byte) rune {
	best, mostRows := ',', 0

	for _, separator := range "\t;|," {
		head, _ := readHead(text, separator) // the wrong separator can cause an error
		if _, rows := usualLength(head); rows > mostRows {
			best, mostRows = separator, rows
		}
	}
	return best
}

// usualLength returns the most frequent number of cells above 1, and the number of rows that have it.
func usualLength(rows []Row) (length, count int) {
	counts := map[int]int{}

	for _, row := range rows {
		n := len(row.Cells)
		counts[n]++

		if n > 1 && counts[n] > count {
			length, count = n, counts[n]
		}
	}
	return length, count
}

func findHeader(head []Row, isHeader func(Row, []Row) bool) Row {
	for i, row := range head {
		if isHeader(row, head[i+1:]) {
			return row
		}
	}

	length, _ := usualLength(head)
	first := slices.IndexFunc(head, func(row Row) bool { return len(row.Cells) == length })

	return head[max(first, 0)]
}

// readHead returns the first rows, up to any error.
func readHead(text []byte, separator rune) (head []Row, err error) {
	for row, err := range readRows(text, separator) {
		if err != nil || len(head) == headRows {
			return head, err
		}

		head = append(head, row)
	}
	return head, nil
}

// readRows yields the rows that are not empty. It ends after an error.
func readRows(text []byte, separator rune) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		r := csv.NewReader(bytes.NewReader(text))
		r.Comma = separator
		r.FieldsPerRecord = -1
		r.TrimLeadingSpace = separator != '\t' // it would also trim the separator

		for {
			cells, err := r.Read()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(Row{}, err)
				return
			}

			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}

			line, _ := r.FieldPos(0)

			row := Row{Line: line, Cells: cells}
			if row.width() > 0 && !yield(row, nil) {
				return
			}
		}
	}
}

// Rows yields the rows below the header, each with one cell per column. It ends after an error, which names
// the line. Each call begins with the first row.
func (t *Table) Rows() iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		columns := len(t.Header.Cells)

		for row, err := range readRows(t.text, t.separator) {
			switch {
			case err != nil:
				yield(Row{}, err)
				return
			case row.Line <= t.Header.Line, strings.HasPrefix(row.Cells[0], "```"): // the end of a Markdown block
				continue
			case len(row.Cells) < columns, row.width() > columns:
				yield(Row{}, row.Errorf("expected %d columns, got %d", columns, len(row.Cells)))
				return
			}

			row.Cells = row.Cells[:columns]
			if !yield(row, nil) {
				return
			}
		}
	}
}

// IsTotalLabel reports whether a cell marks a row as the sum of other rows.
func IsTotalLabel(cell string) bool {
	labels := []string{"total", "totals", "grand total", "subtotal"}

	return slices.Contains(labels, strings.ToLower(strings.TrimSuffix(cell, ":")))
}
