package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/test/bench/internal/fleet"
	"github.com/triflow/triflow/test/bench/internal/report"
)

const (
	interfaceServices = 20
	// The large input has sizeRatio times the duration of the small input.
	smallHistory, sizeRatio = time.Minute, 10
	// Each call is repeated maxCalls times or for InterfaceSuite.Budget, whichever ends first.
	maxCalls    = 20
	callTimeout = 2 * time.Minute
)

// InterfaceSuite measures each feature through REST, gRPC, MCP, the CLI and the web pages, on a small and a large input.
type InterfaceSuite struct {
	// Baseline is an optional binary that runs after Triflow.
	Baseline string
	// WebDir is the directory gateway/web. The pages of the baseline are not measured, because their elements differ.
	WebDir          string
	TracesPerSecond float64
	Budget          time.Duration
}

// callCost is the cost of one call. It is zero if the interface does not offer the feature.
type callCost struct{ cpu, latency time.Duration }

// interfaceResult is the result of one binary on one input.
type interfaceResult struct {
	spans int
	// costs has a row for each feature, and a column for each interface.
	costs [][]callCost
}

// Measure prints the CPU time of each feature to progress.
func (s InterfaceSuite) Measure(ctx context.Context, env report.Environment, binary, dir string, progress io.Writer) (report.Section, error) {
	var text strings.Builder

	fmt.Fprintf(&text, `%s
%d services send traces, metrics and logs for %v or for %v, and every trace is kept. Each cell has the milliseconds
of one call on the small and on the large input. CPU time is the mean of up to %d calls, and includes the background
work of the server and the process of the CLI, but not the browser. Latency is the median. For a web page, it is
the time until Chromium shows the main list or chart.
`, env, interfaceServices, smallHistory, sizeRatio*smallHistory, maxCalls)

	for _, subject := range []struct{ name, binary, webDir string }{{"`triflow all`", binary, s.WebDir}, {"The baseline", s.Baseline, ""}} {
		if subject.binary == "" {
			continue
		}

		small, err := s.measure(ctx, subject.binary, subject.webDir, dir, smallHistory, progress)
		if err != nil {
			return report.Section{}, fmt.Errorf("%s, small input: %w", subject.name, err)
		}

		large, err := s.measure(ctx, subject.binary, subject.webDir, dir, sizeRatio*smallHistory, progress)
		if err != nil {
			return report.Section{}, fmt.Errorf("%s, large input: %w", subject.name, err)
		}

		fmt.Fprintf(&text, "\n%s with %s and %s spans:\n", subject.name, report.Thousands(float64(small.spans)), report.Thousands(float64(large.spans)))
		text.WriteString(costTable("CPU time", small, large, func(c callCost) time.Duration { return c.cpu }))
		text.WriteString(costTable("Latency", small, large, func(c callCost) time.Duration { return c.latency }))
	}

	return report.Section{Title: "Features by interface", Text: text.String()}, nil
}

func costTable(title string, small, large interfaceResult, value func(callCost) time.Duration) string {
	var table strings.Builder

	fmt.Fprintf(&table, "\n| %s | REST | gRPC | MCP | CLI | Web |\n|---|--:|--:|--:|--:|--:|\n", title)

	for row, f := range features(storedData{}) {
		fmt.Fprintf(&table, "| %s |", f.title)

		for column, cost := range small.costs[row] {
			if cost != (callCost{}) {
				fmt.Fprintf(&table, " %d / %d", value(cost).Milliseconds(), value(large.costs[row][column]).Milliseconds())
			}

			table.WriteString(" |")
		}

		table.WriteString("\n")
	}

	return table.String()
}

func (s InterfaceSuite) measure(ctx context.Context, binary, webDir, dir string, history time.Duration, progress io.Writer) (result interfaceResult, err error) {
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	data, spans, err := s.store(ctx, t, history)
	if err != nil {
		return result, err
	}

	c, err := connect(ctx, t)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, c.close()) }()

	if webDir != "" {
		if c.browser, err = startBrowser(ctx, webDir); err != nil {
			return result, err
		}
		defer func() { err = errors.Join(err, c.browser.close()) }()
	}

	result.spans = spans

	for _, f := range features(data) {
		var row []callCost

		for _, call := range []func(context.Context, *feature) error{c.callREST, c.callGRPC, c.callMCP, c.callCLI, c.callWeb} {
			cost, err := s.timeCall(ctx, c, call, &f)
			if err != nil && !errors.Is(err, errNotOffered) {
				return result, fmt.Errorf("%s: %w", f.title, err)
			}

			row = append(row, cost)
		}

		result.costs = append(result.costs, row)

		if _, err := fmt.Fprintf(progress, "%d spans, %s: %v of CPU by REST\n", spans, f.title, row[0].cpu); err != nil {
			return result, err
		}
	}

	return result, nil
}

// store sends the telemetry of the last history, and waits until the server has processed it.
func (s InterfaceSuite) store(ctx context.Context, t *triflow, history time.Duration) (data storedData, spans int, err error) {
	conn, err := grpc.NewClient(t.otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return data, 0, err
	}
	defer conn.Close()

	data.end = time.Now().UTC().Truncate(time.Second)
	data.start = data.end.Add(-history)

	r := &fleetRun{triflow: t, conn: conn, system: fleet.New(interfaceServices, data.start)}
	r.system.TracesPerSecond = s.TracesPerSecond

	for now := data.start; now.Before(data.end); now = now.Add(time.Second) {
		batch := r.system.Second(now)
		if err := r.export(ctx, batch); err != nil {
			return data, 0, err
		}

		if data.trace == nil && len(batch.Spans) > 0 {
			data.trace = batch.Spans[0].GetScopeSpans()[0].GetSpans()[0].GetTraceId()
		}
	}

	spans = r.system.Exported.Spans
	if _, err := t.drain(ctx, uint64(spans)); err != nil {
		return data, 0, err
	}

	_, err = awaitIdle(ctx, 0, t.CPU)

	return data, spans, err
}

func (s InterfaceSuite) timeCall(ctx context.Context, c *clients, call func(context.Context, *feature) error, f *feature) (callCost, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Budget+callTimeout)
	defer cancel()

	before, err := c.cpu()
	if err != nil {
		return callCost{}, err
	}

	var latencies []time.Duration

	for end := time.Now().Add(s.Budget); len(latencies) == 0 || len(latencies) < maxCalls && time.Now().Before(end); {
		start := time.Now()
		if err := call(ctx, f); err != nil {
			return callCost{}, err
		}

		latencies = append(latencies, time.Since(start))
	}

	after, err := c.cpu()

	slices.Sort(latencies)

	return callCost{cpu: (after - before) / time.Duration(len(latencies)), latency: report.Quantile(latencies, 0.5)}, err
}
