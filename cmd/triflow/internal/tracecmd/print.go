package tracecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/recording"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxIndent limits the indentation of the span tree, in levels.
const maxIndent = 40

// tracePrinter prints tables of limited length and records the first write error.
type tracePrinter struct {
	out   io.Writer
	lines int
	width int // in characters
	err   error
}

// terminalWidth returns the width of out, or 120 if it is not a usable terminal.
func terminalWidth(out io.Writer) int {
	if f, ok := out.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width >= 40 {
			return width
		}
	}
	return 120
}

func (p *tracePrinter) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.out, format+"\n", args...)
	}
}

// table prints a title and n rows, truncated to p.lines.
func (p *tracePrinter) table(title, head string, n int, row func(i int) string) {
	if n == 0 {
		return
	}
	p.line("\n%s", title)
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	if head != "" {
		fmt.Fprintln(w, "  "+head)
	}

	for i := range min(n, p.lines) {
		cells := strings.Split(row(i), "\t")
		for j, cell := range cells {
			cells[j] = cli.SingleLine(cell)
		}

		fmt.Fprintln(w, "  "+strings.Join(cells, "\t"))
	}

	err := w.Flush()
	if p.err == nil {
		p.err = err
	}

	if n > p.lines {
		p.line("  %d more; use --lines to show them", n-p.lines)
	}
}

// trace prints the full analysis of one trace.
func (p *tracePrinter) trace(t *recording.Trace) {
	first := t.Tree.Order[0]
	if len(t.Tree.Roots) > 0 {
		first = t.Tree.Roots[0]
	}

	started := "at an unknown time"
	if t.Tree.Start != 0 {
		started = time.Unix(0, int64(t.Tree.Start)).UTC().Format(time.RFC3339Nano)
	}
	p.line("trace %s: %s, %s, spans: %d, started %s", t.ID, cli.SingleLine(t.Frame(first).String()),
		formatNanos(t.Tree.End-t.Tree.Start), len(t.Spans), started)
	p.clocks(t)
	p.spans(t)
	path := t.Path()
	p.table("critical path", "START\tDURATION\tSHARE\tSPAN", len(path.Segments), func(i int) string {
		s, name := path.Segments[i], "(idle)"
		if s.Span != tree.None {
			name = t.PathLabel(s.Span)
		}

		fraction := 100 * float64(s.End-s.Start) / float64(t.Tree.End-t.Tree.Start)
		if s.Warning != 0 {
			name += " [uncertain: " + s.Warning.String() + "]"
		}
		return fmt.Sprintf("%s\t%s\t%.1f%%\t%s", formatNanos(s.Start-t.Tree.Start), formatNanos(s.End-s.Start), fraction, name)
	})

	o := t.Order()
	p.sections(t, o)
	p.operations([]*recording.Trace{t})
	p.flame(flameGraph([]*recording.Trace{t}).Profile())
	warnings := traceWarnings(t, o, path)
	p.table("warnings", "", len(warnings), func(i int) string { return warnings[i] })
	p.line("")
}

// clocks prints the estimated clock offsets if timestamps were corrected for skew.
func (p *tracePrinter) clocks(t *recording.Trace) {
	if !t.Aligned() {
		return
	}

	others := t.Clocks[1:]
	p.table("estimated clock skew; times use the clock of "+t.Clocks[0].Host, "OFFSET\tUNCERTAINTY\tHOST", len(others), func(i int) string {
		if others[i].Status != skew.Known {
			return "?\t?\t" + others[i].Host
		}

		offset, uncertainty := others[i].Midpoint()
		text := formatNanos(uint64(offset.Abs()))
		if offset < 0 {
			text = "-" + text
		}
		if others[i].Guessed {
			return text + "\testimate from one call\t" + others[i].Host
		}
		return fmt.Sprintf("%s\t%s\t%s", text, formatNanos(uint64(uncertainty)), others[i].Host)
	})
}

func (p *tracePrinter) flame(profile flame.Profile) {
	const indent = 2
	rows := profile.Text(p.width - indent)
	title := "flame graph"
	if profile.Compared {
		title += ", with changes from the baseline"
	}
	p.table(title, "", len(rows), func(i int) string { return rows[i] })
}

// spans prints the span tree.
func (p *tracePrinter) spans(t *recording.Trace) {
	var work tree.Workload
	work.Measure(t.Tree)
	rows := slices.Collect(t.Tree.PreOrder(t.Tree.Tops...))
	depths := make([]int, len(t.Spans))
	for _, i := range rows {
		if parent := t.Tree.Parent[i]; parent != tree.None {
			depths[i] = depths[parent] + 1
		}
	}

	places := t.Tree.Positions()
	p.table("spans", "START\tDURATION\tSELF\tSPAN", len(rows), func(i int) string {
		at := rows[i]
		after := "?"
		if t.Tree.Timed(at) {
			after = formatNanos(t.Tree.Spans[at].Start - t.Tree.Start)
		}

		text := fmt.Sprintf("%s\t%s\t%s\t%s%s", after, formatNanos(t.Tree.Duration(at)), formatNanos(work.Self[at]),
			strings.Repeat("  ", min(depths[at], maxIndent)), t.Frame(at))
		if t.Tree.Spans[at].Error {
			text += " [error]"
		}

		switch places[at] {
		case tree.Orphaned:
			text += " [parent missing]"
		case tree.CycleRoot:
			text += " [cycle]"
		}
		return text
	})
}

// sections prints whether sibling spans ran sequentially or in parallel.
func (p *tracePrinter) sections(t *recording.Trace, o *order.Order) {
	all := slices.DeleteFunc(o.Sections(), func(s order.Section) bool { return len(s.Spans) == 1 })
	p.table("execution order", "SHAPE\tSPANS\tFROM\tTO\tPARENT", len(all), func(i int) string {
		s := all[i]
		shape := s.Shape.String()
		if s.Distributed {
			shape += ", distributed"
		}
		return fmt.Sprintf("%s\t%d\t%s\t%s\t%s", shape, len(s.Spans),
			t.Frame(s.Spans[0]).Operation, t.Frame(s.Spans[len(s.Spans)-1]).Operation, t.Frame(s.Parent))
	})
}

// operations prints each operation's latency, concurrency and share of the critical paths.
func (p *tracePrinter) operations(traces []*recording.Trace) {
	var intervals []order.Interval[flame.Frame]
	onPath := make(map[flame.Frame]uint64)
	var total uint64
	for _, t := range traces {
		for i, s := range t.Tree.Spans {
			if t.Tree.Timed(int32(i)) {
				intervals = append(intervals, order.Interval[flame.Frame]{Key: t.Frame(int32(i)), Start: s.Start, End: s.End})
			}
		}

		for _, s := range critical.Shares(t.Path(), t.Frame) {
			onPath[s.Key] += s.Nanoseconds
		}

		total += t.Tree.End - t.Tree.Start
	}

	// Sort by descending time on the critical path and then by name.
	all := order.ComputeLoad(intervals)
	slices.SortStableFunc(all, func(x, y order.Load[flame.Frame]) int {
		if onPath[x.Key] != onPath[y.Key] {
			return cmp.Compare(onPath[y.Key], onPath[x.Key])
		}
		return cmp.Compare(x.Key.String(), y.Key.String())
	})

	p.table("operations", "CRITICAL\tSPANS\tP50\tP90\tP99\tMAX\tRATE/S\tMAX ACTIVE\tAVG ACTIVE\tBUSY\tOPERATION", len(all), func(i int) string {
		l := all[i]
		return fmt.Sprintf("%.1f%%\t%d\t%s\t%s\t%s\t%s\t%.4g\t%d\t%.2f\t%.0f%%\t%s", 100*float64(onPath[l.Key])/float64(max(total, 1)),
			l.Count, formatNanos(l.P50), formatNanos(l.P90), formatNanos(l.P99), formatNanos(l.Max), l.Rate, l.Peak, l.Mean, 100*l.Busy, l.Key)
	})
}

// traceWarnings describes the defects of a trace and their effect on the analysis.
func traceWarnings(t *recording.Trace, o *order.Order, path critical.Path) []string {
	title := func(i int32) string { return t.Frame(i).String() }
	var all []string
	for _, f := range t.Tree.Findings {
		all = append(all, t.Tree.Explain(f, title))
	}

	all = append(all, o.Explain(title)...)
	for _, l := range t.MissingLinks {
		all = append(all, fmt.Sprintf("%s: linked trace %s is not in the input", title(l.Span), l.Target))
	}
	if t.Duplicates > 0 {
		all = append(all, fmt.Sprintf("duplicate spans ignored: %d", t.Duplicates))
	}
	if reasons := path.Warnings(t.Tree); len(reasons) > 0 {
		all = append(all, "the critical path is approximate: "+strings.Join(reasons, "; "))
	}
	return all
}

// formatNanos formats a duration with at most two decimal places.
func formatNanos(ns uint64) string {
	d := time.Duration(min(ns, 1<<63-1))
	for unit := time.Second; unit > time.Nanosecond; unit /= 1000 {
		if d >= unit {
			return d.Round(unit / 100).String()
		}
	}
	return d.String()
}
