package sampling

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	idBytes = 16
	// retryAfter is the delay after a call that found no leader.
	retryAfter = 50 * time.Millisecond
	// idMultiplier scatters trace IDs. It is odd, so distinct inputs stay distinct.
	idMultiplier = 0x9e3779b97f4a7c15
)

// proposalLoad sends precomputed decisions in the packed encoding that assembly uses.
type proposalLoad struct {
	title    string
	batch    int           // traces per call
	callers  int           // each with one call in flight
	rate     float64       // total traces per second; 0 is unlimited
	duration time.Duration // 0 runs until total is reached
	total    uint64        // cumulative across loads; 0 runs for duration

	decided   uint64
	rejected  atomic.Int64 // calls retried because there was no leader
	latencies []time.Duration
	window    time.Duration
	cpu       time.Duration // of all voters
}

// run proposes decisions for new traces. last is the highest trace number used so far.
func (p *proposalLoad) run(ctx context.Context, c *harness.Cluster, last *atomic.Uint64) error {
	before, err := c.CPU()
	if err != nil {
		return err
	}

	parts := make([][]time.Duration, p.callers)
	group, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i := range p.callers {
		group.Go(func() (err error) {
			parts[i], err = p.caller(ctx, c, last, start, i)
			return err
		})
	}

	err = group.Wait()
	p.window = time.Since(start)

	for _, latencies := range parts {
		p.latencies = append(p.latencies, latencies...)
	}

	p.decided = uint64(len(p.latencies) * p.batch)
	if err != nil {
		return err
	}

	after, err := c.CPU()
	p.cpu = after - before
	return err
}

// caller proposes batches sequentially. At a fixed rate, latency is measured from the scheduled
// time.
func (p *proposalLoad) caller(ctx context.Context, c *harness.Cluster, last *atomic.Uint64, start time.Time, i int) (latencies []time.Duration, err error) {
	in := &samplingv1.DecideRequest{Proposals: newProposals(p.batch)}
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}

	for k := 0; ; k++ {
		due := time.Now()
		if p.rate > 0 {
			due = start.Add(time.Duration(float64(k*p.callers+i) * float64(p.batch) / p.rate * float64(time.Second)))
		}

		reachedDuration := p.duration > 0 && due.Sub(start) >= p.duration
		reachedTotal := p.total > 0 && last.Load() >= p.total
		if reachedDuration || reachedTotal {
			return latencies, nil
		}
		if err := program.Sleep(ctx, time.Until(due)); err != nil {
			return latencies, err
		}
		renew(in.Proposals, last.Add(uint64(p.batch))-uint64(p.batch))
		out, err := leader.Client.Decide(ctx, in)
		for status.Code(err) == codes.Unavailable {
			p.rejected.Add(1)
			if leader, err = c.Leader(ctx); err != nil {
				return latencies, err
			}
			if err := program.Sleep(ctx, retryAfter); err != nil {
				return latencies, err
			}

			out, err = leader.Client.Decide(ctx, in)
		}
		if err != nil {
			return latencies, fmt.Errorf("decide: %w", err)
		}
		if n := len(out.GetEarlier()); n > 0 {
			return latencies, fmt.Errorf("decide: %d of %d new traces already had a decision, including %v", n, p.batch, out.GetEarlier()[0])
		}

		latencies = append(latencies, time.Since(due))
	}
}

// newProposals returns a batch with four distinct outcomes that keeps 10% of the traces.
func newProposals(traces int) *samplingv1.Proposals {
	const drop, keep = samplingv1.Verdict_VERDICT_DROP, samplingv1.Verdict_VERDICT_KEEP
	p := &samplingv1.Proposals{Epoch: 1, TraceIds: make([]byte, traces*idBytes), Outcomes: []*samplingv1.Outcome{
		{Verdict: drop, Reason: "no policy matched"},
		{Verdict: drop, Policy: "one-in-ten", Reason: "randomness is below the threshold", Threshold: "e666"},
		{Verdict: keep, Policy: "one-in-ten", Reason: "randomness reaches the threshold", Threshold: "e666"},
		{Verdict: keep, Policy: "errors", Reason: "a span failed", Threshold: "0"},
	}}

	for i := range traces {
		outcome := uint32(i % 2)
		if i%10 == 0 {
			outcome = uint32(2 + i/10%2)
		}

		p.OutcomeIndexes, p.StartSeconds = append(p.OutcomeIndexes, outcome), append(p.StartSeconds, 0)
	}
	return p
}

// renew assigns p the trace numbers following after, with start times ten seconds ago.
func renew(p *samplingv1.Proposals, after uint64) {
	start := uint32(time.Now().Unix() - 10)
	for i := range p.GetStartSeconds() {
		trace := traceOf(after + uint64(i) + 1)
		copy(p.GetTraceIds()[i*idBytes:], trace[:])
		p.StartSeconds[i] = start
	}
}

// traceOf returns the ID of trace n.
func traceOf(n uint64) (trace [idBytes]byte) {
	binary.BigEndian.PutUint64(trace[:], n*idMultiplier)
	binary.BigEndian.PutUint64(trace[8:], n*idMultiplier^n)
	return trace
}

func (p *proposalLoad) perSecond() float64 { return float64(p.decided) / p.window.Seconds() }

// micros returns the CPU time of all voters per decision, in microseconds.
func (p *proposalLoad) micros() float64 {
	return float64(p.cpu) / float64(time.Microsecond) / float64(p.decided)
}
