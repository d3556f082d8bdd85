package incidentcmd

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxSignalWidth is the width beyond which the detail of a row moves to the next line.
	maxSignalWidth = 40
	// maxQuoteWidth limits a quotation, unless all of it is asked for.
	maxQuoteWidth = 100

	arrow = " -> "
)

// factTable holds facts as rows: a label, the entity, the signal, the values before and now, and the onset. Its cells are
// safe for a terminal.
type factTable struct {
	rows []factRow
}

type factRow struct {
	label, entity, signal, before, now, since string
	// note replaces the cells after the label. It does not affect the widths of the columns.
	note string
	// continuation has the lines below the signal.
	continuation []string
}

// add adds a fact. Its quotation is cut to quoteWidth.
func (t *factTable) add(label string, f *diagnosisv1.Fact, quoteWidth int) {
	r := incidentreport.RowOf(f)
	row := factRow{
		label: cli.SingleLine(label), entity: cli.SingleLine(r.GetEntity()), signal: cli.SingleLine(cli.Join(", ", r.GetSignal(), r.GetDetail())),
		before: cli.SingleLine(r.GetBefore()), now: cli.SingleLine(r.GetNow()),
	}

	if f.GetOnsetTime() != nil {
		row.since = f.GetOnsetTime().AsTime().Format(time.TimeOnly)
	}

	if isSentence := row.before+row.now == "" && width(r.GetSignal()) > maxSignalWidth; isSentence {
		row.note = cli.Join("  ", row.entity, row.signal, row.since)
	} else if width(row.signal) > maxSignalWidth && r.GetDetail() != "" {
		row.signal = cli.SingleLine(r.GetSignal())
		row.continuation = append(row.continuation, cli.SingleLine(r.GetDetail()))
	}

	if r.GetQuote() != "" {
		row.continuation = append(row.continuation, `"`+cut(cli.SingleLine(r.GetQuote()), quoteWidth)+`"`)
	}

	t.rows = append(t.rows, row)
}

// addNote adds a sentence.
func (t *factTable) addNote(label, text string) {
	t.rows = append(t.rows, factRow{label: cli.SingleLine(label), note: cli.SingleLine(text)})
}

// format aligns the columns. The labels take at least labelWidth.
func (t *factTable) format(labelWidth int) string {
	heading := factRow{before: "BEFORE", now: "NOW", since: "SINCE"}
	entityWidth, signalWidth, beforeWidth, nowWidth := 0, 0, width(heading.before), width(heading.now)

	for _, r := range t.rows {
		labelWidth = max(labelWidth, width(r.label))

		if r.note == "" {
			entityWidth = max(entityWidth, width(r.entity))
			signalWidth = max(signalWidth, width(r.signal))
			beforeWidth = max(beforeWidth, width(r.before))
			nowWidth = max(nowWidth, width(r.now))
		}
	}

	var b strings.Builder

	writeLine := func(label, text string) {
		fmt.Fprintln(&b, strings.TrimRight(fmt.Sprintf("%-*s  %s", labelWidth, label, text), " "))
	}
	cells := func(r factRow, separator string) string {
		return fmt.Sprintf("%-*s  %-*s  %*s%*s%-*s  %s", entityWidth, r.entity, signalWidth, r.signal, beforeWidth, r.before,
			len(arrow), separator, nowWidth, r.now, r.since)
	}

	if signalWidth > 0 {
		writeLine("", cells(heading, ""))
	}

	for _, r := range t.rows {
		switch {
		case r.note != "":
			writeLine(r.label, r.note)
		case r.before != "" && r.now != "":
			writeLine(r.label, cells(r, arrow))
		default:
			writeLine(r.label, cells(r, ""))
		}

		for _, line := range r.continuation {
			writeLine("", strings.Repeat(" ", entityWidth+2)+line)
		}
	}

	return b.String()
}

func width(text string) int { return utf8.RuneCountInString(text) }

// cut shortens a text at its end.
func cut(text string, maxWidth int) string {
	const ellipsis = "..."

	if width(text) <= maxWidth {
		return text
	}

	return string([]rune(text)[:maxWidth-len(ellipsis)]) + ellipsis
}
