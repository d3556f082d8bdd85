package loadgen

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/harness/program"
)

// Load describes how to send spans.
type Load struct {
	Duration    time.Duration
	Connections int
	Rate        float64 // total spans per second; 0 is unlimited
	Transport   Transport
	Shape       Shape
}

// Result is the outcome of a Load.
type Result struct {
	Spans     uint64
	Rejected  int           // retryable rejections
	Backoff   time.Duration // backoff summed over all connections
	Latencies []time.Duration
	Window    time.Duration // from the first export to the last response
}

// ScheduledExports returns the number of exports that a fixed-rate load should send.
func (l Load) ScheduledExports() int {
	return int(math.Ceil(l.Rate * l.Duration.Seconds() / float64(l.Shape.Spans)))
}

// Sources prepares one Source per connection. It is slow, so call it before measuring.
func (l Load) Sources() ([]Source, error) {
	first, err := NewRequest(l.Shape)
	if err != nil {
		return nil, err
	}

	all := make([]Source, l.Connections)
	for i := range all {
		r := first.WithSeed(uint64(i + 1))
		if all[i] = r; l.Transport.Encoding == "" {
			continue
		}
		if all[i], err = precompress(r, l.Transport.Encoding, time.Now()); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Run sends to an OTLP address for the load's duration, using one connection per source, and waits
// for the last responses.
func (l Load) Run(ctx context.Context, address string, sources []Source) (Result, error) {
	parts := make([]Result, len(sources))
	group, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i, e := range sources {
		group.Go(func() (err error) {
			parts[i], err = l.connection(ctx, address, e, i, start)
			return err
		})
	}

	err := group.Wait()
	all := Result{Window: time.Since(start)}

	for _, p := range parts {
		all.Spans += p.Spans
		all.Rejected += p.Rejected
		all.Backoff += p.Backoff
		all.Latencies = append(all.Latencies, p.Latencies...)
	}
	return all, err
}

// connection runs connection i. At a fixed rate, latency is measured from the scheduled send time
// to avoid coordinated omission.
func (l Load) connection(ctx context.Context, address string, e Source, i int, start time.Time) (out Result, err error) {
	to, err := l.Transport.open(address)
	if err != nil {
		return out, err
	}
	defer to.close()

	end := start.Add(l.Duration)
	for k := 0; ; k++ {
		due := time.Now()
		if l.Rate > 0 {
			due = start.Add(time.Duration(float64(k*l.Connections+i) * float64(l.Shape.Spans) / l.Rate * float64(time.Second)))
		}
		// Incomplete traces would be decided much later, and the wait would count as CPU time.
		complete := !l.Shape.PerService || k%l.Shape.Resources == 0
		isOver := !due.Before(end) || !time.Now().Before(end)
		if complete && isOver {
			return out, nil
		}
		if err := program.Sleep(ctx, time.Until(due)); err != nil {
			return out, err
		}

		accepted, err := out.export(ctx, to, e.Next(time.Now()), due, end)
		if err != nil {
			return out, err
		}
		if accepted {
			out.Spans += uint64(l.Shape.Spans)
		}
	}
}

// export sends one request, retrying rejections until end. The latency of a retry is measured from
// the end of its backoff.
func (s *Result) export(ctx context.Context, to sender, body []byte, due, end time.Time) (accepted bool, err error) {
	for {
		err := to.send(ctx, body)
		if err == nil {
			s.Latencies = append(s.Latencies, time.Since(due))
			return true, nil
		}
		var rejected *rejection
		if !errors.As(err, &rejected) {
			return false, fmt.Errorf("export: %w", err)
		}
		s.Rejected++
		due = time.Now().Add(rejected.delay)
		until := due
		if end.Before(due) {
			until = end
		}

		pause := max(time.Until(until), 0)
		s.Backoff += pause
		if err := program.Sleep(ctx, pause); err != nil {
			return false, err
		}
		if !due.Before(end) {
			return false, nil
		}
	}
}
