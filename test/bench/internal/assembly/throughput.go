package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/harness/program"
)

// warmup is long enough for the heap and tables to grow and for the first traces to be decided.
const warmup = 8 * time.Second

// throughput measures the steady-state cost from a received batch to stored spans.
type throughput struct {
	title string
	rate  float64 // spans per second; 0 is unlimited

	spans  uint64
	window time.Duration
	cpu    time.Duration // CPU time of assembly
	voters time.Duration // CPU time of the voters
	rss    int64         // bytes
}

// snapshot holds cumulative counters at one point in time.
type snapshot struct {
	at          time.Time
	spans       uint64
	cpu, voters time.Duration
}

func takeSnapshot(ctx context.Context, a *process, c *harness.Cluster) (m snapshot, err error) {
	l, err := a.ledger(ctx)
	if err != nil {
		return m, err
	}

	m.at, m.spans = time.Now(), l.GetReceived()-l.GetPending()
	if m.cpu, err = a.CPU(); err != nil {
		return m, err
	}

	m.voters, err = c.CPU()
	return m, err
}

// measure samples the counters at both ends of a window during continuous load. The work in flight
// is about equal at both ends and cancels out.
func (p *throughput) measure(ctx context.Context, a *process, c *harness.Cluster, window time.Duration) error {
	loadCtx, stop := context.WithCancel(ctx)
	defer stop()

	done := make(chan error, 1)
	go func() { done <- a.run(loadCtx, p.rate) }()

	err := p.watch(ctx, a, c, window)
	stop()
	if err := errors.Join(err, <-done); err != nil {
		return err
	}

	_, err = a.drain(ctx)
	return err
}

func (p *throughput) watch(ctx context.Context, a *process, c *harness.Cluster, window time.Duration) error {
	if err := program.Sleep(ctx, warmup); err != nil {
		return err
	}

	from, err := takeSnapshot(ctx, a, c)
	if err != nil {
		return err
	}
	if err := program.Sleep(ctx, window); err != nil {
		return err
	}

	to, err := takeSnapshot(ctx, a, c)
	if err != nil {
		return err
	}

	p.spans, p.window, p.cpu, p.voters = to.spans-from.spans, to.at.Sub(from.at), to.cpu-from.cpu, to.voters-from.voters
	p.rss, err = a.RSS()
	return err
}

func (p *throughput) perSecond() float64 { return float64(p.spans) / p.window.Seconds() }

// micros converts total CPU time to microseconds per span.
func (p *throughput) micros(d time.Duration) float64 {
	return float64(d) / float64(time.Microsecond) / float64(max(p.spans, 1))
}
