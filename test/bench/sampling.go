package main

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
)

const (
	clusterSize = 3
	// lookedUp is how many decisions are asked for again after the leader was killed.
	lookedUp = 4096
)

// election measures decisions in a cluster, until its leader is killed.
type election struct {
	loads      []*proposing // one after the other
	remembered uint64       // decisions when memory is measured

	perDecision float64       // bytes, of the voter with the most
	rss         int64         // bytes, of the voter with the most
	takeover    time.Duration // from the kill to the first new decision
}

func newElection(row time.Duration, remembered uint64) *election {
	return &election{remembered: remembered, loads: []*proposing{
		{title: "as fast as it is answered", batch: 512, callers: 64, duration: row},
		{title: "50,000 decisions/s due", batch: 512, callers: 64, rate: 50_000, duration: 2 * row},
		{title: "until all are remembered", batch: 4096, callers: 16, total: remembered},
	}}
}

// measure runs the loads and tells of each.
func (e *election) measure(ctx context.Context, binary, dir string, progress io.Writer) (err error) {
	c, err := startVoters(ctx, binary, dir, clusterSize, int(2*e.remembered))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	last := &atomic.Uint64{}
	for _, p := range e.loads {
		if err := p.run(ctx, c, last); err != nil {
			return fmt.Errorf("%s: %w; %s", p.title, err, c.complaints())
		}
		if _, err := fmt.Fprintln(progress, p); err != nil {
			return err
		}
	}
	if err := e.weigh(ctx, c); err != nil {
		return err
	}
	if err := e.replace(ctx, c, last.Load()); err != nil {
		return fmt.Errorf("%w; %s", err, c.complaints())
	}
	_, err = fmt.Fprintf(progress, "%.1f bytes a decision, %s RSS; first answer %v after the leader was killed\n", e.perDecision, mebibytes(e.rss), e.takeover)
	return err
}

// weigh reads what the decisions take.
func (e *election) weigh(ctx context.Context, c *voters) error {
	for _, v := range c.all {
		var decisions, bytes float64
		if err := scrape(ctx, v.admin, map[string]*float64{
			"triflow_sampling_decisions_retained": &decisions, "triflow_sampling_decisions_memory_bytes": &bytes,
		}); err != nil {
			return err
		}
		rss, err := v.RSS()
		if err != nil {
			return err
		}
		e.perDecision, e.rss = max(e.perDecision, bytes/max(decisions, 1)), max(e.rss, rss)
	}
	return nil
}

// replace kills the leader and proposes to the others, in turns, until one answers. Then all that was decided must be
// there still.
func (e *election) replace(ctx context.Context, c *voters, last uint64) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	old, err := c.leader(ctx)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := c.kill(old); err != nil {
		return err
	}
	in := &samplingv1.DecideRequest{Proposals: newProposals(1)}
	renew(in.Proposals, last)
	for turn := 0; ; turn++ {
		if _, err = c.all[turn%len(c.all)].client.Decide(ctx, in); err == nil {
			break
		}
		if err := wait(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("no decision after the leader was killed: %w", err)
		}
	}
	e.takeover = time.Since(start)
	ask := &samplingv1.BatchGetDecisionsRequest{}
	for i := range uint64(lookedUp) {
		trace := traceOf(last - i*last/lookedUp)
		ask.TraceIds = append(ask.TraceIds, hex.EncodeToString(trace[:]))
	}
	found, err := c.all[0].client.BatchGetDecisions(ctx, ask)
	if err != nil {
		return fmt.Errorf("look up decisions: %w", err)
	}
	if n := len(found.GetUnknownTraceIds()); n > 0 {
		return fmt.Errorf("%d of %d decisions are lost with the leader", n, lookedUp)
	}
	return nil
}

// complaints tells what the voters logged as warnings and errors.
func (c *voters) complaints() string {
	var all []string
	for _, v := range c.all {
		all = append(all, v.name+" logged "+complaintsText(complaints(v.Output())))
	}
	return strings.Join(all, "; ")
}

func (p *proposing) String() string {
	took := spreadOf(p.took)
	return fmt.Sprintf("%s, %d a call: %s decisions/s, p50 %s ms, p99 %s ms, %.2f CPU-µs a decision, %d calls refused", p.title, p.batch, thousands(p.perSecond()),
		millis(took.p50), millis(took.p99), p.micros(), p.refused.Load())
}

// section is the page's part on sampling.
func (e *election) section(from origin) section {
	var b strings.Builder
	fmt.Fprintf(&b, `%s
%d processes of `+"`triflow sampling`"+` with empty logs on one disk, and a caller on the same machine, which sends decisions that it worked
out itself to the leader, packed. A call is answered when a majority has its decisions on disk. Traces are new in each. CPU
is that of all voters together. A call that finds no leader is refused and made again. Where calls are due at a rate, their time counts from when they were due.

| Load | Traces a call | Callers | decisions/s | p50 / p99 / max, ms | CPU-µs a decision | Calls refused |
|---|---:|---:|---:|---:|---:|---:|
`, from, clusterSize)
	for _, p := range e.loads {
		took := spreadOf(p.took)
		fmt.Fprintf(&b, "| %s | %d | %d | %s | %s / %s / %s | %.2f | %d |\n", p.title, p.batch, p.callers, thousands(p.perSecond()),
			millis(took.p50), millis(took.p99), millis(took.max), p.micros(), p.refused.Load())
	}
	fmt.Fprintf(&b, `
With %s decisions remembered, a voter takes %.1f bytes for each, and has an RSS of %s. When its leader is killed
then, the first new decision comes after %.0f ms, and %d older ones, asked for again, are all there.
`, thousands(float64(e.remembered)), e.perDecision, mebibytes(e.rss), float64(e.takeover)/float64(time.Millisecond), lookedUp)
	return section{"Decisions", b.String()}
}
