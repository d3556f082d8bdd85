package ingestion

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

// forwardTimeout limits how long the backlog may take to reach the sink.
const forwardTimeout = time.Minute

// benchmark is one ingestion configuration and its results.
type benchmark struct {
	load       loadgen.Load
	durability string
	cores      int // GOMAXPROCS; 0 uses all cores

	sent    loadgen.Result
	usage   harness.Usage // from the first export until the sink acknowledged the last
	peakRSS int64         // bytes
}

// measure starts the binary with an empty WAL and sends the load.
func (bm *benchmark) measure(ctx context.Context, binary, dir string) (err error) {
	g, err := harness.StartIngestion(ctx, binary, dir, bm.durability, bm.cores)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()

	sources, err := bm.load.Sources()
	if err != nil {
		return err
	}

	before, err := g.Usage(ctx)
	if err != nil {
		return err
	}
	if err := bm.send(ctx, g, sources); err != nil {
		return fmt.Errorf("%w; triflow logged %v", err, harness.Warnings(g.Output()))
	}

	after, err := g.Usage(ctx)
	if err != nil {
		return err
	}

	bm.usage = after.Since(before)
	bm.peakRSS, err = g.PeakRSS()
	return err
}

// send sends the load and waits until it has been forwarded.
func (bm *benchmark) send(ctx context.Context, g *harness.Ingestion, sources []loadgen.Source) (err error) {
	address := g.GRPC
	if bm.load.Transport.HTTP {
		address = g.HTTP
	}
	if bm.sent, err = bm.load.Run(ctx, address, sources); err != nil {
		return err
	}
	return bm.drain(ctx, g)
}

// drain waits until the sink and the ledger account for exactly the spans sent.
func (bm *benchmark) drain(ctx context.Context, g *harness.Ingestion) error {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	if err := g.Sink.AwaitSpans(ctx, bm.sent.Spans); err != nil {
		return err
	}

	for {
		l, err := g.SpanLedger(ctx)
		switch {
		case err != nil:
			return err
		case l.GetAccepted() != bm.sent.Spans:
			return fmt.Errorf("ingestion ledger: %d spans accepted, want the %d acknowledged", l.GetAccepted(), bm.sent.Spans)
		case g.Sink.Spans() != bm.sent.Spans:
			return fmt.Errorf("%d spans were forwarded, want the %d acknowledged", g.Sink.Spans(), bm.sent.Spans)
		case l.GetDone() == bm.sent.Spans:
			return nil
		}
		if err := program.Sleep(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("ingestion ledger: %d of %d spans done: %w", l.GetDone(), bm.sent.Spans, err)
		}
	}
}

func (bm *benchmark) perSecond() float64 { return float64(bm.sent.Spans) / bm.sent.Window.Seconds() }

func (bm *benchmark) perSpan(x float64) float64 { return x / float64(bm.sent.Spans) }

// micros converts total CPU time to microseconds per span.
func (bm *benchmark) micros(d time.Duration) float64 {
	return bm.perSpan(float64(d) / float64(time.Microsecond))
}

// String returns the name that -rows matches against.
func (bm *benchmark) String() string {
	name := fmt.Sprintf("%s, %d spans, %d connections, %s", bm.load.Transport, bm.load.Shape.Spans, bm.load.Connections, bm.durability)
	if bm.load.Rate > 0 {
		name += fmt.Sprintf(", %s spans/s offered", report.Thousands(bm.load.Rate))
	}
	if bm.cores > 0 {
		name += fmt.Sprintf(", GOMAXPROCS=%d", bm.cores)
	}
	return name
}
