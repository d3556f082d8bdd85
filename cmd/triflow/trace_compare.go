package main

import (
	"fmt"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/align"
	"github.com/triflow/triflow/pkg/trace/bottleneck"
	"github.com/triflow/triflow/pkg/trace/contrast"
	"github.com/triflow/triflow/pkg/trace/recording"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// bottlenecks compares the critical paths of the slowest 5% of traces with the rest. It prints
// nothing if that is fewer than two traces.
func (p *tracePrinter) bottlenecks(traces []*recording.Trace) {
	const fraction = 0.05
	if float64(len(traces))*fraction < 2 {
		return
	}
	durations := make([]bottleneck.Trace, len(traces))
	for i, t := range traces {
		durations[i] = bottleneck.Trace{Duration: float64(t.Tree.End - t.Tree.Start), Weight: 1}
	}
	var totals bottleneck.Aggregator[string]
	for i, isSlow := range bottleneck.Slowest(durations, fraction) {
		totals.Add(traces[i].Path(), 1, isSlow, func(span int32) string {
			if span == tree.None {
				return "(idle)"
			}
			return traces[i].PathLabel(span)
		})
	}
	all := totals.List()
	p.table("critical path of the slowest 5% compared with the rest", "SLOW\tREST\tDIFFERENCE\tOPERATION", len(all), func(i int) string {
		b := all[i]
		return fmt.Sprintf("%.1f%%\t%.1f%%\t%.1f%% to %.1f%%\t%s", 100*b.Slow.Share, 100*b.Rest.Share, 100*b.Low, 100*b.High, b.Key)
	})
	p.line("")
}

// compare prints the differences between two sets of traces, span by span if each has one trace.
func (p *tracePrinter) compare(current, baseline []*recording.Trace) {
	if len(current) == 1 && len(baseline) == 1 {
		p.compareSpans(current[0], baseline[0])
		return
	}
	p.compareSets(current, baseline)
}

func (p *tracePrinter) compareSpans(current, baseline *recording.Trace) {
	side := func(t *recording.Trace) align.Trace {
		return align.Trace{Tree: t.Tree, Links: t.Links(), Frame: t.Frame}
	}
	c := align.Compare(side(baseline), side(current))
	p.line("baseline trace %s, duration %s", baseline.ID, formatNanos(baseline.Tree.End-baseline.Tree.Start))
	nodes := c.TopDifferences(p.lines)
	p.table("difference on the critical path", "DELTA\tTIME\tBASELINE TIME\tSPANS\tBASELINE SPANS\tSPAN", len(nodes)+1, func(i int) string {
		if i == len(nodes) {
			return fmt.Sprintf("%s\t%s\t%s\t\t\t(idle)", formatDelta(c.Gaps), formatNanos(c.Gaps[1]), formatNanos(c.Gaps[0]))
		}
		n := nodes[i]
		text := fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%*s%s", formatDelta(n.Path), formatNanos(n.Path[1]), formatNanos(n.Path[0]), n.Spans[1], n.Spans[0], 2*min(n.Depth, maxIndent), "", n.Frame)
		if n.Moved {
			text += " [different parent]"
		}
		return text
	})
}

// formatDelta formats time[1]-time[0], given in nanoseconds.
func formatDelta(time [2]uint64) string {
	if time[1] < time[0] {
		return "-" + formatNanos(time[0]-time[1])
	}
	return formatNanos(time[1] - time[0])
}

func (p *tracePrinter) compareSets(current, baseline []*recording.Trace) {
	c := contrast.New()
	for i := range max(len(current), len(baseline)) {
		if i < len(current) {
			c.Add(contrast.Selected, contrastOf(current[i]))
		}
		if i < len(baseline) {
			c.Add(contrast.Baseline, contrastOf(baseline[i]))
		}
	}
	const falseDiscoveryRate = 0.05
	r := c.Report(falseDiscoveryRate)
	p.line("baseline traces: %d; features compared: %d", len(baseline), r.Compared)
	var rows []string
	for _, f := range r.Findings {
		columns := fmt.Sprintf("%.1f%%\t%.1f%%\t%.1f%%\t", 100*f.Selected, 100*f.Baseline, 100*max(f.Difference.Low, -f.Difference.High))
		for i, fact := range f.Features {
			rows = append(rows, columns+fact.String())
			if columns = "\t\t\tand "; i == 0 && len(f.Complement) > 0 {
				rows[len(rows)-1] += ", instead of " + f.Complement[0].String()
			}
			if i == 0 && f.Others > 0 {
				rows[len(rows)-1] += fmt.Sprintf("; likewise for %d other values", f.Others)
			}
		}
	}
	p.table("frequency changes", "CURRENT\tBASELINE\tMIN DIFFERENCE\tFEATURE", len(rows), func(i int) string { return rows[i] })
	p.table("duration and call count changes", "CURRENT\tBASELINE\tOPERATION", len(r.Shifts), func(i int) string {
		s := r.Shifts[i]
		if s.Calls {
			return fmt.Sprintf("%.0f\t%.0f\t%s", s.Selected, s.Baseline, s.Frame)
		}
		return fmt.Sprintf("%s\t%s\t%s", formatNanos(uint64(s.Selected)), formatNanos(uint64(s.Baseline)), s.Frame)
	})
}

func contrastOf(t *recording.Trace) contrast.Trace {
	return contrast.Trace{Tree: t.Tree, Weight: 1, Frame: t.Frame, Span: func(i int32) (*otlp.Traces, *otlp.Span) {
		s := &t.Spans[i]
		return s.Request, &s.Span
	}}
}
