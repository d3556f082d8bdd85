package assembly

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

// slowTrace is a duration that 2 of the 64 traces in a request reach.
const slowTrace = 103 * time.Millisecond

// Suite holds the assembly benchmarks and their results.
type Suite struct {
	window       time.Duration
	loads        []*throughput
	kept         float64 // fraction of traces kept in the throughput runs
	requestBytes int     // bytes
	live         liveTraces
	stored       storeBenchmark
}

// NewSuite returns a suite that measures throughput for twice the row duration, memory with the given
// number of live traces, and queries over the given number of stored spans.
func NewSuite(row time.Duration, live, spans uint64) *Suite {
	return &Suite{
		window: 2 * row, live: liveTraces{traces: live}, stored: storeBenchmark{spans: spans},
		loads: []*throughput{{title: "unthrottled"}, {title: "50,000 spans/s offered", rate: 50_000}},
	}
}

// tenPercentPolicies keeps about 10% of the traces.
func tenPercentPolicies() []*samplingv1.Policy {
	return []*samplingv1.Policy{
		{
			Name: "failed", Share: &samplingv1.Policy_Ratio{Ratio: 0.3},
			Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}},
		},
		{Name: "slow", Rule: &samplingv1.Policy_Latency{Latency: &samplingv1.LatencyRule{
			Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE, Min: durationpb.New(slowTrace),
		}}},
		{
			Name: "marked", Share: &samplingv1.Policy_Ratio{Ratio: 0.5},
			Rule: &samplingv1.Policy_Attribute{Attribute: &samplingv1.AttributeRule{Key: "thread.name", Values: []string{"worker-07"}}},
		},
	}
}

// Measure runs the benchmarks and prints each result to progress.
func (s *Suite) Measure(ctx context.Context, binary, dir string, progress io.Writer) (err error) {
	c, err := harness.StartCluster(ctx, binary, dir, 1, 10_000_000)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.SetPolicies(ctx, tenPercentPolicies()...); err != nil {
		return err
	}
	if err := s.measureThroughput(ctx, binary, dir, c, progress); err != nil {
		return err
	}
	if err := s.live.measure(ctx, binary, dir, c); err != nil {
		return fmt.Errorf("live traces: %w", err)
	}
	if _, err := fmt.Fprintln(progress, &s.live); err != nil {
		return err
	}
	if err := c.SetPolicies(ctx, &samplingv1.Policy{Name: "all", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}}); err != nil {
		return err
	}
	if err := s.stored.measure(ctx, binary, dir, c); err != nil {
		return fmt.Errorf("stored spans: %w", err)
	}

	_, err = fmt.Fprint(progress, &s.stored)
	return err
}

// measureThroughput runs all throughput loads against one process.
func (s *Suite) measureThroughput(ctx context.Context, binary, dir string, c *harness.Cluster, progress io.Writer) (err error) {
	a, err := startAssembly(ctx, binary, dir, c, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.close()) }()

	s.requestBytes = len(a.sample)
	for _, p := range s.loads {
		if err := p.measure(ctx, a, c, s.window); err != nil {
			return fmt.Errorf("%s: %w", p.title, err)
		}
		if _, err := fmt.Fprintln(progress, p); err != nil {
			return err
		}
	}

	l, err := a.ledger(ctx)
	s.kept = float64(l.GetTracesKept()) / float64(max(l.GetTracesKept()+l.GetTracesDropped(), 1))
	return err
}

func (p *throughput) String() string {
	return fmt.Sprintf("| %s | %s | %.2f | %.2f | %s |", p.title, report.Thousands(p.perSecond()), p.micros(p.cpu), p.micros(p.voters), report.Mebibytes(p.rss))
}

func (t *liveTraces) String() string {
	return fmt.Sprintf("%s live traces of %d spans (%.0f bytes per span) have an overhead of %.0f bytes per span and use %s of RSS; a full GC takes %s ms",
		report.Thousands(float64(t.traces)), loadgen.SpansPerTrace, t.spanBytes, t.heap-t.spanBytes, report.Mebibytes(t.rss), report.Millis(t.gcTime))
}

// String formats the query latencies as a table.
func (store *storeBenchmark) String() string {
	var b strings.Builder
	b.WriteString("| Query | p50, ms | p95, ms | p99, ms | rows | calls |\n|---|---:|---:|---:|---:|---:|\n")

	for _, r := range store.queries {
		report.Summarize(r.latencies) // sorts
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %.1f | %d |\n", r.title, report.Millis(report.Quantile(r.latencies, 0.5)), report.Millis(report.Quantile(r.latencies, 0.95)),
			report.Millis(report.Quantile(r.latencies, 0.99)), float64(r.rows)/float64(len(r.latencies)), len(r.latencies))
	}
	return b.String()
}

// Section formats the results.
func (s *Suite) Section(env report.Environment) report.Section {
	var b strings.Builder
	fmt.Fprintf(&b, `%s
One `+"`triflow assembly`"+` process with default settings receives batches of %d spans of %d bytes over
the handoff protocol and uses one sampling voter. Policies on status, latency and an attribute
keep %.1f %% of the traces. Each trace arrives in a single batch. CPU and RSS are those of the assembly
process, including gRPC; the load generator and the voter run on the same cores. For in-process
benchmarks, run `+"`go test -run '^$' -bench . ./services/assembly/...`"+`.

Cost from received batch to stored spans, measured for %v after a warm-up of %v:

| Load | spans/s | CPU µs/span | voter CPU µs/span | RSS |
|---|---:|---:|---:|---:|
`, env, loadgen.WideShape(512).Spans, s.requestBytes/loadgen.WideShape(512).Spans, 100*s.kept, s.window, warmup)

	for _, p := range s.loads {
		fmt.Fprintln(&b, p)
	}

	store := &s.stored
	fmt.Fprintf(&b, `
With a longer timeout (`+"`--assembly-trace-idle-timeout 50s`"+`), %s.

### Stored spans

With every trace kept, %s spans covering %.0f minutes were stored in %.0f s.
They cost %.2f CPU µs/span and use %.0f bytes each on disk. Each query runs over gRPC with varying
parameters, %d times or for at most %v. RSS after the queries was %s.

%s
A trace of %s spans is decided and stored %.2f s after its last batch.
Its critical path takes %.2f s to compute and its flame graph %.2f s.
`, &s.live, report.Thousands(float64(store.spans)), storedRange.Minutes(), store.fillTime.Seconds(), float64(store.cpu.Microseconds())/float64(max(store.spans, 1)),
		float64(store.disk)/float64(max(store.spans, 1)), queryCalls, queryBudget, report.Mebibytes(store.rss), store, report.Thousands(hugeSpans), store.huge.stored.Seconds(),
		store.huge.path.Seconds(), store.huge.flame.Seconds())
	return report.Section{Title: "Assembly", Text: b.String()}
}
