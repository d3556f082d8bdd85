package system

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// SDKSuite measures "triflow all" at a steady rate of spans that are grouped as SDKs export them.
type SDKSuite struct {
	// Collector and Baseline are optional binaries that run in alternation with Triflow.
	Collector, Baseline string
	Duration            time.Duration
	Rounds              int
	// Rate is in spans per second. It defaults to 50,000.
	Rate float64
	// RequestSpans is the number of spans per request. It defaults to 512, as in the SDKs.
	RequestSpans int
}

// Measure runs all rounds and prints each result to progress.
func (s SDKSuite) Measure(ctx context.Context, env report.Environment, binary, dir string, progress io.Writer) (report.Section, error) {
	shape := loadgen.SDKShape(cmp.Or(s.RequestSpans, 512))
	c := Comparison{load: loadgen.Load{Duration: s.Duration, Connections: 4, Rate: cmp.Or(s.Rate, 50_000), Shape: shape}}
	type subject struct {
		name  string
		start func() (target, error)
	}
	subjects := []subject{{"`triflow all`", func() (target, error) { return startAllTarget(ctx, binary, dir) }}}
	if s.Collector != "" {
		subjects = append(subjects, subject{"Collector", func() (target, error) { return startCollector(ctx, s.Collector, dir, collectorTail) }})
	}
	if s.Baseline != "" {
		subjects = append(subjects, subject{"baseline", func() (target, error) { return startBaselineTarget(ctx, s.Baseline, dir) }})
	}
	var rows strings.Builder
	for round := range s.Rounds {
		var own roundResult
		for i, subject := range subjects {
			e, err := c.measure(ctx, subject.start)
			if err != nil {
				return report.Section{}, fmt.Errorf("%s: %w", subject.name, err)
			}
			if i == 0 {
				own = e
			}
			if _, err := fmt.Fprintf(io.MultiWriter(&rows, progress), "| %d | %s | %.2f | %.1f | %s | %.1f | %s | %s |\n",
				round+1, subject.name, e.micros(), e.micros()/own.micros(), report.Mebibytes(e.peakRSS), float64(e.peakRSS)/float64(own.peakRSS),
				report.Thousands(e.perSecond()), report.Millis(e.latencies.P99)); err != nil {
				return report.Section{}, err
			}
		}
	}
	return report.Section{Title: "Spans as SDKs export them", Text: fmt.Sprintf(`%s
%d connections send %s spans/s over OTLP/gRPC for %v, after a warm-up of equal length. A request
has %d spans of one service, and each trace of 8 spans is spread over four requests. Policies keep a
quarter of the traces. CPU time is counted until the process is idle again. Ratios are to Triflow in
the same round.

| Round | Process | CPU µs/span | ratio | peak RSS | ratio | spans/s | export p99, ms |
|--:|---|--:|--:|--:|--:|--:|--:|
%s`, env, c.load.Connections, report.Thousands(c.load.Rate), s.Duration, c.load.Shape.Spans, &rows)}, nil
}
