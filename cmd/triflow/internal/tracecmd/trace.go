// Package tracecmd implements the trace command, which analyzes trace files and stored traces.
package tracecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/align"
	"github.com/triflow/triflow/pkg/trace/contrast"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/recording"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Trace analyzes trace files, and traces that it fetches by ID.
type Trace struct {
	cli.ClientFlags
	Files []string `arg:"" help:"Trace files in OTLP (including Collector file exporter output), Jaeger, Zipkin, Tempo or ClickHouse format, or IDs of traces to fetch from the server."`

	ID      string   `help:"Include only traces with this ID prefix."`
	Traces  int      `default:"10" help:"Number of slowest traces to print. The summary always covers all traces."`
	Lines   int      `default:"100" help:"Maximum rows per table, at least 1."`
	Against []string `placeholder:"FILE" help:"Baseline trace files or IDs. Two traces are compared span by span, larger sets statistically. Flame graphs become differential."`

	Folded     string `type:"path" placeholder:"FILE" help:"Write a flame graph as folded stacks in nanoseconds. With --against, the baseline value comes first."`
	Pprof      string `type:"path" placeholder:"FILE" help:"Write a flame graph for go tool pprof."`
	Speedscope string `type:"path" placeholder:"FILE" help:"Write a flame graph for www.speedscope.app."`
	SVG        string `name:"svg" type:"path" placeholder:"FILE" help:"Write a flame graph as an SVG image."`
}

// Validate checks the numeric flags and the server.
func (c *Trace) Validate() error {
	if c.Traces < 0 || c.Lines < 1 {
		return fmt.Errorf("--traces must be at least 0 and --lines at least 1, got --traces %d --lines %d", c.Traces, c.Lines)
	}
	return c.ClientFlags.Validate()
}

// Run prints the slowest traces and a summary of all traces, and writes any requested flame graphs.
func (c *Trace) Run(ctx context.Context, k *kong.Context, out io.Writer) error {
	traces, rejected, err := c.read(ctx, c.Files, k.Stderr)
	if err != nil {
		return err
	}

	baseline, _, err := (&Trace{ClientFlags: c.ClientFlags}).read(ctx, c.Against, k.Stderr)
	if err != nil {
		return err
	}
	if len(traces) == 0 && len(rejected) > 0 {
		return fmt.Errorf("no valid trace in %s: %s: %s", strings.Join(c.Files, ", "), rejected[0].Path, rejected[0].Text)
	}
	if len(traces) == 0 {
		return fmt.Errorf("no trace in %s", strings.Join(c.Files, ", "))
	}

	p := tracePrinter{out: out, lines: c.Lines, width: terminalWidth(out)}
	for _, r := range rejected {
		p.line("%d spans rejected: %s: %s", r.Items, r.Path, cli.SingleLine(r.Text))
	}

	for _, t := range slowest(traces, c.Traces) {
		p.trace(t)
	}
	if n := len(traces) - c.Traces; n > 0 && c.Traces > 0 {
		p.line("faster traces omitted: %d; use --traces or --id to show them\n", n)
	}

	profile := flameGraph(traces).Profile()
	if len(traces) > 1 {
		p.line("all traces: %d", len(traces))
		p.operations(traces)
		p.flame(profile)
		p.bottlenecks(traces)
	}
	if len(baseline) > 0 {
		profile = flameGraph(traces).Diff(flameGraph(baseline))
		p.compare(traces, baseline)
		p.flame(profile)
		p.line("")
	}
	if p.err != nil {
		return fmt.Errorf("print traces: %w", p.err)
	}
	return c.writeFlameGraphs(profile)
}

// read returns the traces in files that match --id, and the rejected spans.
func (c *Trace) read(ctx context.Context, files []string, stderr io.Writer) ([]*recording.Trace, []otlp.Rejection, error) {
	all, err := cli.ReadTraces(files, func(name string) ([]byte, error) { return c.load(ctx, name) }, stderr)
	if err != nil {
		return nil, nil, err
	}

	found := all.Traces()
	recording.Align(found)
	var traces []*recording.Trace
	for _, t := range found {
		if strings.HasPrefix(t.ID.String(), strings.ToLower(c.ID)) {
			traces = append(traces, t)
		}
	}
	return traces, all.Rejected, nil
}

// load returns the named file or, if there is none and name is a trace ID, that trace as OTLP.
func (c *Trace) load(ctx context.Context, name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	if _, invalid := id.ParseTrace(name); err == nil || invalid != nil {
		return data, err
	}

	resp, err := c.Assembly().GetTrace(ctx, connect.NewRequest(&assemblyv1.GetTraceRequest{TraceId: name}))
	if err != nil {
		return nil, err
	}
	return proto.Marshal(&tracepb.TracesData{ResourceSpans: resp.Msg.GetResourceSpans()})
}

func (c *Trace) writeFlameGraphs(profile flame.Profile) error {
	for _, f := range []struct {
		path  string
		write func(io.Writer) error
	}{{c.Folded, profile.Folded}, {c.Pprof, profile.PProf}, {c.Speedscope, profile.Speedscope}, {c.SVG, profile.SVG}} {
		if f.path == "" {
			continue
		}
		if err := writeFile(f.path, f.write); err != nil {
			return fmt.Errorf("write flame graph: %w", err)
		}
	}
	return nil
}

func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

// flameGraph aggregates traces with equal weights.
func flameGraph(traces []*recording.Trace) *flame.Graph {
	g := new(flame.Graph)
	for _, t := range traces {
		g.Add(t.Tree, 1, t.Frame)
	}
	return g
}

// slowest returns the n longest traces, ordered by start time.
func slowest(traces []*recording.Trace, n int) []*recording.Trace {
	if n >= len(traces) {
		return traces
	}

	duration := func(t *recording.Trace) uint64 { return t.Tree.End - t.Tree.Start }
	sorted := slices.Clone(traces)
	slices.SortStableFunc(sorted, func(a, b *recording.Trace) int { return cmp.Compare(duration(b), duration(a)) })
	sorted = sorted[:n]
	slices.SortStableFunc(sorted, func(a, b *recording.Trace) int { return cmp.Compare(a.Tree.Start, b.Tree.Start) })
	return sorted
}

// bottlenecks compares the critical paths of the slowest 5% of traces with the rest. It prints
// nothing if that is fewer than two traces.
func (p *tracePrinter) bottlenecks(traces []*recording.Trace) {
	const fraction = 0.05
	if float64(len(traces))*fraction < 2 {
		return
	}

	durations := make([]critical.Bottlenecks, len(traces))
	for i, t := range traces {
		durations[i] = critical.Bottlenecks{Duration: float64(t.Tree.End - t.Tree.Start), Weight: 1}
	}
	var totals critical.Aggregator[string]
	for i, isSlow := range critical.Slowest(durations, fraction) {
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
	if r.Full {
		p.line("some features were not compared, because the traces have too many")
	}
	var rows []string
	for _, f := range r.Findings {
		columns := fmt.Sprintf("%.1f%%\t%.1f%%\t%.1f%%\t", 100*f.Selected, 100*f.Baseline, 100*max(f.Difference.Low, -f.Difference.High))
		for i, fact := range f.Features {
			rows = append(rows, columns+fact.String())
			columns = "\t\t\tand "
			if i == 0 && len(f.Complement) > 0 {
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
