package sampling

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	clusterSize = 3
	// verifiedDecisions is the number of decisions read back after failover.
	verifiedDecisions = 4096
)

// Suite holds the sampling benchmarks and their results.
type Suite struct {
	loads     []*proposalLoad // run sequentially
	decisions uint64          // stored when memory is measured

	perDecision float64       // bytes, maximum over voters
	rss         int64         // bytes, maximum over voters
	failover    time.Duration // from the kill to the first new decision
}

// NewSuite returns a suite whose loads run for row, or twice that at a fixed rate, and then fill the
// cluster to the given number of decisions.
func NewSuite(row time.Duration, decisions uint64) *Suite {
	return &Suite{decisions: decisions, loads: []*proposalLoad{
		{title: "unthrottled", batch: 512, callers: 64, duration: row},
		{title: "50,000 decisions/s offered", batch: 512, callers: 64, rate: 50_000, duration: 2 * row},
		{title: "fill the decision table", batch: 4096, callers: 16, total: decisions},
	}}
}

// Measure runs the benchmarks and prints each result to progress.
func (s *Suite) Measure(ctx context.Context, binary, dir string, progress io.Writer) (err error) {
	// The timed loads alone can exceed a small target, and a full table forgets decisions.
	capacity := int(max(2*s.decisions, 20_000_000))
	c, err := harness.StartCluster(ctx, binary, dir, clusterSize, capacity)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()

	last := &atomic.Uint64{}
	for _, p := range s.loads {
		if err := p.run(ctx, c, last); err != nil {
			return fmt.Errorf("%s: %w; %s", p.title, err, c.Warnings())
		}
		if _, err := fmt.Fprintln(progress, p); err != nil {
			return err
		}
	}
	if err := s.measureMemory(ctx, c); err != nil {
		return err
	}
	if err := s.measureFailover(ctx, c, last.Load()); err != nil {
		return fmt.Errorf("%w; %s", err, c.Warnings())
	}

	_, err = fmt.Fprintf(progress, "%.1f bytes per decision, %s RSS; first response %v after the leader was killed\n", s.perDecision, report.Mebibytes(s.rss), s.failover)
	return err
}

func (s *Suite) measureMemory(ctx context.Context, c *harness.Cluster) error {
	for _, v := range c.Voters {
		var decisions, bytes float64
		if err := harness.Scrape(ctx, v.Admin, map[string]*float64{
			"triflow_sampling_decisions_retained": &decisions, "triflow_sampling_decisions_memory_bytes": &bytes,
		}); err != nil {
			return err
		}

		rss, err := v.RSS()
		if err != nil {
			return err
		}

		s.perDecision, s.rss = max(s.perDecision, bytes/max(decisions, 1)), max(s.rss, rss)
	}
	return nil
}

// measureFailover kills the leader, times the next successful proposal and checks that earlier
// decisions survived.
func (s *Suite) measureFailover(ctx context.Context, c *harness.Cluster, last uint64) error {
	ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	old, err := c.Leader(ctx)
	if err != nil {
		return err
	}

	start := time.Now()
	if err := c.Kill(old); err != nil {
		return err
	}

	in := &samplingv1.DecideRequest{Proposals: newProposals(1)}
	renew(in.Proposals, last)

	for turn := 0; ; turn++ {
		if _, err = c.Voters[turn%len(c.Voters)].Client.Decide(ctx, in); err == nil {
			break
		}
		if err := program.Sleep(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("no decision after the leader was killed: %w", err)
		}
	}

	s.failover = time.Since(start)
	req := &samplingv1.BatchGetDecisionsRequest{}

	for i := range uint64(verifiedDecisions) {
		trace := traceOf(last - i*last/verifiedDecisions)
		req.TraceIds = append(req.TraceIds, hex.EncodeToString(trace[:]))
	}

	found, err := c.Voters[0].Client.BatchGetDecisions(ctx, req)
	if err != nil {
		return fmt.Errorf("look up decisions: %w", err)
	}
	if n := len(found.GetUnknownTraceIds()); n > 0 {
		return fmt.Errorf("%d of %d decisions were lost in failover", n, verifiedDecisions)
	}
	return nil
}

func (p *proposalLoad) String() string {
	latencies := report.Summarize(p.latencies)
	return fmt.Sprintf("%s, %d per call: %s decisions/s, p50 %s ms, p99 %s ms, %.2f CPU µs/decision, %d calls rejected", p.title, p.batch, report.Thousands(p.perSecond()),
		report.Millis(latencies.P50), report.Millis(latencies.P99), p.micros(), p.rejected.Load())
}

// Section formats the results.
func (s *Suite) Section(env report.Environment) report.Section {
	var b strings.Builder
	fmt.Fprintf(&b, `%s
%d `+"`triflow sampling`"+` processes start with empty Raft logs on one disk. A client on the same machine
sends batches of precomputed decisions for new traces to the leader, which responds once a majority
has persisted them. CPU is the total of all voters. Calls rejected for lack of a leader are retried.
At a fixed rate, latency is measured from the scheduled send time.

| Load | Traces per call | Callers | decisions/s | p50 / p99 / max, ms | CPU µs/decision | Calls rejected |
|---|---:|---:|---:|---:|---:|---:|
`, env, clusterSize)

	for _, p := range s.loads {
		latencies := report.Summarize(p.latencies)
		fmt.Fprintf(&b, "| %s | %d | %d | %s | %s / %s / %s | %.2f | %d |\n", p.title, p.batch, p.callers, report.Thousands(p.perSecond()),
			report.Millis(latencies.P50), report.Millis(latencies.P99), report.Millis(latencies.Max), p.micros(), p.rejected.Load())
	}
	fmt.Fprintf(&b, `
With %s stored decisions, a voter uses %.1f bytes per decision and %s of RSS.
When the leader is killed, decisions resume after %.0f ms, and all %d earlier decisions checked are intact.
`, report.Thousands(float64(s.decisions)), s.perDecision, report.Mebibytes(s.rss), float64(s.failover)/float64(time.Millisecond), verifiedDecisions)
	return report.Section{Title: "Sampling", Text: b.String()}
}
