package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	comparisonRounds = 3
	// A process is idle if it uses less than idleCores for idleWindow.
	idleWindow, idleCores = 2 * time.Second, 0.1
	idleTimeout           = 10 * time.Minute // diagnosis reads all of the history that -only search stores
)

//go:embed collector-queue.yaml
var collectorQueue []byte

//go:embed collector-tail.yaml
var collectorTail []byte

// Comparison sends the same load to Triflow and a reference in alternating rounds. On a shared
// machine, only the ratio between such runs is meaningful.
type Comparison struct {
	title     string
	reference func(ctx context.Context, dir string) (target, error)
	start     func(ctx context.Context, binary, dir string) (target, error)
	load      loadgen.Load
	rounds    [][2]roundResult // Triflow, then the reference
}

// target is a running process that accepts OTLP/gRPC.
type target struct {
	*program.Program
	otlp  string
	stop  func() error
	drain func(context.Context) error // waits until all spans are processed; nil if unsupported
}

// roundResult is the measurement of one target in one round.
type roundResult struct {
	spans     uint64
	window    time.Duration
	cpu       time.Duration // until the process was idle again
	peakRSS   int64
	latencies report.Summary
}

func (e roundResult) micros() float64    { return float64(e.cpu.Microseconds()) / float64(e.spans) }
func (e roundResult) perSecond() float64 { return float64(e.spans) / e.window.Seconds() }

// CollectorComparisons compares ingestion and tail sampling with the OpenTelemetry Collector binary
// at the given path.
func CollectorComparisons(collector string, duration time.Duration) []*Comparison {
	withConfig := func(config []byte) func(context.Context, string) (target, error) {
		return func(ctx context.Context, dir string) (target, error) {
			return startCollector(ctx, collector, dir, config)
		}
	}
	l := loadgen.Load{Duration: duration, Connections: 8, Shape: loadgen.WideShape(512)}
	return []*Comparison{
		{title: "durable queue", reference: withConfig(collectorQueue), start: startIngestionTarget, load: l},
		{title: "tail sampling", reference: withConfig(collectorTail), start: startAllTarget, load: l},
	}
}

// BaselineComparison compares the whole-process cost of "triflow all" with that of another triflow
// binary. It uses the request shape and policies of the tail sampling comparison with the Collector.
func BaselineComparison(baseline string, l loadgen.Load) *Comparison {
	l.Shape = loadgen.WideShape(512)
	return &Comparison{
		title: "triflow all", start: startBaselineTarget, load: l,
		reference: func(ctx context.Context, dir string) (target, error) { return startBaselineTarget(ctx, baseline, dir) },
	}
}

func startIngestionTarget(ctx context.Context, binary, dir string) (target, error) {
	g, err := harness.StartIngestion(ctx, binary, dir, "always", 0)
	if err != nil {
		return target{}, err
	}
	return target{Program: g.Program, otlp: g.GRPC, stop: g.Close}, nil
}

// startAllTarget starts "triflow all" with the policies of collector-tail.yaml.
func startAllTarget(ctx context.Context, binary, dir string) (target, error) {
	set, _, err := importer.Collector(collectorTail)
	if err != nil {
		return target{}, fmt.Errorf("import policies: %w", err)
	}
	return startWithPolicies(ctx, binary, dir, set)
}

// startBaselineTarget starts "triflow all" with policies equivalent to those of collector-tail.yaml.
// It does not use the importer, whose output may have fields that an older binary rejects.
func startBaselineTarget(ctx context.Context, binary, dir string) (target, error) {
	return startWithPolicies(ctx, binary, dir, &samplingv1.PolicySet{Policies: []*samplingv1.Policy{
		{Name: "errors", Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}}},
		{Name: "slow", Rule: &samplingv1.Policy_Latency{Latency: &samplingv1.LatencyRule{
			Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE, Min: durationpb.New(5001 * time.Millisecond),
		}}},
		{Name: "marked", Rule: &samplingv1.Policy_Attribute{Attribute: &samplingv1.AttributeRule{Key: "bench.keep", Values: []string{"yes"}}}},
		{Name: "share", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: 0.1}}},
	}})
}

func startWithPolicies(ctx context.Context, binary, dir string, set *samplingv1.PolicySet) (target, error) {
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return target{}, err
	}
	if err := t.setPolicies(ctx, set); err != nil {
		return target{}, errors.Join(err, t.stop())
	}

	drain := func(ctx context.Context) error {
		l, err := t.drain(ctx, 0)
		if err != nil {
			return err
		}
		return l.check(l.ingestion.GetAccepted())
	}
	return target{Program: t.Program, otlp: t.otlp, stop: t.stop, drain: drain}, nil
}

// Measure runs all rounds and prints each result to progress.
func (c *Comparison) Measure(ctx context.Context, binary, dir string, progress io.Writer) error {
	for range comparisonRounds {
		var round [2]roundResult
		for i, start := range []func() (target, error){
			func() (target, error) { return c.start(ctx, binary, dir) },
			func() (target, error) { return c.reference(ctx, dir) },
		} {
			var err error
			if round[i], err = c.measure(ctx, start); err != nil {
				return fmt.Errorf("%s: %w", c.title, err)
			}
		}

		c.rounds = append(c.rounds, round)
		if _, err := fmt.Fprintf(progress, "%s: %.2f CPU µs/span (reference %.2f), %s spans/s (reference %s)\n", c.title, round[0].micros(), round[1].micros(),
			report.Thousands(round[0].perSecond()), report.Thousands(round[1].perSecond())); err != nil {
			return err
		}
	}
	return nil
}

// measure starts a target, runs the load and stops the target.
func (c *Comparison) measure(ctx context.Context, start func() (target, error)) (roundResult, error) {
	r, err := start()
	if err != nil {
		return roundResult{}, err
	}

	e, err := c.run(ctx, r)
	return e, errors.Join(err, r.stop())
}

// run sends the load twice and measures the second pass. The first grows the heap and tables.
func (c *Comparison) run(ctx context.Context, r target) (e roundResult, err error) {
	sources, err := c.load.Sources()
	if err != nil {
		return e, err
	}
	if _, err := c.send(ctx, r, sources); err != nil {
		return e, fmt.Errorf("warm up: %w", err)
	}
	return c.send(ctx, r, sources)
}

// send sends the load and waits until the process is idle.
func (c *Comparison) send(ctx context.Context, r target, sources []loadgen.Source) (e roundResult, err error) {
	before, err := r.CPU()
	if err != nil {
		return e, err
	}

	sent, err := c.load.Run(ctx, r.otlp, sources)
	if err != nil {
		return e, err
	}

	minWait := 10 * time.Second // longer than the wait for late spans, during which a process looks idle
	if r.drain != nil {
		if err := r.drain(ctx); err != nil {
			return e, err
		}

		minWait = 0
	}

	after, err := awaitIdle(ctx, minWait, r.CPU)
	if err != nil {
		return e, err
	}

	e = roundResult{spans: sent.Spans, window: sent.Window, cpu: after - before, latencies: report.Summarize(sent.Latencies)}
	e.peakRSS, err = r.PeakRSS()
	return e, err
}

// awaitIdle waits at least minWait and until the process is idle, and returns its CPU time at the
// start of the idle period.
func awaitIdle(ctx context.Context, minWait time.Duration, cpu func() (time.Duration, error)) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()

	earliest := time.Now().Add(minWait)
	for {
		before, err := cpu()
		if err != nil {
			return 0, err
		}
		if err := program.Sleep(ctx, idleWindow); err != nil {
			return 0, fmt.Errorf("wait until the process is idle: %w", err)
		}

		after, err := cpu()
		if err != nil {
			return 0, err
		}
		if float64(after-before) < idleCores*float64(idleWindow) && time.Now().After(earliest) {
			return before, nil
		}
	}
}

// startCollector starts a Collector whose exports are discarded.
func startCollector(ctx context.Context, binary, dir string, config []byte) (_ target, err error) {
	data, err := os.MkdirTemp(dir, "triflow-bench-")
	if err != nil {
		return target{}, fmt.Errorf("create data directory: %w", err)
	}

	stop := []func() error{func() error { return os.RemoveAll(data) }}
	cleanup := func() (err error) {
		for _, f := range slices.Backward(stop) {
			err = errors.Join(err, f())
		}
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, cleanup())
		}
	}()

	file := data + "/config.yaml"
	if err := os.WriteFile(file, config, 0o600); err != nil {
		return target{}, fmt.Errorf("write configuration: %w", err)
	}

	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return target{}, fmt.Errorf("listen for the Collector: %w", err)
	}

	server := harness.NewDiscardServer()
	stop = append(stop, func() error { server.Stop(); return nil })
	go func() { _ = server.Serve(listener) }() // returns after Stop

	address, err := harness.FreeAddress()
	if err != nil {
		return target{}, err
	}

	p, err := program.Start(binary, []string{"DATA=" + data, "OTLP_LISTEN=" + address, "OTLP_SINK=" + listener.Addr().String()}, "--config", file)
	if err != nil {
		return target{}, err
	}

	stop = append(stop, p.Stop)
	return target{Program: p, otlp: address, stop: cleanup}, awaitListener(ctx, address, p)
}

func awaitListener(ctx context.Context, address string, p *program.Program) error {
	ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}

		select {
		case <-p.Exited():
			return fmt.Errorf("the Collector exited; output:\n%s", p.Output())
		default:
		}
		if err := program.Sleep(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("reach the Collector: %w; output:\n%s", err, p.Output())
		}
	}
}

// CollectorSection formats the results of CollectorComparisons.
func CollectorSection(env report.Environment, all []*Comparison) report.Section {
	return report.Section{Title: "Comparison with the OpenTelemetry Collector", Text: formatComparisons(env, "Collector", all...) + `
The Collector configurations are ` + "`test/bench/internal/system/collector-*.yaml`" + `. The first acknowledges
data once it is in a persistent queue, like ` + "`triflow ingestion`" + `. The second uses the same policies as
` + "`triflow all`" + `, which additionally syncs to disk, commits decisions through Raft, stores the kept
traces and computes span metrics.
`}
}

// BaselineSection formats the result of a BaselineComparison.
func BaselineSection(env report.Environment, c *Comparison) report.Section {
	return report.Section{Title: "Comparison with the baseline commit", Text: formatComparisons(env, "baseline", c)}
}

func formatComparisons(env report.Environment, reference string, all ...*Comparison) string {
	l := all[0].load
	rate := "as fast as possible"
	if l.Rate > 0 {
		rate = "at " + report.Thousands(l.Rate) + " spans/s"
	}
	var b strings.Builder
	fmt.Fprintf(&b, `%s
Medians of %d alternating rounds. In each, %d connections send OTLP/gRPC exports of %d spans for %v
%s. Each process first receives the same load as a warm-up, which affects only
peak RSS. CPU time is counted until the process is idle again. The ratio is Triflow's CPU per span
divided by the %[7]s's.

| | CPU µs/span | %[7]s | ratio | spans/s | %[7]s | peak RSS | %[7]s | export p99, ms | %[7]s |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`, env, comparisonRounds, l.Connections, l.Shape.Spans, l.Duration, rate, reference)

	for _, c := range all {
		b.WriteString(c.row())
	}
	return b.String()
}

func (c *Comparison) row() string {
	median := func(metric func(roundResult) float64) (current, reference float64) {
		var all [2][]float64
		for _, r := range c.rounds {
			all[0], all[1] = append(all[0], metric(r[0])), append(all[1], metric(r[1]))
		}
		slices.Sort(all[0])
		slices.Sort(all[1])
		return all[0][len(all[0])/2], all[1][len(all[1])/2]
	}
	cpu, refCPU := median(roundResult.micros)
	rate, refRate := median(roundResult.perSecond)
	rss, refRSS := median(func(e roundResult) float64 { return float64(e.peakRSS) })
	p99, refP99 := median(func(e roundResult) float64 { return float64(e.latencies.P99) })
	return fmt.Sprintf("| %s | %.2f | %.2f | %.2f | %s | %s | %s | %s | %s | %s |\n", c.title, cpu, refCPU, cpu/refCPU, report.Thousands(rate), report.Thousands(refRate),
		report.Mebibytes(int64(rss)), report.Mebibytes(int64(refRSS)), report.Millis(time.Duration(p99)), report.Millis(time.Duration(refP99)))
}
