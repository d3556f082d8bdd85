package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/recording"
)

// traceCmd analyzes trace files offline.
type traceCmd struct {
	Files []string `arg:"" type:"existingfile" help:"Trace files in OTLP (including Collector file exporter output), Jaeger or Zipkin format."`

	ID      string   `help:"Include only traces with this ID prefix."`
	Traces  int      `default:"10" help:"Number of slowest traces to print. The summary always covers all traces."`
	Lines   int      `default:"100" help:"Maximum rows per table, at least 1."`
	Against []string `type:"existingfile" placeholder:"FILE" help:"Baseline trace files. Two traces are compared span by span, larger sets statistically. Flame graphs become differential."`

	Folded     string `type:"path" placeholder:"FILE" help:"Write a flame graph as folded stacks in nanoseconds. With --against, the baseline value comes first."`
	Pprof      string `type:"path" placeholder:"FILE" help:"Write a flame graph for go tool pprof."`
	Speedscope string `type:"path" placeholder:"FILE" help:"Write a flame graph for www.speedscope.app."`
	SVG        string `name:"svg" type:"path" placeholder:"FILE" help:"Write a flame graph as an SVG image."`
}

// Validate checks the numeric flags.
func (c *traceCmd) Validate() error {
	if c.Traces < 0 || c.Lines < 1 {
		return fmt.Errorf("--traces must be at least 0 and --lines at least 1, got --traces %d --lines %d", c.Traces, c.Lines)
	}
	return nil
}

// Run prints the slowest traces and a summary of all traces, and writes any requested flame graphs.
func (c *traceCmd) Run(out io.Writer) error {
	traces, rejected, err := c.read(c.Files)
	if err != nil {
		return err
	}
	baseline, _, err := (&traceCmd{}).read(c.Against)
	if err != nil {
		return err
	}
	if len(traces) == 0 {
		return fmt.Errorf("no trace in %s", strings.Join(c.Files, ", "))
	}
	p := tracePrinter{out: out, lines: c.Lines, width: terminalWidth(out)}
	for _, r := range rejected {
		p.line("%d spans rejected: %s: %s", r.Items, r.Path, r.Text)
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
func (c *traceCmd) read(files []string) ([]*recording.Trace, []otlp.Rejection, error) {
	all, err := readTraceFiles(files)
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

func readTraceFiles(files []string) (*recording.Recording, error) {
	all := new(recording.Recording)
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read traces: %w", err)
		}
		if err := all.Add(b); err != nil {
			return nil, fmt.Errorf("read traces from %s: %w", file, err)
		}
	}
	return all, nil
}

func (c *traceCmd) writeFlameGraphs(profile flame.Profile) error {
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
