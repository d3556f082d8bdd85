package router

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// Route exports one signal to one external destination. It has its own WAL checkpoint, so an
// unavailable destination does not block the others.
type Route struct {
	stream          *Stream
	Name            string
	config          destination
	window          time.Duration // longest aggregation window; 0 if none
	ledger          *ledger
	runner          *pipelineRunner
	batcher         *batcher // nil if window is 0
	exporter        *export.Exporter
	checkpoint      *wal.Checkpoint
	reader          *queue.Reader
	dispatcher      *handoff.Dispatcher
	maxBacklogBytes int64
	sentItems       atomic.Uint64 // accepted by the exporter
	sentBytes       atomic.Uint64
	prevFailures    failureCounts // carried over from replaced routes

	// stop and stopped are nil until the route starts. The Router's mutex guards them.
	stop    context.CancelFunc
	stopped chan struct{}
}

type failureCounts struct{ rejected, retries uint64 }

// newRoute creates a route. It must be attached before it runs.
func (s *Stream) newRoute(dest destination, window time.Duration) (_ *Route, err error) {
	opts := s.opts
	rt := &Route{stream: s, Name: dest.Name, config: dest, window: window, maxBacklogBytes: dest.MaxBacklogBytes}
	if rt.maxBacklogBytes == 0 {
		rt.maxBacklogBytes = min(s.opts.WALBytes/2, s.opts.backlogLimit())
	}

	rt.exporter, err = export.New(dest.exportConfig(s.Signal), export.Deps{Now: opts.Now, Rand: opts.Rand, Log: opts.Log, LookupEnv: opts.LookupEnv, OnFault: func(f export.Fault) {
		s.opts.Faults.Report(opts.Now(), fault.Finding{Class: f.Class, Kind: f.Kind, Subject: f.Subject, Signal: f.Signal, Items: f.Items, Text: f.Message})
	}})
	if err != nil {
		return nil, err
	}

	rt.reader = s.queue.NewReader()
	rt.dispatcher, err = handoff.NewDispatcher(handoff.DispatcherConfig{Sender: s.senderID(), Signal: queue.ProtoSignal(s.Signal), Consumer: rt, Logger: opts.Log, Source: rt.reader})
	return rt, err
}

// attach connects the route to its checkpoint. It continues the counters of prev, the route it
// replaces, which may be nil.
func (rt *Route) attach(prev *Route) {
	s, now := rt.stream, rt.stream.opts.Now
	if prev == nil {
		rt.ledger = newLedger(rt.checkpoint, rt.checkpoint.Stats)
	} else {
		rt.ledger, rt.prevFailures = prev.ledger, prev.failures()
		rt.sentItems.Store(prev.sentItems.Load())
		rt.sentBytes.Store(prev.sentBytes.Load())
	}

	rt.runner = &pipelineRunner{signal: s.Signal, history: &s.history, destination: rt.Name, bounds: rt.config.Split.bounds(), ledger: rt.ledger, now: now}
	if rt.window > 0 {
		rt.batcher = newBatcher(rt)
	}
	rt.reader.SetCursor(rt.ledger)
}

// Push implements handoff.Consumer.
func (rt *Route) Push(ctx context.Context, b handoff.Batch) error {
	rt.ledger.begin(b)
	if rt.batcher != nil {
		return rt.batcher.push(ctx, b)
	}
	return rt.export(ctx, []handoff.Batch{b})
}

// export runs batches of one pipeline version through the pipelines and exports the result.
func (rt *Route) export(ctx context.Context, batches []handoff.Batch) error {
	return rt.runner.push(ctx, batches, countingConsumer{rt.exporter, rt})
}

// countingConsumer counts the items and bytes that a route's exporter accepts.
type countingConsumer struct {
	handoff.Consumer
	route *Route
}

func (c countingConsumer) Push(ctx context.Context, b handoff.Batch) error {
	err := c.Consumer.Push(ctx, b)
	if err == nil {
		c.route.sentItems.Add(uint64(b.Items))
		c.route.sentBytes.Add(uint64(len(b.Payload)))
	}
	return err
}

// run exports until ctx is canceled. The exporter keeps running while the dispatcher drains.
func (rt *Route) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	exportCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()

		_ = rt.exporter.Run(exportCtx) // returns when exportCtx is canceled
	})
	if rt.batcher != nil {
		wg.Go(func() { rt.batcher.run(exportCtx, ctx.Done()) })
	}

	err := rt.dispatcher.Run(ctx)
	stop()
	wg.Wait()
	return err
}

// trimBacklog skips the oldest records if the destination's backlog exceeds its limit.
func (rt *Route) trimBacklog() {
	prev := rt.checkpoint.Stats()
	if prev.Bytes <= rt.maxBacklogBytes {
		return
	}

	position := rt.stream.wal.PositionWithin(rt.maxBacklogBytes)
	rt.reader.SkipTo(position)
	items, err := rt.ledger.skip(position)
	rt.stream.opts.Faults.Report(rt.stream.opts.Now(), fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_OMISSION, Kind: fault.Gap, Subject: rt.Name, Signal: queue.ProtoSignal(rt.stream.Signal), Items: items,
		Text: fmt.Sprintf("backlog of %d bytes exceeds the limit of %d: skipped the oldest %d items", prev.Bytes, rt.maxBacklogBytes, items),
	})
	if err != nil {
		rt.stream.opts.Log.Warn("failed to advance WAL checkpoint", "destination", rt.Name, "error", err)
	}
}

// Status returns the destination's delivery progress and endpoint health.
func (rt *Route) Status() *ingestionv1.Destination {
	failures := rt.failures()
	d := &ingestionv1.Destination{Name: rt.Name, Signal: queue.ProtoSignal(rt.stream.Signal), Retries: failures.retries}
	rt.ledger.fillStatus(d, failures.rejected)
	d.Endpoints = rt.exporter.Stats().Endpoints
	return d
}

// failures returns the rejections and retries since the process started.
func (rt *Route) failures() failureCounts {
	stats, t := rt.exporter.Stats(), rt.prevFailures
	t.retries += stats.Retries + rt.dispatcher.Stats().Retries
	t.rejected += stats.Rejected
	for _, n := range stats.Dropped {
		t.rejected += n
	}
	return t
}

// Sent returns the totals accepted by the destination's exporter.
func (rt *Route) Sent() (items, bytes uint64) { return rt.sentItems.Load(), rt.sentBytes.Load() }

// DispatchStats returns the counters of the route's dispatcher.
func (rt *Route) DispatchStats() handoff.DispatcherStats { return rt.dispatcher.Stats() }
