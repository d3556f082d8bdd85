package cli

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
)

// Table holds rows of cells, which may contain untrusted text.
type Table [][]string

// Row adds a row.
func (t *Table) Row(cells ...string) { *t = append(*t, cells) }

// Field adds a row for each value that is not empty, with the label in the first row.
func (t *Table) Field(label string, values ...string) {
	for _, v := range values {
		if v != "" {
			t.Row(label, v)
			label = ""
		}
	}
}

// Format aligns the columns, after applying SingleLine to each cell.
func (t *Table) Format(indent string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)

	for _, row := range *t {
		cells := make([]string, len(row))
		for n, cell := range row {
			cells[n] = SingleLine(cell)
		}
		fmt.Fprintln(w, indent+strings.Join(cells, "\t"))
	}

	_ = w.Flush() // writes to a strings.Builder cannot fail
	return b.String()
}

// Section returns an indented table with a title, or "" if the table is empty.
func Section(title string, t Table) string {
	if len(t) == 0 {
		return ""
	}
	return SingleLine(title) + "\n" + t.Format("  ")
}

// Join joins the parts that are not empty.
func Join(separator string, parts ...string) string {
	var nonEmpty []string
	for _, part := range parts {
		if part != "" {
			nonEmpty = append(nonEmpty, part)
		}
	}
	return strings.Join(nonEmpty, separator)
}

// SingleLine replaces line breaks and tabs with a space, and escapes other control characters.
func SingleLine(s string) string {
	return escape(strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' || r == '\t' }), " "))
}

// escape replaces the characters that could rewrite or reorder terminal output with Go escapes.
func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
