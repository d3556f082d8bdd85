package system

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/harness/program"
)

// result holds the measurements of one run.
type result struct {
	title       string
	connections int
	sent        loadgen.Result
	cpu         time.Duration // during the load
	drainTime   time.Duration // from the last response until everything was stored
	totalCPU    time.Duration // during the load and the drain
	peakRSS     int64         // bytes
	stored      int64         // assembly's bytes on disk
	ledgers     ledgers
	ledgerErr   error          // nil if the ledgers balance
	warnings    map[string]int // logged warnings and errors
}

// measure starts the binary with an empty store and sends the load, keeping the given ratio of
// traces. A ratio of 0 uses the default policies, which keep everything.
func measure(ctx context.Context, title, binary, dir string, ratio float64, l loadgen.Load) (_ *result, err error) {
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	if ratio > 0 {
		if err := t.setSamplingRatio(ctx, ratio); err != nil {
			return nil, err
		}
	}

	f := &result{title: title, connections: l.Connections}
	if err := f.load(ctx, t, l); err != nil {
		return nil, fmt.Errorf("%w; triflow logged %v", err, harness.Warnings(t.Output()))
	}
	if f.peakRSS, err = t.PeakRSS(); err != nil {
		return nil, err
	}
	if f.stored, err = t.size("assembly"); err != nil {
		return nil, err
	}

	f.warnings = harness.Warnings(t.Output())
	f.ledgerErr = f.ledgers.check(f.sent.Spans)
	return f, nil
}

// load sends the load and waits until it is processed.
func (f *result) load(ctx context.Context, t *triflow, l loadgen.Load) error {
	sources, err := l.Sources()
	if err != nil {
		return err
	}

	idle, err := t.CPU()
	if err != nil {
		return err
	}
	if f.sent, err = l.Run(ctx, t.otlp, sources); err != nil {
		return err
	}

	end := time.Now()
	if f.cpu, err = t.CPU(); err != nil {
		return err
	}

	f.cpu -= idle
	if f.ledgers, err = t.drain(ctx, f.sent.Spans); err != nil {
		return err
	}

	f.drainTime = time.Since(end)
	if f.totalCPU, err = t.CPU(); err != nil {
		return err
	}

	f.totalCPU -= idle
	return nil
}

// drain waits until the ledgers show no spans in flight.
func (t *triflow) drain(ctx context.Context, acknowledged uint64) (ledgers, error) {
	ctx, cancel := context.WithTimeout(ctx, harness.DrainTimeout)
	defer cancel()

	for {
		l, err := t.ledgers(ctx)
		if err != nil {
			return l, fmt.Errorf("drain: %w", err)
		}
		if l.drained() && l.ingestion.GetAccepted() >= acknowledged {
			return l, nil
		}
		if err := program.Sleep(ctx, 100*time.Millisecond); err != nil {
			return l, fmt.Errorf("drain: backlog %d, pending %d: %w", l.ingestion.GetBacklog(), l.assembly.GetPending(), err)
		}
	}
}

// perSecond returns the rate of acknowledged spans.
func (f *result) perSecond() float64 { return float64(f.sent.Spans) / f.sent.Window.Seconds() }

// cores returns the average number of cores used during the load.
func (f *result) cores() float64 { return f.cpu.Seconds() / f.sent.Window.Seconds() }

// perMillion returns CPU seconds per million spans.
func (f *result) perMillion(cpu time.Duration) float64 {
	return cpu.Seconds() / float64(f.sent.Spans) * 1e6
}
