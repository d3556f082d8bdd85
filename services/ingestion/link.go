package ingestion

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/breaker"
	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
)

// Route exports one signal to one external destination. It has its own WAL checkpoint, so an
// unavailable destination does not block the others.
type link struct {
	stream          *stream
	Name            string
	config          destination
	window          time.Duration // longest aggregation window; 0 if none
	ledger          *account
	runner          *pipelineRunner
	batcher         *batcher // nil if window is 0
	exporter        *export.Exporter
	checkpoint      *wal.Mark
	reader          *follower
	dispatcher      *handoff.Pump
	maxBacklogBytes int64
	skipTo          atomic.Uint64
	sentItems       atomic.Uint64 // accepted by the exporter
	sentBytes       atomic.Uint64
	prevFailures    failureCounts // carried over from replaced routes
}

type failureCounts struct{ rejected, retries uint64 }

// newRoute creates a route. It must be attached before it runs.
func (s *stream) newRoute(dest destination, window time.Duration) (_ *link, err error) {
	deps := s.door.deps
	rt := &link{stream: s, Name: dest.Name, config: dest, window: window, maxBacklogBytes: dest.MaxBacklogBytes}
	if rt.maxBacklogBytes == 0 {
		rt.maxBacklogBytes = min(s.door.cfg.WALBytes/2, s.door.cfg.backlogLimit())
	}
	rt.exporter, err = export.New(dest.exportConfig(s.signal), export.Deps{Now: deps.Now, Rand: deps.Rand, Log: deps.Log, LookupEnv: deps.LookupEnv, OnFault: func(f export.Finding) {
		s.door.faults.Report(deps.Now(), fault.Finding{Class: f.Class, Kind: f.Kind, Subject: f.Subject, Signal: f.Signal, Items: f.Items, Text: f.Text})
	}})
	if err != nil {
		return nil, err
	}
	rt.reader = &follower{stream: s, skipTo: &rt.skipTo}
	rt.dispatcher, err = handoff.NewPump(handoff.PumpConfig{Sender: s.senderID(), Signal: signalOf(s.signal), Receiver: rt, Logger: deps.Log, Log: rt.reader})
	return rt, err
}

// attach connects the route to its checkpoint. It continues the counters of prev, the route it
// replaces, which may be nil.
func (rt *link) attach(prev *link) {
	s, now := rt.stream, rt.stream.door.deps.Now
	if prev == nil {
		rt.ledger = newLedger(rt.checkpoint, rt.checkpoint.Stats)
	} else {
		rt.ledger, rt.prevFailures = prev.ledger, prev.failures()
		rt.sentItems.Store(prev.sentItems.Load())
		rt.sentBytes.Store(prev.sentBytes.Load())
	}
	rt.runner = &pipelineRunner{signal: s.signal, history: &s.history, destination: rt.Name, bounds: rt.config.Split.bounds(), ledger: rt.ledger, now: now}
	if rt.window > 0 {
		rt.batcher = newBatcher(rt.window, now, rt)
	}
	rt.reader.cursor = rt.ledger
}

// Push implements handoff.Consumer.
func (rt *link) Push(ctx context.Context, b handoff.Batch) error {
	rt.ledger.begin(b)
	if rt.batcher != nil {
		return rt.batcher.push(ctx, b)
	}
	return rt.export(ctx, []handoff.Batch{b})
}

// export runs batches of one pipeline version through the pipelines and exports the result.
func (rt *link) export(ctx context.Context, batches []handoff.Batch) error {
	return rt.runner.push(ctx, batches, countingConsumer{rt.exporter, rt})
}

// countingConsumer counts the items and bytes that a route's exporter accepts.
type countingConsumer struct {
	handoff.Receiver
	route *link
}

func (t countingConsumer) Push(ctx context.Context, b handoff.Batch) error {
	err := t.Receiver.Push(ctx, b)
	if err == nil {
		t.route.sentItems.Add(uint64(b.Items))
		t.route.sentBytes.Add(uint64(len(b.Payload)))
	}
	return err
}

// run exports until ctx is canceled. The exporter keeps running while the dispatcher drains.
func (rt *link) run(ctx context.Context) error {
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
func (rt *link) trimBacklog() {
	prev := rt.checkpoint.Stats()
	if prev.Bytes <= rt.maxBacklogBytes {
		return
	}
	position := rt.stream.log.Within(rt.maxBacklogBytes)
	rt.skipTo.Store(position)
	items, err := rt.ledger.skip(position)
	rt.stream.door.faults.Report(rt.stream.door.deps.Now(), fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_OMISSION, Kind: fault.Gap, Subject: rt.Name, Signal: signalOf(rt.stream.signal), Items: items,
		Text: fmt.Sprintf("backlog of %d bytes exceeds the limit of %d: skipped the oldest %d items", prev.Bytes, rt.maxBacklogBytes, items),
	})
	if err != nil {
		rt.stream.door.deps.Log.Warn("failed to advance WAL checkpoint", "destination", rt.Name, "error", err)
	}
}

// Status returns the destination's delivery progress and endpoint health.
func (rt *link) Status() *ingestionv1.Destination {
	failures := rt.failures()
	d := &ingestionv1.Destination{Name: rt.Name, Signal: signalOf(rt.stream.signal), Retries: failures.retries}
	rt.ledger.fillStatus(d, failures.rejected)
	for _, e := range rt.exporter.Stats().Endpoints {
		out := &ingestionv1.Endpoint{
			Address: e.Address, Priority: int32(e.Priority), Healthy: e.Healthy, Breaker: breakerState(e.Breaker), InFlight: uint32(e.InFlight),
			Sent: e.Sent, Failed: e.Failed, LastError: e.LastError,
		}
		if e.Latency > 0 {
			out.Latency = durationpb.New(e.Latency)
		}
		if e.Usual > 0 {
			out.UsualLatency = durationpb.New(e.Usual)
		}
		if !e.Changed.IsZero() {
			out.ChangedTime = timestamppb.New(e.Changed)
		}
		d.Endpoints = append(d.Endpoints, out)
	}
	return d
}

// failures returns the rejections and retries since the process started.
func (rt *link) failures() failureCounts {
	stats, t := rt.exporter.Stats(), rt.prevFailures
	t.retries += stats.Retries + rt.dispatcher.Stats().Retries
	t.rejected += stats.Rejected
	for _, n := range stats.Dropped {
		t.rejected += n
	}
	return t
}

func breakerState(s breaker.State) ingestionv1.BreakerState {
	switch s {
	case breaker.Closed:
		return ingestionv1.BreakerState_BREAKER_STATE_CLOSED
	case breaker.Open:
		return ingestionv1.BreakerState_BREAKER_STATE_OPEN
	case breaker.HalfOpen:
		return ingestionv1.BreakerState_BREAKER_STATE_HALF_OPEN
	}
	return ingestionv1.BreakerState_BREAKER_STATE_UNSPECIFIED
}
